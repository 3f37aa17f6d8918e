import { Board } from "./board.js";
import { Boards } from "./boards.js";
import { textCodec } from "./encoding.js";
import { invalid } from "./error.js";
import { Feed } from "./feed.js";
import { Files } from "./files.js";
import { Hash } from "./hash.js";
import { KeyFields } from "./keys.js";
import { type Pages, pages } from "./pages.js";
import { Index } from "./search.js";
import { SetKey } from "./set.js";
import { type Results, Step } from "./step.js";
import { Counter, StringKey } from "./strings.js";
import { Table } from "./table.js";
import { Merge, Timeline } from "./timeline.js";
import { transact } from "./transaction.js";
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

  /** Returns a set. */
  set(name: string): SetKey {
    return new SetKey(this.#transport, name);
  }

  /**
   * Runs up to 256 steps from `tx` in order, applies all their writes or none, and returns each result. The names
   * may be on different nodes. A failed `check` throws `ConditionFailedError`.
   */
  async transact<const Steps extends readonly Step[]>(steps: Steps, options?: WriteOptions): Promise<Results<Steps>> {
    if (!Array.isArray(steps) || !steps.every((step) => step instanceof Step))
      throw invalid("a transaction takes an array of steps from `tx`");
    // The caller may reuse its array during the call.
    const copy: readonly Step[] = [...steps];
    for (const { key, record, value } of copy.flatMap(({ json }) => ("put_record" in json ? [json.put_record] : [])))
      await this.#keyFields.check(key, record, value, options);
    return transact(this.#transport, copy as Steps, options);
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
