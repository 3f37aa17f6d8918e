// The forms that add a user, change its rights and set its password. Each sends one `ACL SETUSER`, which is atomic.

import { command, get } from "./api.js";
import { button, field, form, make, option, panel, quiet } from "./dom.js";
import { user } from "./session.js";

/** The command rules of each role, as `kvs user` writes them. */
const ROLES = { "read-only": "+@all -@admin -@write -publish -spublish", "read-write": "+@all -@admin", admin: "+@all" };
const NEW_USER = `~* &* ${ROLES["read-only"]}`;

const words = (text) => text.split(" ").filter(Boolean);
const input = (value, attributes) => make("input", { value, autocomplete: "off", autocapitalize: "off", spellcheck: "false", ...attributes });
const buttons = (verb, close) => make("div", { class: "row" }, make("button", { class: "main" }, verb), button("Cancel", () => close()));

/** Returns the fields for a user's `rules`, and a function that returns each group of fields as rules. */
function rightsFields(rules, is_admin) {
  const matching = (pattern) => words(rules).flatMap((word) => pattern.exec(word)?.[1] ?? []).join(" ");
  const keys = input(matching(/^(?:~(?![~%])|(?=[~%]))(.*)/), { placeholder: "none" });
  const channels = input(matching(/^&(.*)/), { placeholder: "none" });
  const commands = input(matching(/^([+-].*)/), { pattern: " *([+\\-]\\S+ *)*", title: "Rules such as +@read or -flushdb" });
  const home = input(matching(/^home=(.*)/), { type: "number", min: 0, max: 15, placeholder: "none" });
  const databases = input(matching(/^db=(.*)/) || matching(/^(all)dbs$/) || (matching(/^(resetdbs)$/) && "none"),
    { placeholder: "all shared, or only the home", title: "Numbers such as 1,2, or all, or none" });
  const role = make("select", { onchange: showRole }, [...Object.keys(ROLES), "custom"].map((it) => option(it)));
  const limits = make("div", { class: "row" }, field("Key patterns", keys), field("Channel patterns", channels), field("Databases", databases), field("Home database", home, false),
    quiet("Separate patterns with spaces, as in ", make("code", {}, "shop:* %R~catalog:*"), ". The second pattern allows only reads."));
  const custom = field("Command rules", commands);

  function showRole() {
    commands.value = ROLES[role.value] ?? commands.value;
    [limits.hidden, custom.hidden] = [role.value === "admin", role.value !== "custom"];
  }
  role.value = Object.keys(ROLES).find((it) => ROLES[it] === commands.value && (it === "admin") === is_admin) ?? "custom";
  showRole();

  function groups() {
    if (role.value === "admin") return [["allkeys"], ["allchannels"], ["nohome", "alldbs"], ["+@all"]];
    const list = databases.value.trim().replace(/[ ,]+/g, ",") || home.value;
    const named = { "": "shareddbs", all: "alldbs", none: "resetdbs" };
    return [
      ["resetkeys", ...words(keys.value).map((it) => /^[~%]/.test(it) ? it : `~${it}`)],
      ["resetchannels", ...words(channels.value).map((it) => `&${it}`)],
      [home.value ? `home=${home.value}` : "nohome", named[list] ?? `db=${list}`],
      ["-@all", ...words(commands.value)]];
  }
  return { fields: [field("Role", role, false), custom, limits], groups };
}

/** Returns a password field, and a function that applies `rules` with that password. It returns the notice to show. */
function passwordField() {
  const typed = input("", { type: "password", autocomplete: "new-password", placeholder: "empty to generate one" });
  async function save(name, rules) {
    const generated = !typed.value && Array.from(crypto.getRandomValues(new Uint8Array(32)), (byte) => byte.toString(16).padStart(2, "0")).join("");
    // The browser's login dialog would cover a generated password.
    if (generated && !user.authenticated && rules.includes("allkeys")) throw new Error("Type a password for this admin. You will need it to log in.");
    await command("ACL", "SETUSER", name, ...rules, `>${generated || typed.value}`);
    return generated ? [`Copy the password of ${name} now. It can't be shown again: `, make("code", { class: "secret" }, generated)] : `Saved ${name}.`;
  }
  return { element: field("Password", typed), save };
}

/** `ACL SETUSER` both creates and changes users, so the forms check first. */
export async function expectUser(name, should_exist) {
  const exists = (await get("/v1/users")).users.some((it) => it.name === name);
  if (exists !== should_exist) throw new Error(`The user ${name} ${exists ? "already exists" : "no longer exists"}. Nothing was changed.`);
}

/** Each form calls `close` when it is done, with a notice unless it was cancelled. */
export function addForm(close) {
  const name = input("", { required: true, pattern: "[^\\s:]+", title: "A name without spaces or colons" });
  const [password, rights] = [passwordField(), rightsFields(NEW_USER, false)];
  return panel("New user", form(async () => {
    await expectUser(name.value, false);
    await close(await password.save(name.value, ["on", ...rights.groups().flat()]));
  }, field("Name", name), password.element, rights.fields, buttons("Create", close)));
}

export function rightsForm({ name, rules, admin }, close) {
  const { fields, groups } = rightsFields(rules, admin);
  const before = groups();
  return panel(`Rights of ${name}`, form(async () => {
    await expectUser(name, true);
    // Unchanged fields are left out, which preserves binary patterns and another admin's changes.
    await command("ACL", "SETUSER", name, ...groups().filter((group, at) => group.join(" ") !== before[at].join(" ")).flat());
    await close(`Saved ${name}.`);
  }, fields, buttons("Save", close)));
}

export function passwordForm({ name }, close) {
  const [password, keep] = [passwordField(), make("input", { type: "checkbox" })];
  return panel(`New password for ${name}`, form(async () => {
    await expectUser(name, true);
    await close(await password.save(name, keep.checked ? [] : ["resetpass"]));
  }, password.element, make("label", {}, keep, "Keep the old passwords"), buttons("Save", close)));
}
