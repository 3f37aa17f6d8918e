// DOM helpers. Strings are always inserted as text, so stored values can never become markup.

import { inDatabase } from "./api.js";

const SVG = "http://www.w3.org/2000/svg";

/** Creates an element. Properties named `on…` are event listeners, and the others are attributes. A link stays in the selected database. */
export function make(tag, properties = {}, ...children) {
  return fill(document.createElement(tag), properties, children);
}

export function draw(tag, properties = {}, ...children) {
  return fill(document.createElementNS(SVG, tag), properties, children);
}

function fill(element, properties, children) {
  for (const [name, value] of Object.entries(properties)) {
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else if (name === "href") element.setAttribute(name, inDatabase(value));
    else if (value !== false && value !== undefined) element.setAttribute(name, value === true ? "" : value);
  }
  element.append(...children.flat(Infinity).filter((child) => child !== null && child !== undefined));
  return element;
}

/**
 * Patches `current` to match `next`, changing only what differs, so that focus, selection and scroll positions are
 * kept. Buttons with identical markup keep their old listeners, so they must behave identically.
 */
export function update(current, next) {
  if (current.isEqualNode(next)) return;
  if (current.nodeName !== next.nodeName || current.nodeName === "BUTTON") {
    current.replaceWith(next);
  } else if (current.nodeType === Node.TEXT_NODE) {
    current.data = next.data;
  } else {
    for (const { name } of [...current.attributes]) if (!next.hasAttribute(name)) current.removeAttribute(name);
    for (const { name, value } of next.attributes) if (current.getAttribute(name) !== value) current.setAttribute(name, value);
    const [before, now] = [[...current.childNodes], [...next.childNodes]];
    before.slice(now.length).forEach((child) => child.remove());
    now.forEach((child, at) => before[at] ? update(before[at], child) : current.append(child));
  }
}

export const panel = (title, ...children) =>
  make("section", { class: "panel" }, make("h2", {}, title), children);

/** Creates a section that is closed until the user opens it. */
export const disclosure = (title, ...children) =>
  make("details", { class: "disclosure", "aria-label": title }, make("summary", {}, title), children);

export const option = (value, label = value) => make("option", { value }, label);

export const quiet = (...parts) => make("p", { class: "quiet" }, parts);

/** Creates a list of names and values, from the `pairs` that aren't falsy. */
export const facts = (pairs) =>
  make("dl", {}, pairs.filter(Boolean).map(([name, value]) => [make("dt", {}, name), make("dd", {}, value)]));

/** Creates a table. A column is `{ title, is_number }`, or a title, which starts with # if the column is numeric. */
export function table(titles, rows) {
  const columns = titles.map((it) => typeof it === "string" ? { title: it.replace(/^#/, ""), is_number: it.startsWith("#") } : it);
  const kind = (column) => ({ class: column.is_number ? "number" : "text" });
  return make("div", { class: "scroll" }, make("table", {},
    make("thead", {}, make("tr", {}, columns.map((column) =>
      make("th", { scope: "col", ...kind(column) }, column.title)))),
    make("tbody", {}, rows.map((row) => make("tr", {}, row.map((cell, at) =>
      make("td", { ...kind(columns[at]), "data-title": columns[at].title }, cell)))))));
}

export const field = (label, input, wide = true) => make("label", { class: wide ? "wide" : undefined }, label, input);

/**
 * Creates a button that is disabled while `work` runs, and shows its error if it fails. Inside an element of the class
 * `read-only`, buttons and forms are hidden unless they have the class `reads`.
 */
export function button(label, work, properties = {}) {
  const trigger = make("button", { type: "button", ...properties, onclick: () => guarded(trigger, work) }, label);
  return trigger;
}

/** Creates a button that removes an item after confirmation. */
export function removeButton(what, work, then) {
  return button("Remove", async () => {
    if (!confirm(`Remove ${what}? This can't be undone.`)) return;
    await work();
    await then();
  }, { "aria-label": `Remove ${what}` });
}

/** Creates a form that runs `work` on submit. */
export function form(work, ...children) {
  const element = make("form", { class: "row", onsubmit: (event) => {
    event.preventDefault();
    guarded(element.querySelector("button") ?? element, work);
  } }, children);
  return element;
}

async function guarded(trigger, work) {
  const container = trigger.closest(".panel") ?? trigger.parentElement;
  for (const problem of container.querySelectorAll(".problem")) problem.remove();
  trigger.disabled = true;
  try {
    await work();
  } catch (error) {
    const problem = errorBox(error);
    if (trigger.closest("td")) {
      problem.classList.add("sticky");
      container.append(problem);
    } else {
      (trigger.closest("form, .row") ?? trigger).after(problem);
      problem.scrollIntoView({ block: "nearest" });
    }
  } finally {
    trigger.disabled = false;
  }
}

/** Creates an error message. `what` names the content that failed to load, if any. */
export function errorBox(error, what) {
  const box = (...parts) => make("div", { class: `problem bad${error.is_transient ? " transient" : ""}`, role: "alert" }, parts);
  if (what && error.is_transient) {
    return box(`${what} could not be loaded. Retrying automatically.`,
      make("details", {}, make("summary", {}, "Details"), error.message));
  }
  if (error.changed === "unknown") return box(`${error.message} The change may or may not have been applied. Check before you retry.`);
  return box(error.message);
}

const UNITS = ["B", "KiB", "MiB", "GiB", "TiB"];

/** Formats a size in the unit that suits `scale`. */
export function bytes(size, scale = size) {
  const step = Math.min(UNITS.length - 1, Math.floor(Math.log2(Math.max(scale, 1)) / 10));
  const value = size / 1024 ** step;
  return `${value.toFixed(!step || value >= 10 ? 0 : value < 1 ? 2 : 1)} ${UNITS[step]}`;
}

export function duration(seconds) {
  const [unit, length] = [["d", 86_400], ["h", 3600], ["min", 60]].find(([, length]) => seconds >= 2 * length) ?? ["s", 1];
  return `${seconds < 2 ? Number(seconds.toFixed(2)) : Math.round(seconds / length)} ${unit}`;
}

/** Formats a number with a noun whose plural ends in “s”. */
export const count = (number, noun) => `${number.toLocaleString()} ${noun}${number === 1 ? "" : "s"}`;

/** Formats a date and time with the browser's time zone. The style "medium" adds the seconds. */
export const time = (ms, style = "short") => new Date(ms).toLocaleString(undefined, {
  year: "numeric", month: "numeric", day: "numeric", hour: "numeric", minute: "2-digit",
  second: style === "short" ? undefined : "2-digit", timeZoneName: "short",
});

export const timeOfDay = (ms) => new Date(ms).toLocaleTimeString(undefined, { timeZoneName: "short" });

/** The maximum number of characters shown for a value in a list. */
const SHORT = 2000;

/** Truncates a long string, linking to the full value if `url` is given. */
export function short(text, url) {
  if (text.length <= SHORT) return text;
  return [text.slice(0, SHORT), "… ", make("span", { class: "quiet" }, `${text.length.toLocaleString()} characters `),
    url ? make("a", { href: url, target: "_blank" }, "Show all") : null];
}

/** Shows a string, or the size of an array of bytes. */
export const textOrSize = (data) => data === null ? "" : typeof data === "string" ? short(data) : `${data.length} bytes of binary data`;

/** Draws a sparkline up to `peak`. Screen readers get only `last`, the label of the latest value. */
export function sparkline(values, last, peak = Math.max(...values)) {
  const max = peak || 1;
  const points = values.map((value, at) => `${at ? "L" : "M"}${at} ${(1 - value / max) * 20 + 1}`);
  return make("div", {}, last, draw("svg", { class: "sparkline", viewBox: `0 0 ${Math.max(values.length - 1, 1)} 22`, preserveAspectRatio: "none", "aria-hidden": "true" },
    draw("path", { d: points.join("") })));
}
