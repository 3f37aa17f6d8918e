import { KvsError } from "./error.js";
import { runStep } from "./transaction.js";
import type { Transport } from "./transport.js";
import { tx } from "./tx.js";
import type { Numeric, Optional, ReadOptions, WriteOptions } from "./types.js";
import { decodeCounter } from "./values.js";

/** A string key of the Redis port. */
export class StringKey {
  readonly name: string;
  readonly #transport: Transport;

  constructor(transport: Transport, name: string) {
    this.name = name;
    this.#transport = transport;
  }

  /** Returns the value, if the key exists. */
  get(options?: ReadOptions): Promise<string | undefined> {
    return this.#transport.findText("get_register", { path: [this.name] }, options);
  }

  /** Replaces the value and the TTL. With `ifAbsent`, it keeps an existing key, and returns false. */
  async set(
    value: string,
    options: WriteOptions & Optional<{ ttlMs: number; ifAbsent: boolean }> = {},
  ): Promise<boolean> {
    const query = { for: options.ttlMs === undefined ? undefined : `${options.ttlMs}ms` };
    const headers = { "if-none-match": options.ifAbsent ? "*" : undefined };
    try {
      await this.#transport.call("put_register", { path: [this.name], query, headers, content: value }, options);
      return true;
    } catch (error) {
      if (error instanceof KvsError && error.code === "precondition_failed") return false;
      throw error;
    }
  }
}

/** A string key that holds a 64-bit integer. Values beyond 2^53 are bigints. */
export class Counter {
  readonly name: string;
  readonly #transport: Transport;

  constructor(transport: Transport, name: string) {
    this.name = name;
    this.#transport = transport;
  }

  /** Returns the value, which is 0 for a missing key. */
  async get(options?: ReadOptions): Promise<Numeric> {
    return decodeCounter(this.name, await this.#transport.findText("get_register", { path: [this.name] }, options));
  }

  /** Adds an amount, which may be negative, and returns the new value. */
  async add(amount: number | bigint = 1, options?: WriteOptions): Promise<Numeric> {
    return runStep(this.#transport, tx.counter(this.name).add(amount), options);
  }
}
