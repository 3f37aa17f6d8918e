// The Users view: the rights of the logged-in user and, for an admin, all users and their forms.

import { command, get } from "./api.js";
import { button, facts, make, panel, quiet, removeButton, table, update } from "./dom.js";
import { databases, role, user } from "./session.js";
import { addForm, expectUser, passwordForm, rightsForm } from "./user_forms.js";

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

  const [editor, list] = [make("div"), make("div", {}, quiet("…"))];
  let users = [];
  function open(form) {
    editor.replaceChildren(form);
    form.querySelector("input, select").focus();
  }
  async function close(notice) {
    editor.replaceChildren(...notice ? [make("p", { class: "panel", role: "status" }, notice)] : []);
    await refresh();
  }

  function actions({ name, enabled }) {
    const verb = enabled ? "Disable" : "Enable";
    const toggle = button(verb, async () => {
      if (enabled && !confirm(`Disable ${name}? ${name === user.name ? "You are logged in as this user." : "Its clients lose access."}`)) return;
      await expectUser(name, true);
      await command("ACL", "SETUSER", name, enabled ? "off" : "on");
      await refresh();
    }, { "aria-label": `${verb} ${name}` });
    // A button outlives a refresh, so it looks up the user's current rules.
    const opener = (label, form) => button(label, () => open(form(users.find((it) => it.name === name), close)), { "aria-label": `${label} of ${name}` });
    return make("div", { class: "actions" }, name === "default" ? toggle
      : [opener("Rights", rightsForm), opener("Password", passwordForm), toggle, removeButton(name, () => command("ACL", "DELUSER", name), refresh)]);
  }

  async function refresh() {
    ({ users } = await get("/v1/users"));
    update(list, make("div", {}, users.length
      ? table(["Name", "State", "#Passwords", "#Home", "Databases", "Rules", ""], users.map((it) => [...row(it), actions(it)])) : quiet("There are no users yet.")));
  }
  view.prepend(editor, make("section", { class: "panel cards" },
    make("div", { class: "toolbar" }, make("h2", {}, "Users"), button("New user", () => open(addForm(close)), { class: "main" })), list));
  return { refresh };
}
