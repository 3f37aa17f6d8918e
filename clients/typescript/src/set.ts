import { type Pages, pages } from "./pages.js";
import { runStep } from "./transaction.js";
import type { Transport } from "./transport.js";
import { tx } from "./tx.js";
import type { CallOptions, PageOptions, WriteOptions } from "./types.js";

/** A set of the Redis port. The first write creates it. */
export class SetKey {
  readonly name: string;
  readonly #transport: Transport;

  constructor(transport: Transport, name: string) {
    this.name = name;
    this.#transport = transport;
  }

  /** Adds a member, and returns whether it is new. */
  async add(member: string, options?: WriteOptions): Promise<boolean> {
    return runStep(this.#transport, tx.set(this.name).add(member), options);
  }

  /** Removes a member, and returns whether it existed. */
  async remove(member: string, options?: WriteOptions): Promise<boolean> {
    return runStep(this.#transport, tx.set(this.name).remove(member), options);
  }

  /** Returns whether the set has a member. With a read token, use `members`. */
  async has(member: string, options?: CallOptions): Promise<boolean> {
    return runStep(this.#transport, tx.set(this.name).has(member), options);
  }

  /** Lists the members, unordered. A member that is not UTF-8 is null. */
  members(options: PageOptions = {}): Pages<string | null> {
    return pages(async (from?: number) => {
      const query = { from, limit: options.pageSize };
      const { members, next } = await this.#transport.call("list_set_members", { path: [this.name], query }, options);
      return [members, next];
    });
  }
}
