import {
  type ChangesOptions,
  changes,
  type FeedChange,
  type FeedEntry,
  type LiveFeed,
  type LiveFeedOptions,
  liveFeed,
  type Source,
} from "./changes.js";
import { type Codec, jsonCodec } from "./encoding.js";
import { type Pages, pages } from "./pages.js";
import { fitsPath } from "./request.js";
import { runStep, transact } from "./transaction.js";
import type { Transport } from "./transport.js";
import { tx } from "./tx.js";
import type { Optional, PageOptions, ReadOptions, Schemas, WriteOptions } from "./types.js";

/** An entry's number, or its key. */
export type EntryId = number | string;
/** A date, Unix milliseconds, or text such as `2026-05-30 19:00`. */
export type Time = Date | number | string;

/** A list of numbered entries. The first write creates it. */
export class Feed<T = string> {
  readonly name: string;
  readonly #transport: Transport;
  readonly #codec: Codec<T>;

  constructor(transport: Transport, name: string, codec: Codec<T>) {
    this.name = name;
    this.#transport = transport;
    this.#codec = codec;
  }

  /** Returns this feed with JSON values. Their type is not checked at run time. */
  json<Value = unknown>(): Feed<Value> {
    return new Feed(this.#transport, this.name, jsonCodec());
  }

  /** Appends an entry, unless its `key` exists, and returns its number. Fails with `conflict` if the head isn't `ifHead`. */
  async add(value: T, options: WriteOptions & Optional<{ key: string; ifHead: number }> = {}): Promise<number> {
    const query = { key: options.key, if_head: options.ifHead };
    return (
      await this.#transport.call(
        "add_feed_entry",
        { path: [this.name], query, content: this.#codec.encode(value) },
        options,
      )
    ).eid;
  }

  /** Replaces the entry with this key, or adds it. */
  async put(key: string, value: T, options?: WriteOptions): Promise<Schemas["WrittenEntry"]> {
    if (!fitsPath(key))
      return runStep(this.#transport, tx.feed(this.name).put(key, this.#codec.encode(value)), options);
    return this.#transport.call(
      "put_feed_entry_by_key",
      { path: [this.name, key], content: this.#codec.encode(value) },
      options,
    );
  }

  /** Replaces an entry. Fails with `not_found` for a missing number, and `precondition_failed` for a missing key. */
  async edit(id: EntryId, value: T, options?: WriteOptions): Promise<Schemas["WrittenEntry"]> {
    const args = { path: [this.name, id], content: this.#codec.encode(value) };
    if (typeof id === "number") return this.#transport.call("edit_feed_entry", args, options);
    if (!fitsPath(id)) {
      const feed = tx.feed(this.name);
      return (
        await transact(this.#transport, [feed.check(id, { exists: true }), feed.put(id, args.content)], options)
      )[1];
    }
    return this.#transport.call("put_feed_entry_by_key", { ...args, headers: { "if-match": "*" } }, options);
  }

  /** Returns an entry, if it exists. A URL can't hold the keys "." and "..", so they take a scan of the feed. */
  async get(id: EntryId, options?: ReadOptions): Promise<FeedEntry<T> | undefined> {
    if (id === "." || id === "..") {
      for await (const entry of this.entries(options)) if (entry.key === id) return entry;
      return undefined;
    }
    const operation = typeof id === "number" ? "get_feed_entry" : "get_feed_entry_by_key";
    const entry = await this.#transport.find(operation, { path: [this.name, id] }, options);
    return entry && this.#decode(entry);
  }

  /** Removes an entry, and returns whether it existed. */
  async remove(id: EntryId, options?: WriteOptions): Promise<boolean> {
    if (typeof id === "string" && !fitsPath(id))
      return runStep(this.#transport, tx.feed(this.name).remove(id), options);
    const operation = typeof id === "number" ? "remove_feed_entry" : "remove_feed_entry_by_key";
    return this.#transport.remove(operation, { path: [this.name, id] }, options);
  }

  /** Lists the entries, newest first. `since` and the number `from` are inclusive, and `until` is exclusive. */
  entries(
    options: PageOptions & Optional<{ since: Time; until: Time; from: number; oldestFirst: boolean }> = {},
  ): Pages<FeedEntry<T>> {
    const [since, until] = [options.since, options.until].map((time) => time?.valueOf().toString());
    return pages(async (from: number | undefined = options.from) => {
      const query = { since, until, from, oldest_first: options.oldestFirst, limit: options.pageSize };
      const page = await this.#transport.call("list_feed_entries", { path: [this.name], query }, options);
      return [page.entries.map((entry) => this.#decode(entry)), page.next];
    });
  }

  /** Returns the length, the head and the retention. */
  info(options?: ReadOptions): Promise<Schemas["FeedInfo"]> {
    return this.#transport.call("get_feed_info", { path: [this.name] }, options);
  }

  /** Sets the retention, and returns the number of trimmed entries. `{}` keeps all entries. */
  async setRetention(retention: Schemas["FeedRetention"], options?: WriteOptions): Promise<number> {
    return (await this.#transport.call("set_feed_retention", { path: [this.name], json: retention }, options)).trimmed;
  }

  /** Keeps the newest entries current. */
  live(options: LiveFeedOptions = {}): LiveFeed<T> {
    return liveFeed(this.#source(), (page) => this.entries(page), options);
  }

  /** Yields each change once, in commit order, also across failovers. A new stream starts with `ready`. */
  changes(options: ChangesOptions = {}): AsyncGenerator<FeedChange<T>, void> {
    return changes(this.#source(), options);
  }

  #source(): Source<T> {
    return { transport: this.#transport, query: { feed: [this.name] }, codec: this.#codec };
  }

  #decode(entry: Schemas["FeedEntry"]): FeedEntry<T> {
    return { ...entry, feed: this.name, value: this.#codec.decode(entry.value) };
  }
}
