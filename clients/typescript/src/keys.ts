// Checks a record's key fields against its key, which a node doesn't do.

import { stringifyJson } from "./encoding.js";
import { invalid, type KvsError } from "./error.js";
import type { Transport } from "./transport.js";
import type { CallOptions, Schemas } from "./types.js";

/** The cache starts again once it has this many tables. */
const TABLES_MAX = 1_000;
/** Integers and dates, as a node stores them. It converts other spellings in a column with a type. */
const CANONICAL = [/^(0|-?[1-9]\d*)$/, /^\d{4}-\d\d-\d\d$/];

type Declaration = Pick<Schemas["TableInfo"], "key" | "columns">;

/** The key fields of the tables that a client writes. */
export class KeyFields {
  readonly #transport: Transport;
  readonly #tables = new Map<string, Declaration>();

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  forget(table: string): void {
    this.#tables.delete(table);
  }

  /** Refuses a contradiction, but only by the current declaration, because the table may have been created again. */
  async check(table: string, key: unknown, record: unknown, options?: CallOptions): Promise<void> {
    const cached = this.#tables.get(table);
    if (cached && contradiction(cached, key, record) === undefined) return;
    const current = await this.#transport.call("get_table", { path: [table] }, options).catch((error: KvsError) => {
      // A user may have only the right to write.
      if (error.code === "forbidden") return { key: [] };
      throw error;
    });
    if (this.#tables.size >= TABLES_MAX) this.#tables.clear();
    this.#tables.set(table, current);
    const field = contradiction(current, key, record);
    if (field !== undefined)
      throw invalid(`the record's key field "${field}" contradicts its key ${stringifyJson(key)}`);
  }
}

/** Returns the first key field that the record has with another value. */
function contradiction({ key: fields, columns }: Declaration, key: unknown, record: unknown): string | undefined {
  const parts = fields.length > 1 && Array.isArray(key) ? key : [key];
  return fields.find((field, at) => {
    const value = child(record, field) ?? field.split(".").reduce(child, record);
    return value !== undefined && (parts.length !== fields.length || differ(parts[at], value, columns?.[field]));
  });
}

function child(parent: unknown, name: string): unknown {
  return Object.hasOwn(parent ?? {}, name) ? (parent as Record<string, unknown>)[name] : undefined;
}

/** Compares as text, because a key often comes from a URL: `"7"` agrees with `7`. */
function differ(a: unknown, b: unknown, type: string | undefined): boolean {
  const texts = [a, b].map((it) => stringifyJson(it).replace(/^"|"$/g, ""));
  const areComparable = !type || type === "string" || CANONICAL.some((form) => texts.every((it) => form.test(it)));
  return areComparable && texts[0] !== texts[1];
}
