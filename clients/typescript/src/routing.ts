// Remembers which node owns which keys, so that a call needn't be forwarded. A stale or missing hint only costs that hop.

import type { Schemas } from "./types.js";
import { HASHED_BYTES_MAX, xxh3 } from "./xxh3.js";

/** A refresh needs this many calls since the last one, so that a quiet client asks rarely. */
const REFRESH_CALLS = 100;
const REFRESH_INTERVAL_MS = 10_000;
/** Hints expire this long after a refresh became possible, because an address may have been reused. */
const OVERDUE_MS_MAX = 50_000;
const ENCODER = new TextEncoder();

type Owned = Schemas["OwnedBuckets"];

interface Hint {
  cluster: string;
  home: number;
  bucketOf: (key: string) => number | undefined;
  buckets: Set<number | undefined>;
  databases: Set<number>;
}

export class Routing {
  readonly #nodes: readonly string[];
  readonly #ask: (node: string) => Promise<Owned>;
  readonly #hints = new Map<string, Hint>();
  #calls = 0;
  #nextRefreshMs = 0;

  constructor(nodes: readonly string[], ask: (node: string) => Promise<Owned>) {
    this.#nodes = nodes;
    this.#ask = ask;
  }

  /** Returns the owner of `key`, for a call that would otherwise go to the node `usual`. Starts a refresh if one is due. */
  owner(key: string, db: number | undefined, usual: string): string | undefined {
    const overdueMs = performance.now() - this.#nextRefreshMs;
    if (overdueMs >= OVERDUE_MS_MAX) this.#hints.clear();
    if (++this.#calls >= REFRESH_CALLS && overdueMs >= 0) this.#refresh();
    const ring = this.#hints.get(usual);
    if (!ring) return undefined;
    const database = db || ring.home;
    const bucket = database === 0 ? ring.bucketOf(key) : undefined;
    for (const [node, { cluster, buckets, databases }] of this.#hints) {
      // The addresses may include a standby or a former primary.
      if (cluster === ring.cluster && (buckets.has(bucket) || databases.has(database))) return node;
    }
    return undefined;
  }

  /** Stops routing to a node until the next refresh. */
  forget(node: string): void {
    this.#hints.get(node)?.buckets.clear();
    this.#hints.get(node)?.databases.clear();
  }

  #refresh(): void {
    this.#calls = 0;
    this.#nextRefreshMs = performance.now() + REFRESH_INTERVAL_MS;
    for (const node of this.#nodes) {
      this.#ask(node)
        .then((owned) => this.#hints.set(node, hintOf(owned)))
        .catch(() => this.forget(node));
    }
  }
}

/** Throws if the response is not a node's. */
function hintOf({ cluster, home, hash_length, buckets, hash_tags, owned, databases }: Owned): Hint {
  const [bits, count] = [BigInt(hash_length), BigInt(buckets)];
  if (bits < 8n || bits > 64n) throw new RangeError("the node has no ring");
  const bucketOf = (key: string): number | undefined => {
    const bytes = ENCODER.encode((hash_tags && tagOf(key)) || key);
    if (bytes.length === 0 || bytes.length > HASHED_BYTES_MAX) return undefined;
    return Number(((xxh3(bytes) >> (64n - bits)) * count) >> bits);
  };
  return { cluster, home, bucketOf, buckets: new Set(owned), databases: new Set(databases) };
}

/** Returns the text between the first `{` and the next `}`, which is empty if there are none. */
function tagOf(key: string): string {
  const start = key.indexOf("{") + 1;
  const end = key.indexOf("}", start);
  return start > 0 && end > 0 ? key.slice(start, end) : "";
}
