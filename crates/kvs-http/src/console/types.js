// The types of keys: the data types, and the records and rows that are no entities.

import { board } from "./board.js";
import { directory, feed, hash, leaderboard, records, redisList, redisSet, sorted, stream, timeline, zset } from "./lists.js";
import { value } from "./value.js";

/**
 * Each type has a label, and the command that reads the start of a key, with the arguments after the key.
 * `view(name, is_writable, then)` renders a key's contents. Without it, the console shows that command's output.
 */
export const TYPES = {
  board: { label: "a board", read: ["BOARD.PAGE", "LIMIT 50"], view: board },
  directory: { label: "a directory of files", read: ["FILE.LIST", ""], view: directory },
  feed: { label: "a feed", read: ["FEED.ALL", "LIMIT 50"], view: feed },
  hash: { label: "a hash", read: ["HSCAN", "0 COUNT 50"], view: hash },
  leaderboard: { label: "a leaderboard", read: ["LEADERBOARD.TOP", "50"], view: leaderboard },
  list: { label: "a list", read: ["LRANGE", "0 49"], view: redisList },
  record: { label: "a record", read: ["RING.GET", ""], view: (...args) => value("record", ...args) },
  register: { label: "a register", read: ["GETRANGE", "0 4095"], view: (...args) => value("register", ...args) },
  rows: { label: "a partition of rows", read: ["RING.SCAN", "LIMIT 50"] },
  set: { label: "a set", read: ["SSCAN", "0 COUNT 50"], view: redisSet },
  sorted: { label: "a sorted set", read: ["SORTED.FLATTEN", "LIMIT 50"], view: sorted },
  stream: { label: "a stream", read: ["XREVRANGE", "+ - COUNT 50"], view: stream },
  table: { label: "a table", read: ["TABLE.QUERY", "LIMIT 50"], view: records },
  timeline: { label: "a timeline", read: ["TIMELINE.PAGE", "COUNT 50"], view: timeline },
  zset: { label: "a Redis sorted set", read: ["ZRANGE", "0 49 WITHSCORES"], view: zset },
};
