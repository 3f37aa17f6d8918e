import { parseJson, stringifyJson } from "./encoding.js";
import type { KeyFields } from "./keys.js";
import { type Pages, pages } from "./pages.js";
import type { Transport } from "./transport.js";
import type { PageOptions, ReadOptions, Schemas, WriteOptions } from "./types.js";

type Scalar = string | number | bigint | boolean;
/** A key or an indexed value. It keeps its type, so `7` and `"7"` differ. A composite key is an array. */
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
  async put(key: TableKey, record: T, options?: WriteOptions): Promise<boolean> {
    // The caller may change the record during the check.
    const args = { path: this.#path(key), json: parseJson(stringifyJson(record)) as object };
    await this.#keyFields.check(this.name, key, args.json, options);
    return (await this.#transport.call("put_table_record", args, options)).added;
  }

  /** Returns a record, if it exists. */
  async get(key: TableKey, options?: ReadOptions): Promise<T | undefined> {
    return (await this.#transport.find("get_table_record", { path: this.#path(key) }, options)) as T | undefined;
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

  #path(key: TableKey): string[] {
    return [this.name, stringifyJson(key)];
  }
}
