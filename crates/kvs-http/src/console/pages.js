// A paginated table.

import { button, make, quiet, table, update } from "./dom.js";

export const PAGE = 50;

/** Creates a button that runs `load`, and then shows the first rows of the table in `element`. */
export const pageButton = (element, label, position, load) => button(label, async () => {
  await load(position);
  element.focus({ preventScroll: true });
  element.querySelector(".scroll")?.scrollTo({ top: 0 });
  element.scrollIntoView({ block: "nearest" });
}, { value: position, class: "reads" });

/**
 * `read` returns a page's `items`, the query string of the `next` page if there is one, and optionally its own `titles`.
 * `load` opens a page, and `reload` reads the open page again.
 */
export function pages(columns, read, row) {
  const element = make("div", { tabindex: -1 }, make("div"));
  let [opened, last_load] = ["", 0];
  const load = async (query = "") => {
    const sequence = ++last_load;
    opened = query;
    const { items, next, titles = columns } = await read(`?limit=${PAGE}${query}`);
    if (sequence !== last_load) return;
    update(element.firstChild, make("div", {},
      items.length ? table(titles, items.map(row)) : quiet("No items."),
      make("div", { class: "row" }, query ? pageButton(element, "First page", "", load) : null, next ? pageButton(element, "Next page", next, load) : null)));
  };
  return { element, load, reload: () => load(opened) };
}
