// Paginated views of feeds, timelines, leaderboards, sorted sets, hashes and directories.

import { get, getExact, path, post, remove } from "./api.js";
import { button, bytes, duration, make, removeButton, short, table, time, update } from "./dom.js";
import { live } from "./live.js";
import { PAGE, pages } from "./pages.js";
import * as writers from "./writers.js";

const { writerForm } = writers;

const binaryPreview = (readable) => make("span", { class: "quiet", title: "The printable parts of a binary value" }, short(readable || "binary"));
const from = (next) => next && `&from=${encodeURIComponent(next)}`;

function describeFeed({ len, max_entries, max_age_ms }) {
  const limits = [max_entries !== null && `the newest ${max_entries.toLocaleString()}`, max_age_ms !== null && `each for ${duration(max_age_ms / 1000)}`];
  return `${len.toLocaleString()} ${len === 1 ? "entry" : "entries"}. Keeps ${limits.filter(Boolean).join(", ") || "all"}.`;
}

export async function feed(name) {
  const url = (...rest) => path("feeds", name, ...rest);
  const summary = make("span", { class: "quiet" });
  const list = pages(["#ID", "#Time", "Key", "#Revision", "Entry", ""], async (query) => {
    const [info, { entries, next }] = await Promise.all([get(url("info")), getExact(url("entries") + query)]);
    summary.textContent = describeFeed(info);
    return { items: entries, next: from(next) };
  }, ({ eid, time_ms, key, revision, value, readable }) => [
    String(eid), time_ms ? time(time_ms, "medium") : "", key ?? "", String(revision),
    value === null ? binaryPreview(readable) : short(typeof value === "string" ? value : JSON.stringify(value), url(eid)),
    removeButton(`entry ${eid}`, () => remove(url(eid)), list.reload)]);
  await list.load();
  return [make("p", {}, live({ feed: name }, list.reload), " ", summary), list.element, writerForm(writers.feed, name, list.load),
    make("p", {}, make("a", { href: url("text"), target: "_blank" }, "Show all as text"))];
}

export async function timeline(name) {
  const url = (...rest) => path("timelines", name, ...rest);
  const feedName = (feed) => Array.isArray(feed) ? binaryPreview() : feed;
  const summary = make("span", { class: "quiet" });
  const list = pages(["#Time", "Feed", "#ID", "Entry"], async (query) => {
    const [{ entries, next }, { unread, capped }] = await Promise.all([getExact(url() + query), get(url("unread"))]);
    summary.textContent = `${unread.toLocaleString()}${capped ? " or more" : ""} unread.`;
    return { items: entries, next: next && `&cursor=${next}` };
  }, ({ feed, eid, time_ms, value, readable }) => [time_ms === null ? "" : time(time_ms, "medium"), feedName(feed), String(eid),
    value === null ? binaryPreview(readable) : short(typeof value === "string" ? value : JSON.stringify(value), path("feeds", feed, eid))]);
  // The node returns the whole follow set, so it is paged here.
  const following = pages(["Followed feed", ""], async (query) => {
    const start = Number(new URLSearchParams(query).get("from"));
    const { feeds } = await get(url("following"));
    return { items: feeds.slice(start, start + PAGE), next: feeds.length > start + PAGE && from(start + PAGE) };
  }, (feed) => [feedName(feed), Array.isArray(feed) ? "" : button("Unfollow", async () => {
    await remove(url("following", feed));
    await load();
  }, { "aria-label": `Unfollow ${feed}` })]);
  const load = () => Promise.all([list.load(), following.reload()]);
  const markAll = button("Mark all as read", async () => { await post(url("mark-all")); await list.reload(); });
  await load();
  return [make("div", { class: "toolbar" }, live({ timeline: name }, list.reload), summary, markAll), list.element,
    following.element, writerForm(writers.timeline, name, load)];
}

export async function leaderboard(name) {
  const list = pages(["#Rank", "Member", "#Score", ""], async (query) => {
    const { standings, next } = await get(`${path("leaderboards", name)}${query}&strings`);
    return { items: standings, next: from(next) };
  }, ({ rank, member, score }) => [String(rank), short(member), String(score),
    removeButton(member, () => remove(path("leaderboards", name, member)), () => list.load())]);
  await list.load();
  return [make("p", {}, live({ board: name, top: PAGE }, list.reload)), list.element, writerForm(writers.leaderboard, name, list.load)];
}

export async function sorted(name) {
  const list = pages(["Element", ""], async (query) => {
    const { elements, more } = await get(`${path("sorted", name)}${query}&strings`);
    return { items: elements, next: more && `&after=${encodeURIComponent(elements.at(-1))}` };
  }, (element) => [short(element), removeButton(element, () => remove(path("sorted", name, element)), () => list.load())]);
  await list.load();
  return [list.element, writerForm(writers.sorted, name, list.load)];
}

export async function hash(name) {
  const list = pages(["Field", "Value", ""], async (query) => {
    const { fields, next } = await get(path("hashes", name) + query);
    return { items: fields, next: from(next) };
  }, (item) => [short(item.field), item.value === null ? binaryPreview() : short(item.value, path("hashes", name, item.field)),
    removeButton(item.field, () => remove(path("hashes", name, item.field)), () => list.load())]);
  await list.load();
  return [list.element, writerForm(writers.hash, name, list.load)];
}

export async function redisList(name) {
  const list = pages(["#Index", "Element", ""], async (query) => {
    const { elements, next } = await get(path("lists", name) + query);
    return { items: elements, next: from(next) };
  }, ({ index, element }) => [String(index), element === null ? binaryPreview() : short(element),
    element ? removeButton(`${element} (its first occurrence)`, () => remove(path("lists", name, element)), list.reload) : ""]);
  await list.load();
  return [list.element, writerForm(writers.list, name, list.reload)];
}

export async function redisSet(name) {
  const list = pages(["Member", ""], async (query) => {
    const { members, next } = await get(path("sets", name) + query);
    return { items: members, next: from(next) };
  }, (member) => [member === null ? binaryPreview() : short(member),
    member ? removeButton(member, () => remove(path("sets", name, member)), () => list.load()) : ""]);
  await list.load();
  return [list.element, writerForm(writers.set, name, list.load)];
}

export async function zset(name) {
  const list = pages(["#Rank", "Member", "#Score", ""], async (query) => {
    const { members, next } = await get(path("zsets", name) + query);
    return { items: members, next: from(next) };
  }, ({ rank, member, score }) => [String(rank), member === null ? binaryPreview() : short(member), String(score),
    member ? removeButton(member, () => remove(path("zsets", name, member)), () => list.load()) : ""]);
  await list.load();
  return [list.element, writerForm(writers.zset, name, list.load)];
}

export async function stream(name) {
  const url = (...rest) => path("streams", name, ...rest);
  const text = (value) => value === null ? binaryPreview() : short(value);
  const [summary, groups, consumers] = [make("p", { class: "quiet" }), make("div", {}, make("div")), make("div")];
  const showConsumers = (group) => button("Consumers", async () => {
    const found = (await get(url("groups", group))).consumers;
    consumers.replaceChildren(found.length
      ? table([`Consumer of ${group}`, "#Pending", "#Idle"], found.map((it) => [text(it.name), String(it.pending), duration(it.idle_ms / 1000)]))
      : make("p", { class: "quiet" }, `${group} has no consumers.`));
  }, { "aria-label": `Consumers of ${group}`, class: "reads" });
  const list = pages(["#ID", "Fields", ""], async (query) => {
    const [info, { entries, next }] = await Promise.all([get(url("info")), get(url() + query)]);
    summary.textContent = `${info.len.toLocaleString()} ${info.len === 1 ? "entry" : "entries"}. The last ID is ${info.last_id}.`;
    update(groups.firstChild, make("div", {}, info.groups.length ? table(["Group", "#Consumers", "#Pending", "#Lag", "#Last delivered", ""],
      info.groups.map((it) => [text(it.name), String(it.consumers), String(it.pending), String(it.lag ?? "unknown"), it.last_delivered_id,
        it.name ? showConsumers(it.name) : ""])) : null));
    return { items: entries, next: from(next) };
  }, ({ id, fields }) => [id, short(fields.map((pair) => pair.map((it) => it ?? "(binary)").join(": ")).join(", ")),
    removeButton(`entry ${id}`, () => remove(url("entries", id)), list.reload)]);
  await list.load();
  return [summary, list.element, writerForm(writers.stream, name, list.load), groups, consumers];
}

export async function directory(name) {
  // The server refuses changes to the files of a search index.
  const is_index = name.startsWith("search/");
  const list = pages(["File", "#Size", "#Modified", ""], async (query) => {
    const { files, more } = await get(path("files", name) + query);
    return { items: files, next: more && `&after=${encodeURIComponent(files.at(-1).name)}` };
  }, (file) => [make("a", { href: path("files", name, file.name), download: file.name }, file.name), bytes(file.size), time(file.modified_ms),
    is_index ? "" : removeButton(file.name, () => remove(path("files", name, file.name)), () => list.load())]);
  await list.load();
  return is_index ? [list.element] : [list.element, writerForm(writers.directory, name, list.load)];
}
