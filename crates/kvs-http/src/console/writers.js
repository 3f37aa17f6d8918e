// The inputs that write one item to a key. The page of a key and the form for a new key share them.
//
// A writer returns its `fields`, the `verb` of its button, and `write(name)`.

import { command, path, post, put, upload } from "./api.js";
import { bytes, field, form, make } from "./dom.js";

/** Creates the form that writes to the key `name`, and then runs `then`. */
export function writerForm(writer, name, then) {
  const { fields, verb, write } = writer();
  const element = form(async () => {
    await write(name);
    element.reset();
    await then();
  }, fields, make("button", { class: "main" }, verb));
  return element;
}

/** Defines a writer by the labels and attributes of its inputs. `write` gets the key's name and their values. */
const writer = (verb, labels, write) => () => {
  const inputs = Object.values(labels).map(({ tag = "input", ...attributes }) => make(tag, { required: true, ...attributes }));
  return {
    verb,
    fields: Object.keys(labels).map((label, at) => field(label, inputs[at])),
    write: (name) => write(name, ...inputs.map(({ value }) => value)),
  };
};

const PAIR = { Field: { name: "field" }, Value: { name: "value", required: false } };
const TEXT = { Value: { tag: "textarea", name: "value", required: false, spellcheck: "false" } };
const ELEMENT = { "New element": { name: "element" } };

const scored = (route) => writer("Set", { Member: { name: "member" }, Score: { name: "score", type: "number", step: "any" } },
  (name, member, score) => put(path(route, name, member), JSON.stringify({ score: Number(score) })));

export const feed = writer("Add", {
  "New entry": { name: "entry" },
  "Entry key": { name: "entry-key", required: false, placeholder: "optional", title: "Replaces the entry with this key, if there is one" },
}, (name, entry, key) => key ? put(path("feeds", name, "keys", key), entry) : post(path("feeds", name), entry));
export const hash = writer("Set", PAIR, (name, field, value) => put(path("hashes", name, field), value));
export const leaderboard = scored("leaderboards");
export const list = writer("Append", ELEMENT, (name, element) => post(path("lists", name), element));
export const record = writer("Set", TEXT, (name, value) => put(path("records", name), value));
export const rows = writer("Set", { Row: { name: "row" }, Value: PAIR.Value }, (name, row, value) => command("RING.PUT", name, value, "ROW", row));
export const set = writer("Add", { "New member": { name: "member" } }, (name, member) => put(path("sets", name, member)));
export const sorted = writer("Add", ELEMENT, (name, element) => put(path("sorted", name, element)));
export const stream = writer("Add", PAIR, (name, ...pair) => post(path("streams", name), JSON.stringify({ fields: [pair] })));
export const string = writer("Set", TEXT, (name, value) => put(path("registers", name), value));
export const timeline = writer("Follow", { "Feed to follow": { name: "feed" } }, (name, feed) => put(path("timelines", name, "following", feed)));
export const zset = scored("zsets");

const split = (text, separator) => text.split(separator).map((item) => item.trim()).filter(Boolean);
const indexes = (text) => split(text, ";").map((index) => split(index, ","));

export const table = writer("Declare", {
  "Key fields": { name: "key-fields", value: "id" },
  Indexes: { name: "indexes", required: false, placeholder: "team, goals; born", title: "Commas separate fields, and semicolons separate indexes" },
  "Unique indexes": { name: "unique", required: false, placeholder: "optional" },
}, (name, key, plain, unique) => put(path("tables", name), JSON.stringify({ key: split(key, ","), indexes: indexes(plain), unique: indexes(unique) })));

export function directory() {
  const file = make("input", { type: "file", name: "file", required: true });
  const sent = make("p", { role: "status" });
  async function write(name) {
    const [chosen] = file.files;
    const bar = make("progress", { max: Math.max(chosen.size, 1), value: 0, "aria-label": "Upload progress" });
    const text = make("span", {}, "Starting");
    sent.replaceChildren(bar, text);
    try {
      await upload(path("files", name, chosen.name), chosen, (count) => {
        bar.value = count;
        text.textContent = count < chosen.size ? `${bytes(count)} of ${bytes(chosen.size)} sent` : "Upload complete; saving";
      });
    } finally {
      sent.replaceChildren();
    }
  }
  return { verb: "Upload", fields: [field("File to upload", file), sent], write };
}
