// The form that creates a key of any type.

import { get } from "./api.js";
import { field, form, make, option, panel, quiet } from "./dom.js";
import { pathName } from "./key.js";
import { database } from "./session.js";
import { TYPES, sortedTypes, typeName } from "./types.js";

/** Returns the panel, with the escaped name `suggested` filled in. It calls `then` with the new key. */
export function creation(title, suggested, then) {
  const input = make("input", { name: "name", required: true, value: suggested, autocomplete: "off", autocapitalize: "off", spellcheck: "false" });
  const types = sortedTypes().filter((it) => database() === 0 || !["record", "rows"].includes(it));
  const type = make("select", { name: "new-type", onchange: showType }, types.map((it) => option(it, typeName(it))));
  const [about, fields] = [quiet(), make("div", { class: "row" })];
  let writer;

  function showType() {
    writer = TYPES[type.value].writer();
    about.textContent = TYPES[type.value].about;
    fields.replaceChildren(...writer.fields);
  }
  type.value = "register";
  showType();

  return panel(title, form(async () => {
    const { write } = writer;
    const { key, found } = await get(`/v1/keys/entry?${new URLSearchParams({ key: input.value })}`);
    if (found.length) throw new Error(`${key} already exists, with the type ${typeName(found[0].type)}. Nothing was changed. Choose another name.`);
    const name = pathName(key);
    if (name === null) throw new Error("This form can't create a key that is binary, “.” or “..”. Use the command line instead.");
    await write(name);
    await then(key);
  }, field("Name", input), field("Type", type, false), about, fields, make("button", { class: "main" }, "Create")));
}
