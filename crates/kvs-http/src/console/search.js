// The Search view: a search box, or queries in the query language.

import { get, getExact, orNull, path } from "./api.js";
import { field, form, make, panel, short, table } from "./dom.js";
import { loader } from "./loader.js";

/** Converts a snippet, in which the node wraps matches in <b>, to text nodes and <mark> elements. */
function marked(html) {
  const parsed = new DOMParser().parseFromString(html, "text/html").body;
  return make("span", {}, [...parsed.childNodes].map((node) =>
    node.nodeType === Node.TEXT_NODE ? node.data : make("mark", {}, node.textContent)));
}

export function show(view) {
  const index = make("select", { name: "index" });
  const query = make("input", { name: "query", type: "search", oninput: () => { if (!syntax.checked) find(); } });
  const syntax = make("input", { name: "syntax", type: "checkbox", onchange: () => {
    query.placeholder = syntax.checked ? "salzburg AND home_score:[5 TO *]" : "";
    find();
  } });

  const results = loader("The search results", async (name, parameters) => {
    const { total, hits } = await getExact(`${path("indexes", name, "documents")}?highlight&limit=20&${new URLSearchParams(parameters)}`);
    return [make("p", {}, `${total.toLocaleString()} found`), hits.length ? table(["Key", "Document"], hits.map((hit) => [
      hit.key,
      make("div", {}, Object.entries(hit.highlights).map(([name, part]) => make("p", {}, `${name}: `, marked(part))),
        make("pre", {}, short(JSON.stringify(hit.document, null, 1)))),
    ])) : null];
  });
  results.element.className = "results";
  results.element.setAttribute("aria-live", "polite");
  // Not awaited, so that a new query can start before the previous one finishes.
  const find = () => { results.load(index.value, syntax.checked ? { query: query.value || "*" } : { text: query.value }); };

  const indexes = loader("The list of indexes", async () => {
    const found = await orNull(get("/v1/indexes"));
    if (!found) return make("p", {}, "This server was built without search.");
    if (!found.indexes.length) return make("p", {}, "There are no indexes yet. ", make("code", {}, "kvs index create"), " creates one for documents or for a table.");
    index.replaceChildren(...found.indexes.map((name) => make("option", {}, name)));
    return form(find, field("Index", index, false), field("Query", query), field("Use search syntax", syntax, false),
      make("button", { class: "main" }, "Search"));
  });

  view.replaceChildren(panel("Search", indexes.element, results.element));
  indexes.load();
  return { refresh: () => Promise.all([indexes.refresh(), results.refresh()]) };
}
