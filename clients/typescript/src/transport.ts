// Chooses the node for each attempt, and retries.

import { Attempt, Redirect, Refusal } from "./attempt.js";
import { Credentials } from "./credentials.js";
import { classOf, invalid, KvsError } from "./error.js";
import { routes } from "./generated.js";
import { type Clock, WriteKey } from "./idempotency.js";
import {
  type Arguments,
  buildRequest,
  keyHeader,
  type OperationId,
  type Options,
  type Reply,
  type Request,
} from "./request.js";
import { Routing } from "./routing.js";
import type { KvsOptions } from "./types.js";

const TIMEOUT_MS = 30_000;
const ATTEMPT_TIMEOUT_MS = 5_000;
/** A node lets a retry take over the idempotency key of a failed node after this time. */
const CLAIM_MS = 60_000;
const UPLOAD_MS_PER_BYTE = 4_000 / 2 ** 20;
const PAUSE_MS_MAX = 2_000;
const HINT_TIMEOUT_MS = 2_000;

export class Transport {
  readonly credentials: Credentials;
  readonly #options: KvsOptions;
  readonly #nodes: string[];
  readonly #routing: Routing | undefined;
  readonly #clock: Clock = { offsetMs: 0 };
  #current: number;

  constructor(options: KvsOptions) {
    if (!Array.isArray(options?.nodes) || options.nodes.length === 0)
      throw invalid("`nodes` must list at least one address");
    checkTimeout(options.timeoutMs);
    checkTimeout(options.attemptTimeoutMs);
    this.credentials = new Credentials(options);
    this.#options = { ...options };
    this.#nodes = options.nodes.map(baseUrl);
    this.#current = Math.floor(Math.random() * this.#nodes.length);
    if ((options.routing ?? true) && this.#nodes.length > 1 && !this.credentials.isToken)
      this.#routing = new Routing(this.#nodes, (node) => this.#fetchHint(node));
  }

  /** How long a call may take by default. */
  get timeoutMs(): number {
    return this.#options.timeoutMs ?? TIMEOUT_MS;
  }

  /** Returns the idempotency key of a call. */
  writeKey({ writeKey, idempotencyKey }: Options): WriteKey {
    return writeKey ?? new WriteKey(this.#clock, idempotencyKey);
  }

  /** Runs an operation, and returns its JSON response. */
  call<Id extends OperationId>(id: Id, args: Arguments<Id>, options: Options = {}): Promise<Reply<Id>> {
    return this.send(id, args, options, async (attempt, response) => (await attempt.json(response)) as Reply<Id>);
  }

  /** Like `call`, but returns undefined if the item doesn't exist. */
  find<Id extends OperationId>(id: Id, args: Arguments<Id>, options?: Options): Promise<Reply<Id> | undefined> {
    return this.call(id, args, options).catch(ignoreAbsent);
  }

  /** Like `find`, for a response that is text. */
  findText<Id extends OperationId>(id: Id, args: Arguments<Id>, options: Options = {}): Promise<string | undefined> {
    return this.send(id, args, options, (attempt, response) => attempt.text(response)).catch(ignoreAbsent);
  }

  /** Runs a delete, and returns whether the item existed. */
  async remove<Id extends OperationId>(id: Id, args: Arguments<Id>, options?: Options): Promise<boolean> {
    return (await this.find(id, args, options)) !== undefined;
  }

  /** Tries the nodes in turn until `read` accepts a response. `read` or the caller must consume the body. */
  async send<Id extends OperationId, T>(
    id: Id,
    args: Arguments<Id>,
    options: Options,
    read: (attempt: Attempt, response: Response) => Promise<T>,
  ): Promise<T> {
    // A browser would report the node's refusal as a network failure.
    if (this.credentials.isToken && !routes[id].takesToken)
      throw new KvsError("forbidden", `a read token doesn't allow ${id}; call it from your backend`);
    const { signal, timeoutMs = this.#options.timeoutMs } = options;
    checkTimeout(timeoutMs);
    const request = buildRequest(id, args, options, this.#options.db);
    const key = routes[id].isWrite && !args.isRead ? this.writeKey(options) : undefined;
    const uploadMs = (request.body?.size ?? 0) * UPLOAD_MS_PER_BYTE;
    const attemptMs = (this.#options.attemptTimeoutMs ?? ATTEMPT_TIMEOUT_MS) + uploadMs;
    const start = performance.now();
    let claimMs = 0;
    const redirecting = new Set<string>();
    let timeouts = 0;
    let mayHaveChanged = false;
    let hasRenewed = false;
    const leftMs = (): number =>
      Math.max(0, start + (timeoutMs ?? TIMEOUT_MS + uploadMs + claimMs) - performance.now());
    const rounds = (attempts: number): number => Math.floor(attempts / this.#nodes.length);
    let owner = request.key ? this.#routing?.owner(request.key, this.#options.db, this.#node) : undefined;

    for (let failures = 1; !signal?.aborted; failures++) {
      if (key) request.headers.set("idempotency-key", keyHeader(key.text));
      const node = owner ?? this.#node;
      owner = undefined;
      const attempt = new Attempt(node, () => Math.min(attemptMs * 2 ** rounds(timeouts), leftMs()), signal);
      let isAccepted = false;
      try {
        const response = await this.#fetch(attempt, request);
        isAccepted = true;
        if (key) key.isReplaceable = false;
        return await read(attempt, response);
      } catch (error) {
        attempt.close();
        if (!(error instanceof KvsError)) throw error;
        if (error instanceof Refusal && error.nowMs !== undefined && key?.correct(error.nowMs)) continue;
        mayHaveChanged ||= error.outcome === "unknown" || isAccepted;
        if (key && mayHaveChanged) key.isReplaceable = false;
        if (error instanceof Refusal && error.isFinal) mayHaveChanged = false;
        if (signal?.aborted) break;
        if (error.status === 401 && !hasRenewed && this.credentials.renew()) {
          hasRenewed = true;
          continue;
        }
        if (error instanceof Redirect) redirecting.add(node);
        if (!error.retryable || this.#nodes.every((it) => redirecting.has(it)))
          throw finalError(error, request, key, mayHaveChanged);
        if (error.status === 409) claimMs = CLAIM_MS;
        if (attempt.hasTimedOut) timeouts++;
        this.avoid(node);
        const pauseMs = failures % this.#nodes.length === 0 ? backoffMs(rounds(failures)) : 0;
        // A last attempt without time would only turn a known outcome into an unknown one.
        if (leftMs() < pauseMs + 50) throw finalError(error, request, key, mayHaveChanged);
        options.onRetry?.(error);
        await pause(pauseMs, signal);
      }
    }
    throw finalError(
      new KvsError("aborted", "the call was aborted", { cause: signal?.reason }),
      request,
      key,
      mayHaveChanged,
    );
  }

  /** Stops routing to `node`. If that is the current node, moves to the next one. */
  avoid(node: string): void {
    this.#routing?.forget(node);
    if (this.#node === node) this.#current = (this.#current + 1) % this.#nodes.length;
  }

  /** The node for calls without a known owner. */
  get #node(): string {
    return this.#nodes[this.#current] as string;
  }

  async #fetchHint(node: string): Promise<Reply<"get_owned_buckets">> {
    const attempt = new Attempt(node, () => HINT_TIMEOUT_MS, undefined);
    const response = await this.#fetch(attempt, buildRequest("get_owned_buckets", {}, {}));
    return (await attempt.json(response)) as Reply<"get_owned_buckets">;
  }

  async #fetch(attempt: Attempt, request: Request): Promise<Response> {
    await attempt.wait(this.credentials.sign(request)).catch((error: unknown) => {
      this.credentials.renew();
      throw error;
    });
    const { method, path, query, headers, body } = request;
    // Without `max_age`, a browser must not guess that a file is still fresh.
    const cache = query.has("max_age") ? "default" : "no-store";
    const response = await attempt.fetch(String(query) ? `${path}?${query}` : path, { method, headers, body, cache });
    if (!response.ok) throw await attempt.refusal(response);
    return response;
  }
}

function ignoreAbsent(error: unknown): undefined {
  if (error instanceof KvsError && error.cause instanceof Refusal && error.cause.isAbsent) return undefined;
  throw error;
}

/** How a node states the outcome of one attempt. */
const UNCHANGED = /[;:,.] nothing (?:changed|was changed|was done)(?=$|[;:.])/gi;

/** Returns the error of a whole call, whose last attempt failed with `cause`. */
function finalError(cause: KvsError, { query }: Request, key: WriteKey | undefined, mayHaveChanged: boolean): KvsError {
  const idempotencyKey = key?.text;
  const { code, retryable, status } = cause;
  const outcome = mayHaveChanged && idempotencyKey !== undefined ? "unknown" : "not_applied";
  let message = retryable || outcome === "unknown" ? cause.message.replace(UNCHANGED, "") : cause.message;
  if (outcome === "unknown") message += "; the write may have been applied";
  if (retryable)
    message +=
      outcome === "unknown"
        ? ", so repeat it with this error's idempotencyKey"
        : "; the call changed nothing, and can be repeated";
  if (retryable && status === undefined && "document" in globalThis && !query.has("token"))
    message += " (a page of another origin needs a read token)";
  return new (classOf(cause.serverCode))(code, message, { ...cause, outcome, idempotencyKey, cause });
}

function baseUrl(node: string, index: number): string {
  try {
    const url = new URL(node.includes("://") ? node : `http://${node.trim()}`);
    if (/^https?:$/.test(url.protocol) && url.href === url.origin + url.pathname && !node.startsWith("/"))
      return url.href.replace(/(\/v1)?\/*$/, "");
  } catch {
    // Reported below, without the address, which may contain a password.
  }
  throw invalid(`nodes[${index}] must be an address such as http://127.0.0.1:8343, without credentials or a query`);
}

function checkTimeout(ms: number | undefined): void {
  if (ms !== undefined && !(typeof ms === "number" && ms > 0))
    throw invalid(`a timeout must be a positive number, not ${ms}`);
}

/** Returns an exponential delay with jitter. */
export function backoffMs(failures: number): number {
  return Math.min(25 * 2 ** failures, PAUSE_MS_MAX) * (0.5 + Math.random() / 2);
}

/** Waits for `ms`, or until `signal` aborts. */
export function pause(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const finish = (): void => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", finish);
      resolve();
    };
    const timer = setTimeout(finish, signal?.aborted ? 0 : ms);
    signal?.addEventListener("abort", finish);
  });
}
