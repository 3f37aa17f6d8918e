// The Data view: looks up a key and shows the entity or record with that name.

import { DATABASE, get, orNull, path } from "./api.js";
import { declaration } from "./board.js";
import { LISTS } from "./lists.js";
import { button, field, form, make, panel, table } from "./dom.js";
import { loader } from "./loader.js";
import { editor, value } from "./value.js";

/** The initial number of names to list, and the API's maximum. */
const [NAMES, NAMES_MAX] = [50, 10_000];

const hashOf = (name) => name ? `#data/${encodeURIComponent(name)}` : "#data";

/** Renders the view. It reloads only on user actions and to retry failed loads. */
export function show(view) {
  /** The key that is currently open. */
  let opened = "";
  const key = make("input", { name: "key", autocomplete: "off", autocapitalize: "off", spellcheck: "false" });

  const names = loader("The list of names", async (prefix, limit) => {
    const { names: found, more } = await get(`/v1/names?limit=${limit}&prefix=${encodeURIComponent(prefix)}`);
    if (!found.length) return make("p", { class: "quiet" }, prefix ? "No name has this prefix." : DATABASE ? `Database ${DATABASE} has no entities yet.` : "The store has no entities yet.");
    found.sort((a, b) => a.name.localeCompare(b.name));
    return [
      more ? make("p", { class: "quiet" }, `Showing ${found.length.toLocaleString()} of the matching names, not necessarily the first in alphabetical order. Type a longer prefix to narrow the list.`) : null,
      table(["Name", "Type"], found.map(({ name, type }) => [make("a", { href: hashOf(name) }, name), type])),
      more && limit < NAMES_MAX ? button("Show more", () => names.load(prefix, Math.min(limit * 10, NAMES_MAX))) : null,
    ];
  });

  const entity = loader("The entity", async (name) => {
    const type = name && (await orNull(get(path("names", name))))?.type;
    if (!type) return null;
    if (type === "register") return value("register", name, reload(entity));
    const [label, draw] = LISTS[type] ?? [`type ${type}`];
    return panel(`${name}: ${label}`, draw ? await draw(name) : make("p", {}, "Use a Redis client to view this type."));
  });
  const record = loader("The record", (name) => name && (DATABASE ? null : value("record", name, reload(record))));
  const fresh = make("div", {});

  const open = async (wanted) => {
    opened = wanted;
    key.value = wanted;
    fresh.replaceChildren();
    await Promise.all([names.load(wanted, NAMES), entity.load(wanted), record.load(wanted)]);
    offer();
  };
  /** Returns a function that reloads one panel after a change, keeping unsaved input in the other. */
  const reload = (part) => async () => {
    fresh.replaceChildren();
    await Promise.all([names.load(opened, NAMES), part.load(opened)]);
    offer();
  };
  /** Offers to create the key if it does not exist. */
  const offer = () => {
    // Show an identical error only once.
    if (record.element.textContent === entity.element.textContent) record.element.replaceChildren();
    if (!opened || fresh.hasChildNodes() || !entity.is_empty || !record.is_empty) return;
    fresh.append(panel("This key does not exist",
      make("p", { class: "quiet" }, DATABASE ? "Create it as a register, which is a Redis string (SET and GET)."
        : "Create it as a record, which accepts writes while any W replicas are up, or as a register, which is a Redis string (SET and GET)."),
      DATABASE ? null : editor("record", opened, null, reload(record)), editor("register", opened, null, reload(entity)),
      make("p", { class: "quiet" }, "Or declare it as a board, which ranks members by 1 to 8 columns."), declaration(opened, reload(entity))));
  };

  const find = () => {
    const hash = hashOf(key.value);
    // Changing the hash opens the key and adds an entry to the browser history.
    if (location.hash === hash) open(key.value); else location.hash = hash;
  };
  view.replaceChildren(
    panel("Find a key", form(find, field("Key or name prefix", key), make("button", { class: "main" }, "Find")),
      make("p", { class: "quiet" }, DATABASE ? "Records exist only in database 0." : "Records are not listed. To open one, type its full key.")),
    entity.element, record.element, fresh, panel("Names", names.element));
  const refresh = async () => {
    await Promise.all([names, entity, record].map((it) => it.refresh()));
    offer();
  };
  return { open, refresh };
}
