import { Board } from "./board.js";
import { Boards } from "./boards.js";
import { textCodec } from "./encoding.js";
import { Feed } from "./feed.js";
import { Files } from "./files.js";
import { Hash } from "./hash.js";
import { KeyFields } from "./keys.js";
import { type Pages, pages } from "./pages.js";
import { Index } from "./search.js";
import { Counter, StringKey } from "./strings.js";
import { Table } from "./table.js";
import { Merge, Timeline } from "./timeline.js";
import { Transport } from "./transport.js";
import type { KvsOptions, PageOptions, Schemas, WriteOptions } from "./types.js";

/**
 * A client of a cluster. Creating it or a handle sends no request, and only live objects need closing.
 *
 * ```ts
 * const kvs = new Kvs({ nodes: ["127.0.0.1:8343"] });
 * await kvs.feed("match/7").add("12' Saka");
 * ```
 */
export class Kvs {
  readonly #transport: Transport;
  readonly #keyFields: KeyFields;

  constructor(options: KvsOptions) {
    this.#transport = new Transport(options);
    this.#keyFields = new KeyFields(this.#transport);
  }

  /** Returns a leaderboard. Declare it before the first submit. */
  board<Member = string>(name: string): Board<Member> {
    return new Board(this.#transport, name);
  }

  /** Returns the calls on many boards. */
  boards(): Boards {
    return new Boards(this.#transport);
  }

  /** Returns a feed of strings. Its `json()` takes other values. */
  feed(name: string): Feed {
    return new Feed(this.#transport, name, textCodec);
  }

  /** Returns a timeline, which reads the feeds that it follows as one. */
  timeline(name: string): Timeline {
    return new Timeline(this.#transport, name, textCodec);
  }

  /** Reads these feeds as one, without a stored timeline. */
  merge(feeds: string[]): Merge {
    return new Merge({ transport: this.#transport, query: { feed: feeds }, codec: textCodec });
  }

  /** Returns a table. Create it before the first write. */
  table<T extends object = Record<string, unknown>>(name: string): Table<T> {
    return new Table(this.#transport, name, this.#keyFields);
  }

  /** Returns a search index. Create it before the first write. */
  index<T extends object = Record<string, unknown>>(name: string): Index<T> {
    return new Index(this.#transport, name);
  }

  /** Returns a directory of files. */
  files(directory: string): Files {
    return new Files(this.#transport, directory);
  }

  /** Returns a string key. */
  string(name: string): StringKey {
    return new StringKey(this.#transport, name);
  }

  /** Returns a counter, which starts at 0. */
  counter(name: string): Counter {
    return new Counter(this.#transport, name);
  }

  /** Returns a hash. */
  hash(name: string): Hash {
    return new Hash(this.#transport, name);
  }

  /** Lists names and their types. */
  names(options: PageOptions & { prefix?: string; type?: string } = {}): Pages<Schemas["Entity"]> {
    return pages(async (after?: string) => {
      const query = { prefix: options.prefix, type: options.type, after, limit: options.pageSize };
      const { names, next } = await this.#transport.call("list_names", { query }, options);
      return [names, next];
    });
  }

  /** Deletes a name of any type, and returns whether it existed. */
  delete(name: string, options?: WriteOptions): Promise<boolean> {
    return this.#transport.remove("delete_entity", { path: [name] }, options);
  }

  /** Sets the TTL of a name, and returns whether it exists. */
  async expire(name: string, ttlMs: number, options?: WriteOptions): Promise<boolean> {
    return (
      (await this.#transport.find("set_ttl", { path: [name], query: { for: `${ttlMs}ms` } }, options)) !== undefined
    );
  }
}
