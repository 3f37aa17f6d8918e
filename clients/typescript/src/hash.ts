import { type Pages, pages } from "./pages.js";
import { pathName } from "./request.js";
import { runStep } from "./transaction.js";
import type { Transport } from "./transport.js";
import { tx } from "./tx.js";
import type { Numeric, PageOptions, ReadOptions, WriteOptions } from "./types.js";

/** A hash of the Redis port. The first write creates it. */
export class Hash {
  readonly name: string;
  readonly #transport: Transport;

  constructor(transport: Transport, name: string) {
    this.name = name;
    this.#transport = transport;
  }

  /** Returns a field's value, if the field exists. */
  get(field: string, options?: ReadOptions): Promise<string | undefined> {
    return this.#transport.findText("get_hash_field", { path: [this.name, field] }, options);
  }

  /** Sets a field, and returns whether it is new. */
  async put(field: string, value: string, options?: WriteOptions): Promise<boolean> {
    return (await this.#transport.call("put_hash_field", { path: [this.name, field], content: value }, options)).added;
  }

  /** Sets fields atomically, and returns how many are new. */
  async putAll(fields: Record<string, string>, options?: WriteOptions): Promise<number> {
    // Refuses the fields that `get` couldn't read.
    for (const field of Object.keys(fields)) pathName("field", field);
    return (await this.#transport.call("put_hash_fields", { path: [this.name], json: fields }, options)).added;
  }

  /** Adds to a field's 64-bit integer, which starts at 0, and returns the new value. */
  async add(field: string, amount: number | bigint = 1, options?: WriteOptions): Promise<Numeric> {
    return runStep(this.#transport, tx.hash(this.name).add(field, amount), options);
  }

  /** Removes a field, and returns whether it existed. */
  remove(field: string, options?: WriteOptions): Promise<boolean> {
    return this.#transport.remove("delete_hash_field", { path: [this.name, field] }, options);
  }

  /** Lists the fields and their values, unordered. A value that is not UTF-8 is null. */
  entries(options: PageOptions = {}): Pages<[field: string, value: string | null]> {
    return pages(async (from?: number) => {
      const query = { from, limit: options.pageSize };
      const { fields, next } = await this.#transport.call("list_hash_fields", { path: [this.name], query }, options);
      return [fields.map(({ field, value }): [string, string | null] => [field, value]), next];
    });
  }
}
