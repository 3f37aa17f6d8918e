// The view of a table: a grid with a column for each field, and an editor for one record.

import { get, getExact, getText, orNull, parseExact, path, put, remove } from "./api.js";
import { button, count, field, form, make, option, quiet, removeButton, short } from "./dom.js";
import { pages } from "./pages.js";

/** The maximum number of columns. The editor shows all fields. */
const COLUMNS_MAX = 50;

const isNumber = (value) => typeof value === "number" || JSON.isRawJSON?.(value);
const own = (record, name) => record != null && Object.hasOwn(record, name) ? record[name] : undefined;
const asText = (value) => typeof value === "string" ? value : JSON.stringify(value) ?? "";
const cell = (value) => make("div", { class: value === null ? "cell quiet" : "cell" }, short(asText(value)));

/** Returns the key of a record as JSON, or null if a part is missing. A key field may be a path, such as `address.city`. */
function keyOf(record, fields) {
  const parts = fields.map((name) => own(record, name) ?? name.split(".").reduce(own, record));
  return parts.some((part) => part == null) ? null : JSON.stringify(parts.length === 1 ? parts[0] : parts);
}

export async function grid(name) {
  const info = await get(path("tables", name));
  const has_key_fields = info.key.length > 0;
  const url = (text) => path("tables", name, "records", text);
  const [summary, editor] = [make("span", { class: "quiet" }), make("div")];

  /** Opens the editor for the record with the key `opened`, or for a new one. */
  function edit(record, opened) {
    const text = make("textarea", { name: "record", rows: 8, required: true, spellcheck: "false" });
    text.value = JSON.stringify(record, null, 2);
    const key = make("input", { name: "record-key", required: true, value: opened });
    editor.replaceChildren(form(async () => {
      const edited = keyOf(parseExact(text.value), info.key);
      // A stored key may differ from the record's key fields, so it stays unless they were edited.
      const target = edited === keyOf(record, info.key) ? key.value : edited;
      if (!target) throw new Error(`The record needs its key: ${info.key.join(", ")}. Nothing was changed.`);
      if (target !== opened && await orNull(getText(url(target))) && !confirm(`Replace the existing record ${target}?`)) return;
      await put(url(target), text.value);
      editor.replaceChildren();
      await list.reload();
    }, has_key_fields ? null : field("Record key", key), field("Record as JSON", text),
      make("button", { class: "main" }, "Save"), button("Cancel", () => editor.replaceChildren())));
    text.focus();
  }

  const actions = (key) => make("div", { class: "actions" },
    button("Edit", async () => edit(await getExact(url(key)), key), { "aria-label": `Edit record ${key}` }),
    removeButton(`record ${key}`, () => remove(url(key)), list.reload));

  let [fields, selection] = [[], ""];
  const list = pages([], async (query) => {
    const [{ versions }, { records, next }] = await Promise.all([get(path("tables", name)), getExact(`${path("tables", name, "records")}${query}${selection}`)]);
    const all = [...new Set([...info.key.filter((it) => !it.includes(".")), ...records.flatMap(({ record }) => Object.keys(record))])];
    fields = all.slice(0, COLUMNS_MAX);
    const total = Object.values(versions).reduce((sum, it) => sum + it, 0);
    summary.textContent = count(total, "record") + (all.length > COLUMNS_MAX ? `, ${COLUMNS_MAX} of ${all.length} fields shown` : "");
    const titles = fields.map((title) => ({ title, is_number: records.every(({ record }) => isNumber(own(record, title) ?? 0)) }));
    return {
      titles: [...has_key_fields ? [] : ["Key"], ...titles, ""],
      items: records.map(({ key, record }) => [...has_key_fields ? [] : [cell(key)], ...fields.map((it) => cell(own(record, it))), actions(JSON.stringify(key))]),
      next: next && `&after=${encodeURIComponent(next)}`,
    };
  }, (cells) => cells);

  const onchange = () => filter.requestSubmit();
  const by = make("select", { name: "by", onchange }, option("", "key"),
    info.indexes.filter((it) => it.is_ready).map((it) => option(it.fields.join(","), it.fields.join(", "))));
  const descending = make("input", { type: "checkbox", onchange });
  const equal = make("input", { name: "equal", placeholder: "any value" });
  const filter = form(() => {
    selection = `&${new URLSearchParams({ descending: descending.checked, ...(by.value && { by: by.value }), ...(equal.value && { equal: equal.value }) })}`;
    return list.load();
  }, field("Order by", by, false), field("First field equals", equal), make("label", {}, descending, "Descending"), make("button", { class: "reads" }, "Show"));
  filter.classList.add("reads");

  await list.load();
  list.element.classList.add("grid");
  const add = button("New record", () => edit(Object.fromEntries(fields.map((it) => [it, null]))));
  return [make("div", { class: "toolbar" }, summary, add), editor, list.element, filter];
}
