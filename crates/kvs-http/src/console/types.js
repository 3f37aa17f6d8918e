// The types of keys: the data types, and the records and rows that are no entities.

import { board, declaration } from "./board.js";
import { grid } from "./grid.js";
import { directory, feed, hash, leaderboard, redisList, redisSet, sorted, stream, timeline, zset } from "./lists.js";
import { value } from "./value.js";
import * as writers from "./writers.js";

/**
 * Each type has a label, and the command that reads the start of a key, with the arguments after the key.
 * `view(name, is_writable, then)` renders a key's contents. Without it, the console shows that command's output.
 * The form for a new key shows `about`, and the fields of `writer`.
 */
export const TYPES = {
  board: { label: "a board", read: ["BOARD.PAGE", "LIMIT 50"], view: board,
    writer: declaration, about: "Ranks members by 1 to 8 columns, with periods and leagues." },
  directory: { label: "a directory of files", read: ["FILE.LIST", ""], view: directory,
    writer: writers.directory, about: "Files of any size." },
  feed: { label: "a feed", read: ["FEED.ALL", "LIMIT 50"], view: feed,
    writer: writers.feed, about: "Entries in the order of their arrival, with live updates." },
  hash: { label: "a hash", read: ["HSCAN", "0 COUNT 50"], view: hash,
    writer: writers.hash, about: "Fields and their values (HSET and HGET)." },
  leaderboard: { label: "a leaderboard", read: ["LEADERBOARD.TOP", "50"], view: leaderboard,
    writer: writers.leaderboard, about: "Ranks members by one score, highest first." },
  list: { label: "a list", read: ["LRANGE", "0 49"], view: redisList,
    writer: writers.list, about: "A Redis list (RPUSH and LRANGE)." },
  record: { label: "a record", read: ["RING.GET", ""], view: (...args) => value("record", ...args),
    writer: writers.record, about: "A value that accepts writes while any W replicas are up (RING.PUT and RING.GET)." },
  register: { label: "a string", read: ["GETRANGE", "0 4095"], view: (...args) => value("string", ...args),
    writer: writers.string, about: "A Redis string (SET and GET)." },
  rows: { label: "a partition of rows", read: ["RING.SCAN", "LIMIT 50"],
    writer: writers.rows, about: "Records that share a partition, sorted by row (RING.SCAN)." },
  set: { label: "a set", read: ["SSCAN", "0 COUNT 50"], view: redisSet,
    writer: writers.set, about: "Unique members (SADD and SMEMBERS)." },
  sorted: { label: "a sorted set", read: ["SORTED.FLATTEN", "LIMIT 50"], view: sorted,
    writer: writers.sorted, about: "Unique elements in sorted order, without scores." },
  stream: { label: "a stream", read: ["XREVRANGE", "+ - COUNT 50"], view: stream,
    writer: writers.stream, about: "A Redis stream with consumer groups (XADD and XREAD)." },
  table: { label: "a table", read: ["TABLE.QUERY", "LIMIT 50"], view: grid,
    writer: writers.table, about: "JSON records with a key and secondary indexes." },
  timeline: { label: "a timeline", read: ["TIMELINE.PAGE", "COUNT 50"], view: timeline,
    writer: writers.timeline, about: "Merges the feeds that it follows, and counts unread entries." },
  zset: { label: "a Redis sorted set", read: ["ZRANGE", "0 49 WITHSCORES"], view: zset,
    writer: writers.zset, about: "Members with scores (ZADD and ZRANGE)." },
};

/** Returns the name that users know a type by. The API calls a string a register. */
export const typeName = (type) => type === "register" ? "string" : type;

export const sortedTypes = () => Object.keys(TYPES).sort((one, other) => typeName(one).localeCompare(typeName(other)));
