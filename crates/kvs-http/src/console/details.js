// The panel of one key: its contents, and then its size, its TTL and the actions on it.

import { post, put, remove } from "./api.js";
import { cliHash } from "./cli.js";
import { bytes, button, duration, field, form, make, panel, quiet, time } from "./dom.js";
import { pathName, quoted } from "./key.js";
import { TYPES } from "./types.js";

/** Shows the start of a key through the command line, which takes any name. */
async function commandView({ key, type }) {
  const read = TYPES[type]?.read;
  if (!read) return quiet("The console can't show the contents of this key.");
  const command = [read[0], quoted(key), read[1]].join(" ").trim();
  const { output } = await post("/v1/commands", JSON.stringify({ command }));
  return [make("p", {}, make("code", {}, command), " ", make("a", { href: cliHash(command) }, "Open in the command line")),
    make("pre", { class: "terminal", tabindex: 0 }, output)];
}

function contents(found, is_writable, then) {
  const [name, view] = [pathName(found.key), TYPES[found.type]?.view];
  return name !== null && view ? view(name, is_writable, then) : commandView(found);
}

/** Returns the controls that change a key's TTL and delete it. */
function actions({ key, type, details }, then) {
  const query = new URLSearchParams({ key, record: type === "record" });
  const change = async (request) => { await request; await then(); };
  const ttl = make("input", { name: "ttl", required: true, size: 10, placeholder: "30s, 12h, 7d", pattern: "\\d+(ms|s|m|h|d)", title: "A number and a unit: ms, s, m, h or d" });
  const expire = () => change(put(`/v1/keys/entry/ttl?${query}&for=${ttl.value}`));
  const deletion = button("Delete key", async () => {
    if (confirm(`Delete ${key}? This can't be undone.`)) await change(remove(`/v1/keys/entry?${query}`));
  }, { class: "danger" });
  if (type === "directory") return make("div", { class: "row" }, deletion);
  return form(expire, field("New TTL", ttl, false), make("button", {}, "Expire"),
    details?.ttl_ms == null ? null : button("Persist", () => change(remove(`/v1/keys/entry/ttl?${query}`)), { title: "Remove the TTL" }), deletion);
}

function summary(details) {
  const { size_bytes = null, ttl_ms } = details ?? {};
  const expiry = ttl_ms == null ? "No TTL." : `Expires in ${duration(ttl_ms / 1000)}, at ${time(Date.now() + ttl_ms, "medium")}.`;
  return quiet(size_bytes === null ? "" : `${bytes(size_bytes)}. `, details && expiry);
}

/** Returns the panel for an item of `/v1/keys/entry`. It calls `then` after a change. */
export async function keyPanel(found, is_writable, then) {
  const { key, type, details } = found;
  const element = panel(`${key}: ${TYPES[type]?.label ?? `type ${type}`}`,
    await contents(found, is_writable, then), type === "rows" ? null : [make("hr"), summary(details), actions(found, then)]);
  element.classList.toggle("read-only", !is_writable);
  return element;
}
