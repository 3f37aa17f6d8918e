// The Data view: the key browser, and the entity and record with the selected name.

import { get, orNull } from "./api.js";
import { declaration } from "./board.js";
import { browser } from "./browser.js";
import { keyPanel } from "./details.js";
import { field, form, make, panel, quiet } from "./dom.js";
import { keyHash, pathName } from "./key.js";
import { loader } from "./loader.js";
import { database, user } from "./session.js";
import { TYPES } from "./types.js";
import { editor } from "./value.js";

/** Returns the panel that offers to create the key `name`. */
function creation(name, then) {
  const has_records = database() === 0;
  return panel("This key does not exist",
    quiet(has_records ? "Create it as a record, which accepts writes while any W replicas are up, or as a register, which is a Redis string (SET and GET)."
      : "Create it as a register, which is a Redis string (SET and GET)."),
    has_records ? editor("record", name, null, true, then) : null, editor("register", name, null, true, then),
    quiet("Or declare it as a board, which ranks members by 1 to 8 columns."), declaration(name, then));
}

/** Renders the view. It reloads only on user actions and to retry failed loads. */
export function show(view) {
  const input = make("input", { name: "key", autocomplete: "off", autocapitalize: "off", spellcheck: "false" });
  const keys = browser(Object.keys(TYPES).sort());

  const selected = loader("The key", async (wanted) => {
    if (!wanted) return null;
    const reload = () => Promise.all([keys.reload(), selected.load(wanted)]);
    // A user may browse a prefix that isn't itself a readable key.
    const entry = await orNull(get(`/v1/keys/entry?${new URLSearchParams({ key: wanted })}`), 403);
    if (!entry) return null;
    const { key, found, writable } = entry;
    if (found.length) return Promise.all(found.map((it) => keyPanel(it, writable, reload)));
    const name = pathName(key);
    return writable && name !== null && !/[:/]$/.test(key) && creation(name, reload);
  });
  const details = make("section", { class: "details", "aria-label": "Selected key", tabindex: -1 }, selected.element);

  /** Opens a key or prefix. Picking a key from the list leaves the list as it is. */
  const open = async (wanted, is_typed = document.activeElement.form === search) => {
    input.value = wanted;
    const is_picked = keys.select(wanted) && !is_typed;
    await Promise.all([is_picked || keys.open(wanted), selected.load(wanted)]);
    if (is_picked) details.scrollIntoView({ block: "nearest" });
  };
  const search = form(() => {
    const hash = keyHash(input.value);
    // Changing the hash opens the key and adds an entry to the browser history.
    if (location.hash === hash) open(input.value, true); else location.hash = hash;
  }, field("Key or prefix", input), make("button", { class: "main" }, "Find"));

  const scope = user.read_keys.includes("*") ? "" : ` You can read ${user.read_keys.join(", ") || "no keys"}.`;
  view.replaceChildren(make("div", { class: "split" },
    panel("Find a key", search, quiet("Write a byte as ", make("code", {}, "\\xff"), " and a backslash as ", make("code", {}, "\\\\"), ".", scope)),
    details, keys.element));
  return { open, refresh: () => Promise.all([keys.refresh(), selected.refresh()]) };
}
