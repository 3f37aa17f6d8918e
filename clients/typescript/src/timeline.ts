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
import type { Transport } from "./transport.js";
import type { CallOptions, PageOptions, Schemas, TextOrBytes, WriteOptions } from "./types.js";

/** An entry, with its position in the merged order. */
export type TimelineEntry<T = string> = FeedEntry<T> & { cursor: string };

/** Several feeds, read as one. */
export class Merge<T = string> {
  readonly #source: Source<T>;

  constructor(source: Source<T>) {
    this.#source = source;
  }

  /** Returns this merge with JSON values. */
  json<Value = unknown>(): Merge<Value> {
    return new Merge({ ...this.#source, codec: jsonCodec() });
  }

  /** Lists the entries after `cursor`, newest first. */
  entries(options: PageOptions & { cursor?: string | undefined } = {}): Pages<TimelineEntry<T>> {
    const { transport, codec } = this.#source;
    const { timeline, feed } = this.#source.query;
    return pages(async (cursor: string | undefined = options.cursor) => {
      const query = { cursor, limit: options.pageSize };
      const page = await (timeline === undefined
        ? transport.call("merge_feeds", { query: { ...query, feed } }, options)
        : transport.call("list_timeline_entries", { path: [timeline], query }, options));
      return [page.entries.map((entry) => ({ ...entry, value: codec.decode(entry.value) })), page.next];
    });
  }

  /** Keeps the newest entries current. */
  live(options: LiveFeedOptions = {}): LiveFeed<T> {
    return liveFeed(this.#source, (page) => this.entries(page), options);
  }

  /** Yields each change once. There is no order between feeds. */
  changes(options: ChangesOptions = {}): AsyncGenerator<FeedChange<T>, void> {
    return changes(this.#source, options);
  }
}

/** A stored set of followed feeds, with a read marker. */
export class Timeline<T = string> extends Merge<T> {
  readonly name: string;
  readonly #transport: Transport;

  constructor(transport: Transport, name: string, codec: Codec<T>) {
    super({ transport, query: { timeline: name }, codec });
    this.name = name;
    this.#transport = transport;
  }

  /** Returns this timeline with JSON values. */
  override json<Value = unknown>(): Timeline<Value> {
    return new Timeline(this.#transport, this.name, jsonCodec());
  }

  /** Follows feeds, and returns how many are new. */
  async follow(feeds: string | readonly string[], options?: WriteOptions): Promise<number> {
    return (await this.#transport.call("follow_feeds", { path: [this.name], json: { feeds: [feeds].flat() } }, options))
      .added;
  }

  /** Unfollows a feed, and returns whether it was followed. */
  unfollow(feed: string, options?: WriteOptions): Promise<boolean> {
    return this.#transport.remove("unfollow_feed", { path: [this.name, feed] }, options);
  }

  /** Returns the names of the followed feeds. */
  async following(options?: CallOptions): Promise<TextOrBytes[]> {
    return (await this.#transport.call("list_followed_feeds", { path: [this.name] }, options)).feeds;
  }

  /** Marks the entries up to `cursor` as read, and returns whether the marker moved. */
  async mark(cursor: string, options?: WriteOptions): Promise<boolean> {
    return (await this.#transport.call("set_read_marker", { path: [this.name], json: { cursor } }, options)).moved;
  }

  /** Marks all entries as read, and returns whether the marker moved. */
  async markAll(options?: WriteOptions): Promise<boolean> {
    return (await this.#transport.call("mark_all_read", { path: [this.name] }, options)).moved;
  }

  /** Returns the marker and the unread count, which is capped at 1,000. */
  unread(options?: CallOptions): Promise<Schemas["Unread"]> {
    return this.#transport.call("count_unread", { path: [this.name] }, options);
  }
}
