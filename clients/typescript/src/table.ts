import { parseJson, stringifyJson } from "./encoding.js";
import { KvsError } from "./error.js";
import type { KeyFields } from "./keys.js";
import { type Pages, pages } from "./pages.js";
import type { Condition, Versioned } from "./step.js";
import { runStep, STEPS_MAX, transact } from "./transaction.js";
import type { Transport } from "./transport.js";
import { tx } from "./tx.js";
import type { CallOptions, PageOptions, ReadOptions, Schemas, WriteOptions } from "./types.js";
import { retryConflicts, type UpdateOptions } from "./update.js";

type Scalar = string | number | bigint | boolean;
/** A key or an indexed value. `7` and `"7"` differ, except in a declared key column. A composite key is an array. */
export type TableKey = Scalar | readonly Scalar[];

export interface FindOptions extends PageOptions {
  /** The fields of an index. Without them, records are in key order. */
  by?: readonly string[] | undefined;
  /** The values of the index's first fields. */
  equal?: readonly TableKey[] | undefined;
  /** The inclusive lower bound of the next field. */
  from?: TableKey | undefined;
  /** The inclusive upper bound of that field. */
  to?: TableKey | undefined;
  descending?: boolean | undefined;
}

export interface RecordOptions<T> extends WriteOptions {
  /** What the stored record must meet, such as `{ exists: false }`. Otherwise the call throws `ConditionFailedError`. */
  condition?: Condition<T> | undefined;
}

/** The warnings that were logged: at most one per indexed field. */
const logged = new Set<string>();

/** JSON records with secondary indexes. `T` is not checked at run time. */
export class Table<T extends object = Record<string, unknown>> {
  readonly name: string;
  readonly #transport: Transport;
  readonly #keyFields: KeyFields;

  constructor(transport: Transport, name: string, keyFields: KeyFields) {
    this.name = name;
    this.#transport = transport;
    this.#keyFields = keyFields;
  }

  /** Creates the table, or adds the missing indexes. */
  async create(declaration: Schemas["TableDeclaration"] = {}, options?: WriteOptions): Promise<void> {
    await this.#transport.call("create_table", { path: [this.name], json: declaration }, options);
    this.#keyFields.forget(this.name);
  }

  /** Returns the indexes, the column types and the record counts. */
  info(options?: ReadOptions): Promise<Schemas["TableInfo"]> {
    return this.#transport.call("get_table", { path: [this.name] }, options);
  }

  /** Writes a record, and returns whether its key is new. Refuses a record whose key fields contradict `key`. */
  async put(key: TableKey, record: T, options?: RecordOptions<T>): Promise<boolean> {
    // The caller may change the record during the check.
    const args = { path: this.#path(key), json: parseJson(stringifyJson(record)) as object };
    await this.#keyFields.check(this.name, key, args.json, options);
    if (options?.condition) {
      const table = tx.table<object>(this.name);
      return (
        await transact(this.#transport, [table.check(key, options.condition), table.put(key, args.json)], options)
      )[1];
    }
    const { added, warning } = await this.#transport.call("put_table_record", args, options);
    if (warning && !logged.has(warning)) {
      logged.add(warning);
      console.warn(`kvs: table ${this.name}: ${warning}`);
    }
    return added;
  }

  /** Returns a record, if it exists. */
  async get(key: TableKey, options?: ReadOptions): Promise<T | undefined> {
    return (await this.#transport.find("get_table_record", { path: this.#path(key) }, options)) as T | undefined;
  }

  /** Returns a record, and its version for a conditional write. */
  async getVersioned(key: TableKey, options?: CallOptions): Promise<Versioned<T | undefined>> {
    return runStep(this.#transport, tx.table<T>(this.name).get(key).versioned(), options);
  }

  /**
   * Returns the records in the order of `keys`. Up to 256 records and 8 MiB are one snapshot. With a read token, each
   * record takes a request.
   */
  async getMany(keys: readonly TableKey[], options?: CallOptions): Promise<(T | undefined)[]> {
    const records: (T | undefined)[] = [];
    let size = this.#transport.credentials.isToken ? 1 : STEPS_MAX;
    while (records.length < keys.length) {
      const batch = keys.slice(records.length, records.length + size);
      try {
        records.push(...(await this.#getBatch(batch, options)));
      } catch (error) {
        if (!(error instanceof KvsError && error.serverCode === "too_large" && batch.length > 1)) throw error;
        size = error.step || batch.length >> 1;
      }
    }
    return records;
  }

  /**
   * Replaces a record with the result of `change`, and returns that. Throw in `change` to cancel. After a concurrent write,
   * `change` runs again, but only one of its results is applied. The last attempt throws `ConditionFailedError`.
   */
  async update(
    key: TableKey,
    change: (record: T | undefined) => T | Promise<T>,
    options: UpdateOptions = {},
  ): Promise<T> {
    const prepare = async (): Promise<Versioned<T>> => {
      const { value, version } = await this.getVersioned(key, options);
      return { value: await change(value), version };
    };
    const write = ({ value, version }: Versioned<T>): Promise<boolean> =>
      this.put(key, value, { ...options, condition: { version } });
    return (await retryConflicts(prepare, write, options)).value;
  }

  /** Deletes a record, and returns whether it existed. */
  async delete(key: TableKey, options?: WriteOptions): Promise<boolean> {
    return this.#transport.remove("delete_table_record", { path: this.#path(key) }, options);
  }

  /** Lists the matching records. */
  find(options: FindOptions = {}): Pages<{ key: TableKey; record: T }> {
    return pages(async (after?: string) => {
      const { by, equal, descending, pageSize: limit } = options;
      const [from, to] = [options.from, options.to].map((it) => (it === undefined ? it : stringifyJson(it)));
      const query = {
        by: by?.join() || undefined,
        equal: equal?.map(stringifyJson),
        from,
        to,
        descending,
        after,
        limit,
      };
      const page = await this.#transport.call("find_table_records", { path: [this.name], query }, options);
      return [page.records as { key: TableKey; record: T }[], page.next];
    });
  }

  async #getBatch(keys: TableKey[], options?: CallOptions): Promise<(T | undefined)[]> {
    // Unlike a transaction, `get` accepts a token and a record of any size.
    if (keys.length === 1) return [await this.get(keys[0] as TableKey, options)];
    const reads = keys.map((key) => tx.table<T>(this.name).get(key));
    return transact(this.#transport, reads, options);
  }

  #path(key: TableKey): string[] {
    return [this.name, stringifyJson(key)];
  }
}
