// The key browser: the keys under a prefix, grouped at `:` and `/`, or those that match a pattern.

import { get } from "./api.js";
import { button, bytes, count, duration, field, make, option, panel, quiet, table } from "./dom.js";
import { isPattern, keyHash, searchUnder } from "./key.js";
import { loader } from "./loader.js";
import { database } from "./session.js";
import { sortedTypes, typeName } from "./types.js";

/** The maximum number of empty pages that a search reads before it asks the user to continue. */
const EMPTY_PAGES_MAX = 5;

/** Returns links to all keys, and to each group that contains `prefix`. */
function breadcrumbs(prefix) {
  const groups = [...prefix.split(/[*?[]/)[0].matchAll(/[^:/]*[:/]/g)];
  return make("p", { class: "breadcrumbs" }, make("a", { href: keyHash("") }, "All keys"),
    groups.map(({ 0: name, index }) => [" › ", make("a", { href: keyHash(prefix.slice(0, index + name.length)) }, name)]));
}

const groupRow = ({ prefix, keys, more }) => [
  make("a", { class: "group", href: keyHash(searchUnder(prefix)) }, prefix),
  make("span", { class: "quiet" }, more ? `${keys.toLocaleString()}+ keys` : count(keys, "key")), "", ""];

const keyRow = ({ key, type, details }) => [
  make("a", { class: "key", href: keyHash(key) }, key), typeName(type),
  details?.size_bytes == null ? "–" : bytes(details.size_bytes),
  !details ? "–" : details.ttl_ms === null ? make("span", { class: "quiet" }, "none") : duration(details.ttl_ms / 1000)];

/** Moves the focus between the listed keys with the arrow keys. */
function moveFocus(event) {
  const step = { ArrowDown: "nextElementSibling", ArrowUp: "previousElementSibling" }[event.key];
  const link = event.target.closest("tr")?.[step]?.querySelector("a");
  if (!link) return;
  event.preventDefault();
  link.focus();
}

export function browser() {
  let [prefix, selected] = ["", ""];
  const reload = () => list.load();
  const type = make("select", { name: "type", onchange: reload }, make("option", { value: "" }, "any"), sortedTypes().map((it) => option(it, typeName(it))));
  const grouped = make("input", { type: "checkbox", checked: true, onchange: reload });

  const list = loader("The list of keys", async () => {
    const search = prefix;
    const [route, query] = isPattern(search) ? ["/console/api/keys", { pattern: search }] : ["/v1/keys", { prefix, flat: !grouped.checked }];
    if (type.value) query.type = type.value;
    grouped.disabled = isPattern(search);
    const read = (after) => get(`${route}?${new URLSearchParams({ ...query, ...(after && { after }) })}`);
    const [element, groups, keys] = [make("div", { class: "keys", onkeydown: moveFocus }), [], []];
    const readPage = async (after) => {
      let page = await read(after);
      const is_searching = () => page.next && !page.groups.length && !page.keys.length && search === prefix;
      for (let empty = 1; empty < EMPTY_PAGES_MAX && is_searching(); empty++) page = await read(page.next);
      const first_new = page.groups.length ? groups.length : groups.length + keys.length;
      groups.push(...page.groups.map(groupRow));
      keys.push(...page.keys.map(keyRow));
      const nothing = page.next ? "No matching key so far." : prefix || type.value ? "No key matches." : `Database ${database()} has no keys to show.`;
      element.replaceChildren(breadcrumbs(search),
        groups.length + keys.length ? table(["Key", "Type", "#Size", "#TTL"], [...groups, ...keys]) : quiet(nothing),
        page.next ? button("Load more", () => readPage(page.next)) : "");
      markSelected(element);
      if (after) (element.querySelectorAll("td a")[first_new] ?? element.querySelector("button"))?.focus();
    };
    await readPage();
    return element;
  });

  /** Highlights the selected key, and returns whether it is listed. */
  function markSelected(within) {
    const links = [...within.querySelectorAll("a.key")];
    for (const link of links) link.setAttribute("aria-current", link.textContent === selected);
    return links.some((link) => link.textContent === selected);
  }

  return {
    element: panel("Keys", make("div", { class: "row" }, field("Type", type, false), make("label", {}, grouped, "Group by prefix"), button("Refresh", reload)), list.element),
    /** Highlights `key`, and returns whether it is listed. */
    select(key) {
      selected = key;
      return markSelected(list.element);
    },
    /** Lists the keys that start with `wanted`, or that match it. */
    async open(wanted) {
      const had_focus = list.element.contains(document.activeElement);
      prefix = wanted;
      await reload();
      if (had_focus && document.activeElement === document.body) list.element.querySelector("td a")?.focus({ preventScroll: true });
    },
    reload,
    refresh: list.refresh,
  };
}
