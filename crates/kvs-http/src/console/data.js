// The Data view: the key browser, and the entity and record with the selected name.

import { get, orNull } from "./api.js";
import { browser } from "./browser.js";
import { creation } from "./create.js";
import { keyPanel } from "./details.js";
import { button, field, form, make, quiet } from "./dom.js";
import { isPattern, keyHash, pathName } from "./key.js";
import { loader } from "./loader.js";
import { user } from "./session.js";

/** Renders the view. It reloads only on user actions and to retry failed loads. */
export function show(view) {
  const input = make("input", { name: "key", autocomplete: "off", autocapitalize: "off", spellcheck: "false", placeholder: "player:*:stats" });
  const keys = browser();

  const selected = loader("The key", async (wanted, is_new) => {
    if (is_new) return creation("New key", wanted, go);
    if (!wanted) return null;
    const reload = () => Promise.all([keys.reload(), selected.load(wanted)]);
    // A user may browse a prefix that isn't itself a readable key.
    const entry = await orNull(get(`/v1/keys/entry?${new URLSearchParams({ key: wanted })}`), 403);
    if (!entry) return null;
    const { key, found, writable } = entry;
    if (found.length) return Promise.all(found.map((it) => keyPanel(it, writable, reload)));
    const name = pathName(key);
    return writable && name !== null && !/[:/]$/.test(key) && !isPattern(key) && creation("This key does not exist", key, go);
  });
  const details = make("section", { class: "details", "aria-label": "Selected key", tabindex: -1 }, selected.element);

  /** Opens a key or prefix. Picking a key from the list leaves the list as it is. */
  const open = async (wanted, is_typed = document.activeElement.form === search) => {
    input.value = wanted;
    const is_picked = keys.select(wanted) && !is_typed;
    await Promise.all([is_picked || keys.open(wanted), selected.load(wanted)]);
    if (is_picked) details.scrollIntoView({ block: "nearest" });
  };
  function go(wanted) {
    const hash = keyHash(wanted);
    // Changing the hash opens the key and adds an entry to the browser history.
    if (location.hash === hash) open(wanted, true); else location.hash = hash;
  }
  const search = form(() => go(input.value), field("Key, prefix or pattern", input), make("button", { class: "main" }, "Find"));
  const add = button("New key", async () => {
    const prefix = /^[^*?[]*[:/]/.exec(input.value)?.[0] ?? "";
    // The URL no longer names the previous key, so that its link opens it again.
    history.pushState(null, "", keyHash(prefix));
    keys.select("");
    await selected.load(prefix, true);
    const name = details.querySelector("input");
    name?.focus();
    name?.setSelectionRange(prefix.length, prefix.length);
  });

  const scope = user.read_keys.includes("*") ? "" : ` You can read ${user.read_keys.join(", ") || "no keys"}.`;
  view.replaceChildren(make("div", { class: "split" },
    make("section", { class: "panel" }, make("div", { class: "toolbar" }, make("h2", {}, "Find a key"), user.write ? add : null), search,
      quiet("Wildcards: ", make("code", {}, "* ? [a-z]"), ". Escapes: ", make("code", {}, "\\xff \\\\"), ".", scope)),
    details, keys.element));
  return { open, refresh: () => Promise.all([keys.refresh(), selected.refresh()]) };
}
