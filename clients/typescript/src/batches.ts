// Splits a call on many boards into requests that a node accepts.

import { stringifyJson, utf8 } from "./encoding.js";
import type { Schemas } from "./types.js";

const BOARDS_MAX = 10_000;
/** A body has up to 16 MiB, and the other fields need a part of that. */
const BYTES_MAX = 15 << 20;

type Batch = Schemas["BoardSubmission"][];

/** Returns at least one batch, in the order of the names. A board's entries stay together, so that they stay atomic. */
export function batches(entries: Batch): Batch[] {
  const byBoard = new Map<string, Batch>();
  for (const entry of entries) {
    const name = Array.from(utf8(entry.board), (byte) => String.fromCharCode(byte)).join("");
    const group = byBoard.get(name) ?? [];
    group.push(entry);
    byBoard.set(name, group);
  }
  const full: Batch[] = [];
  let [groups, bytes]: [Batch[], number] = [[], 0];
  for (const [, group] of [...byBoard].sort(([a], [b]) => (a < b ? -1 : 1))) {
    const size = utf8(stringifyJson(group)).length;
    if (groups.length === BOARDS_MAX || (bytes > 0 && bytes + size > BYTES_MAX)) {
      full.push(groups.flat());
      [groups, bytes] = [[], 0];
    }
    groups.push(group);
    bytes += size;
  }
  return full.length === 0 ? [entries] : [...full, groups.flat()];
}
