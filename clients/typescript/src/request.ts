// Builds a request from the generated route table. All attempts of a call send the same request.

import { stringifyJson } from "./encoding.js";
import { invalid, type KvsError, messageOf } from "./error.js";
import { routes } from "./generated.js";
import type { WriteKey } from "./idempotency.js";
import type { Optional, PageOptions, Schemas, WriteOptions } from "./types.js";

export type OperationId = keyof typeof routes;
export type Query<Id extends OperationId> = Optional<Schemas["Operations"][Id]["query"]>;
export type Reply<Id extends OperationId> = Schemas["Operations"][Id]["response"];
export interface Options extends PageOptions, WriteOptions {
  onRetry?: ((error: KvsError) => void) | undefined;
  /** The key of a call that makes several requests. */
  writeKey?: WriteKey | undefined;
}

/** The content of a file. A Blob can be sent again after a failure, without being in memory. */
export type Content = string | Uint8Array | ArrayBuffer | Blob;

export interface Arguments<Id extends OperationId> {
  path?: (string | number)[];
  query?: Query<Id>;
  json?: Schemas["Operations"][Id]["json"];
  content?: Content;
  headers?: Record<string, string | undefined>;
  /** Marks a request that only reads, although its route can write. */
  isRead?: boolean;
  /** The key whose owner should get the request, if the path doesn't name it. */
  key?: string | undefined;
}

export interface Request {
  method: string;
  path: string;
  query: URLSearchParams;
  headers: Headers;
  body: Blob | null;
  /** The key whose owner should get the request. */
  key: string | undefined;
}

const KEYED_PATH = /^\/v1\/(boards|feeds|hashes|names|registers|sets|tables|timelines)\//;

export function buildRequest<Id extends OperationId>(
  id: Id,
  args: Arguments<Id>,
  options: Options,
  db?: number,
): Request {
  const { method, path: template, isCacheable } = routes[id];
  const names = [...(args.path ?? [])];
  const path = template.replace(/\{(\w+)\}/g, (_, role: string) => encodeURIComponent(pathName(role, names.shift())));

  // A listing would never advance over empty pages.
  if ((options.pageSize ?? 1) < 1) throw invalid(`\`pageSize\` must be at least 1, not ${options.pageSize}`);

  const max_age = isCacheable && options.maxAgeMs ? `${options.maxAgeMs}ms` : undefined;
  const query = searchParams({ ...args.query, db, max_age });

  const headers = new Headers();
  try {
    for (const [name, value] of Object.entries(args.headers ?? {})) if (value !== undefined) headers.set(name, value);
  } catch (error) {
    throw invalid(messageOf(error));
  }
  // Every node has a cache, which takes load off the owner.
  const key = KEYED_PATH.test(template) && !max_age ? String(args.path?.[0]) : args.key;
  return { method, path, query, headers, body: body(args), key };
}

/** Encodes a query. An array repeats its parameter. */
export function searchParams(parameters: object): URLSearchParams {
  const query = new URLSearchParams();
  for (const [name, values] of Object.entries(parameters)) {
    for (const value of [values ?? []].flat()) query.append(name, String(value));
  }
  return query;
}

/** Escapes an idempotency key, because a header can't hold every character. The quotes preserve spaces at its ends. */
export function keyHeader(key: string): string {
  const escaped = key.replace(/%|[^ -~\p{Surrogate}]/gu, encodeURIComponent);
  // Escaping `%` must not make a valid key too long.
  const text = [escaped, key].find((it) => /^[ -~]{1,255}$/.test(it));
  if (text === undefined)
    throw invalid(
      "an idempotency key must be text of 1 to 255 bytes, where a byte outside printable ASCII counts as 3",
    );
  return `"${text}"`;
}

/** `fetch` resolves `.` and `..` even if they are escaped, which would address another route. */
export function fitsPath(name: string): boolean {
  return !["", ".", ".."].includes(name);
}

/** Refuses a name that a path can't hold. */
export function pathName(role: string, name: string | number | undefined): string {
  if (
    !["string", "number", "bigint"].includes(typeof name) ||
    !fitsPath(String(name)) ||
    /\p{Surrogate}/u.test(String(name))
  ) {
    throw invalid(`the ${role} must be valid Unicode text other than "", "." and ".."`);
  }
  return String(name);
}

function body(args: { json?: unknown; content?: Content }): Blob | null {
  if ("json" in args) return new Blob([stringifyJson(args.json)], { type: "application/json" });
  if (!("content" in args)) return null;
  const { content } = args;
  if (content instanceof Blob) return content;
  if (typeof content === "string" || content instanceof ArrayBuffer || ArrayBuffer.isView(content))
    return new Blob([content as BlobPart]);
  throw invalid("the content must be a string, bytes or a Blob, because a stream can't be retried");
}
