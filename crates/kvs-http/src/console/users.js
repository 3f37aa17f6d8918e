// The Users view: the rights of the logged-in user and, for an admin, the list of users.

import { get } from "./api.js";
import { facts, make, panel, quiet, table, update } from "./dom.js";
import { databases, role, user } from "./session.js";

const describeKeys = (has_right, patterns) => !has_right || !patterns.length ? "none" : patterns.includes("*") ? "all" : make("code", {}, patterns.join(" "));
const describeDatabases = (numbers) => numbers.length === 16 ? "all" : numbers.join(", ");

const row = ({ name, enabled, admin, passwords, home, databases, rules }) => [
  [name, admin ? [" ", make("span", { class: "badge" }, "admin")] : null],
  make("span", { class: `badge ${enabled ? "good" : "quiet"}` }, enabled ? "enabled" : "disabled"),
  name === "default" ? "–" : String(passwords), String(home), describeDatabases(databases), make("code", {}, rules)];

export function show(view) {
  view.replaceChildren(panel("Your access", user.authenticated ? null : make("p", { class: "fair" }, "This node asks for no password."), facts([
    ["User", user.name], ["Role", role(user)],
    ["Readable keys", describeKeys(user.read, user.read_keys)], ["Writable keys", describeKeys(user.write, user.write_keys)],
    ["Databases", describeDatabases(databases())], ["Home database", String(user.home)],
  ])));
  if (!user.admin) return {};
  const list = view.appendChild(panel("Users", quiet("…")));
  return {
    async refresh() {
      const { users } = await get("/v1/users");
      update(list, panel("Users", users.length ? table(["Name", "State", "#Passwords", "#Home", "Databases", "Rules"], users.map(row)) : quiet("There are no users yet."),
        quiet("Manage users with ", make("code", {}, "kvs user"), ", or with ", make("code", {}, "ACL SETUSER"), " in the ", make("a", { href: "#cli" }, "command line"), ".")));
    },
  };
}
