// The options that many calls share, and names for the generated types.

import type { components } from "./generated.js";

/** The request and response bodies of the HTTP API, by their names in the OpenAPI document. */
export type Schemas = components["schemas"];

/** Makes all fields optional, and lets them be undefined. */
export type Optional<T> = { [K in keyof T]?: T[K] | undefined };

/** `T` with more specific types for some of its fields. */
export type With<T, Fields> = Omit<T, keyof Fields> & Fields;

/**
 * Narrows the types of replies in a whole program. Nothing changes at run time, so no integer is ever rounded.
 *
 * ```ts
 * declare module "kvs-client" {
 *   interface ReplyTypes {
 *     integer: number; // no counter or score exceeds 2^53
 *     text: string; // entries' data and feeds' names are UTF-8
 *   }
 * }
 * ```
 */
// biome-ignore lint/suspicious/noEmptyInterface: a program adds the fields
export interface ReplyTypes {}

/** A counter or a column of a score in a reply. An integer beyond 2^53 is a bigint. `ReplyTypes` can narrow this. */
export type Numeric = ReplyTypes extends { integer: number } ? number : number | bigint;

/** An entry's data or a feed's name in a reply. It is an array of bytes if it isn't UTF-8. `ReplyTypes` can narrow this. */
export type TextOrBytes = ReplyTypes extends { text: string } ? string : string | number[];

/** How to reach a cluster. */
export interface KvsOptions {
  /** The HTTP addresses of the nodes, as URLs or `host:port`. Calls without a known owner use a random one, until it fails. */
  nodes: readonly string[];
  /** Whether a busy client sends each call to the node that owns its key, if that is in `nodes`. The default is true. */
  routing?: boolean | undefined;
  user?: string | undefined;
  password?: string | undefined;
  /** A read token, or a function that fetches one. The function is called again when the token expires. */
  token?: string | (() => string | Promise<string>) | undefined;
  /** The database, 0 to 15. */
  db?: number | undefined;
  /**
   * The limit for a call with all its retries. The default is 30 s, plus 4 s per MiB sent, plus a minute if the
   * call must wait for an earlier attempt to release its idempotency key.
   */
  timeoutMs?: number | undefined;
  /** How long a node may be silent before the next is tried: 5 s by default, plus 4 s per MiB sent. Doubles after each round of timeouts. */
  attemptTimeoutMs?: number | undefined;
}

export interface CallOptions {
  /** Cancels the call. A write may still be applied. */
  signal?: AbortSignal | undefined;
  /** Overrides the client's `timeoutMs`. An iterator applies it to each page. */
  timeoutMs?: number | undefined;
}

export interface ReadOptions extends CallOptions {
  /** Accepts a cached response of this age, which may miss your own write. */
  maxAgeMs?: number | undefined;
}

export interface PageOptions extends ReadOptions {
  /** The number of items per request; 100 by default. */
  pageSize?: number | undefined;
}

export interface WriteOptions extends CallOptions {
  /** Any text of up to 255 bytes, once escaped; random by default. Set it if your own code may repeat the call. */
  idempotencyKey?: string | undefined;
}
