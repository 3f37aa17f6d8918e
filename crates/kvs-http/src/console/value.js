// The editor for a string or a record. Binary values are shown read-only.

import { get, getValue, orNull, path, put } from "./api.js";
import { button, field, make, quiet } from "./dom.js";

/** The size limit for editing, in bytes. Browsers take seconds to lay out a longer string. */
const EDIT_BYTES_MAX = 1 << 17;
/** The size of a read-only preview, in bytes. */
const PREVIEW_BYTES = 512;

const url = (kind, name) => path(kind === "string" ? "registers" : "records", name);

/** Decodes bytes as text, or returns null if they are binary. */
function decodeText(all) {
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(all);
    return /[\0-\x08\x0e-\x1f]/.test(text) ? null : text;
  } catch {
    return null;
  }
}

/** Shows the start of a value that cannot be edited, and the reason. */
function preview(all, text, is_rendered) {
  const start = all.slice(0, PREVIEW_BYTES);
  const why = is_rendered ? "an application stores it as a Rust type" : text === null ? "the value is binary" : all.length > EDIT_BYTES_MAX ? "the value is too large" : "the value has mixed line endings, which the browser would alter";
  const shown = text === null ? [...start].map((byte) => byte.toString(16).padStart(2, "0")).join(" ") : text.slice(0, PREVIEW_BYTES);
  return [make("p", {}, `${all.length.toLocaleString()} bytes. Read-only, because ${why}.`),
    make("pre", {}, shown, all.length > PREVIEW_BYTES ? " …" : "")];
}

/** Shows the values that concurrent writes have left. */
function conflict(siblings) {
  return [make("p", {}, `Concurrent writes have left ${siblings.length} values. Reads return the one above, and saving replaces them all.`),
    ...siblings.map(({ value }) => make("pre", {}, value.slice(0, PREVIEW_BYTES), value.length > PREVIEW_BYTES ? " …" : ""))];
}

/** Creates an editor for a value. `kind` is "string" or "record". */
function editor(kind, name, found, is_writable, then) {
  const at = url(kind, name);
  const expires_at = found.seconds == null ? null : Date.now() + found.seconds * 1000;
  const typed = found.is_typed ? ["typed"] : [];
  const all = found.bytes;
  const text = decodeText(all);
  const input = make("textarea", { name: "value", spellcheck: "false", readonly: !is_writable });
  input.value = text ?? "";
  // A textarea normalizes line endings to LF, so restore them on save.
  const end = text?.includes("\r\n") ? "\r\n" : "\n";
  const value = () => input.value.replaceAll("\n", end);
  // The node sends plain bytes as text only if it has rendered a Rust type, which saving the text would replace.
  const is_rendered = found.is_text && !found.is_typed;
  const is_editable = !is_rendered && text !== null && all.length <= EDIT_BYTES_MAX && value() === text;

  const save = button("Save", async () => {
    const left = expires_at && Math.round((expires_at - Date.now()) / 1000);
    if (left !== null && left < 1) throw new Error("The value has expired. Look up the key again to create a new one.");
    const ttl = kind === "string" ? ["keep_expiry"] : left ? [`for=${left}s`] : [];
    const token = found.causal_token ? [`causal_token=${found.causal_token}`] : [];
    await put(`${at}?${[...typed, ...ttl, ...token].join("&")}`, value());
    await then();
  }, { class: "main", disabled: true, title: expires_at ? "Saving keeps the TTL" : undefined });
  input.oninput = () => { save.disabled = value() === text; };

  return [
    is_editable ? field(`Value of the ${kind}`, input) : preview(all, text, is_rendered),
    ...(found.siblings?.length > 1 ? conflict(found.siblings) : []),
    make("div", { class: "row" }, is_editable ? save : make("a", { href: `${at}?${typed}`, download: name }, "Download")),
  ];
}

/** Reads a string or record, and returns its editor. */
export async function value(kind, name, is_writable, then) {
  const at = url(kind, name);
  let found, versions;
  if (kind === "record") {
    // The token is read first, so that saving never replaces a value that wasn't shown.
    versions = await get(`${at}/siblings`);
    // Try the typed string encoding that applications use, then fall back to raw bytes.
    found = await orNull(getValue(`${at}?typed`)).catch((error) => error.status === 400 ? undefined : Promise.reject(error));
    if (found) found.is_typed = true;
  }
  if (found === undefined) found = await orNull(getValue(at));
  return found ? editor(kind, name, { ...found, ...versions }, is_writable, then) : quiet(`The ${kind} no longer exists.`);
}
