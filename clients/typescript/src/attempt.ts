// One exchange with one node: its timeouts, and the meaning of its failures.

import { parseJson } from "./encoding.js";
import { codeOf, KvsError, messageOf } from "./error.js";
import type { Schemas } from "./types.js";

/** The limit for a JSON response or an event, in characters. */
export const TEXT_LENGTH_MAX = 256 << 20;
/** The largest request body that `fetch` may copy. */
const COPIED_BYTES_MAX = 1 << 20;
/** `setTimeout` fires at once for a longer delay. */
const DELAY_MS_MAX = 2 ** 31 - 1;
/** Node's codes for failures that precede the request. Browsers don't report the reason. */
const NOT_SENT = /^(ECONNREFUSED|ENOTFOUND|EAI_AGAIN|UND_ERR_CONNECT_TIMEOUT)$|CERT|^UNABLE_TO_VERIFY/;

export class Attempt {
  readonly node: string;
  hasTimedOut = false;
  readonly #controller = new AbortController();
  readonly #signal: AbortSignal | undefined;
  readonly #timeoutMs: () => number;

  constructor(node: string, timeoutMs: () => number, signal: AbortSignal | undefined) {
    this.node = node;
    this.#timeoutMs = timeoutMs;
    this.#signal = signal;
    signal?.addEventListener("abort", this.close);
  }

  /** Releases the connection, and fails the step that is waiting. */
  readonly close = (): void => {
    this.#signal?.removeEventListener("abort", this.close);
    this.#controller.abort();
  };

  /** Waits for one step, until it times out or the attempt is closed. */
  async wait<T>(step: Promise<T>, timeoutMs: number = this.#timeoutMs()): Promise<T> {
    const { signal } = this.#controller;
    let onAbort = (): void => {};
    const timer = setTimeout(
      () => {
        this.hasTimedOut = true;
        this.close();
      },
      Math.min(timeoutMs, DELAY_MS_MAX),
    );
    try {
      return await new Promise<T>((resolve, reject) => {
        onAbort = () => reject(new Error(this.hasTimedOut ? "timed out" : "aborted"));
        signal.addEventListener("abort", onAbort);
        if (signal.aborted) onAbort();
        step.then(resolve, reject);
      });
    } catch (error) {
      throw error instanceof KvsError ? error : this.#networkError(error);
    } finally {
      clearTimeout(timer);
      signal.removeEventListener("abort", onAbort);
    }
  }

  fetch(target: string, init: RequestInit & { body: Blob | null }): Promise<Response> {
    // A browser reports a redirect only with "manual", but then Node keeps a copy of the whole body in memory.
    const redirect = (init.body?.size ?? 0) > COPIED_BYTES_MAX ? "error" : "manual";
    return this.wait(fetch(this.node + target, { ...init, redirect, signal: this.#controller.signal }));
  }

  /** Reads a body, and then closes the attempt. The time that the consumer takes doesn't count as silence. */
  async *chunks(response: Response, silenceMs?: number): AsyncGenerator<Uint8Array<ArrayBuffer>, void> {
    try {
      const reader = response.body?.getReader();
      while (reader) {
        const { done, value } = await this.wait(reader.read(), silenceMs);
        if (done) return;
        yield value;
      }
    } finally {
      this.close();
    }
  }

  /** Reads a JSON body. Status 204 gives null. */
  async json(response: Response): Promise<unknown> {
    const text = await this.text(response);
    return response.status === 204 ? null : parseJson(text);
  }

  /** Reads a body as text. Bytes that are not UTF-8 become U+FFFD. */
  async text(response: Response): Promise<string> {
    const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
    let text = "";
    for await (const chunk of this.chunks(response)) {
      text += decoder.decode(chunk, { stream: true });
      if (text.length > TEXT_LENGTH_MAX) throw new KvsError("too_large", "the response exceeds 256 MiB");
    }
    return text + decoder.decode();
  }

  /** Reads an error response, which may come from a proxy. */
  async refusal(response: Response): Promise<KvsError> {
    if (response.status < 400) return new Redirect(this.node, response.status);
    const body = await this.json(response).catch((error: KvsError) => {
      if (error.retryable) throw error;
    });
    return new Refusal(this.node, response.status, body ?? {});
  }

  #networkError(cause: unknown): KvsError {
    const reason = ((cause as Error | undefined)?.cause ?? cause) as { code?: string; syscall?: string } | undefined;
    if (messageOf(reason) === "unexpected redirect") return new Redirect(this.node, 0);
    const isUnsent = reason?.syscall === "connect" || NOT_SENT.test(reason?.code ?? "");
    return new KvsError("unavailable", `no response from ${this.node}: ${messageOf(reason) || reason?.code}`, {
      outcome: isUnsent ? "not_applied" : "unknown",
      cause,
    });
  }
}

/** A proxy's redirect, which no node has seen. The status is 0 if `fetch` hides it. */
export class Redirect extends KvsError {
  constructor(node: string, status: number) {
    super("unavailable", `${node} responded with a redirect; put the final address in \`nodes\``, { status });
  }
}

/** An error response. */
export class Refusal extends KvsError {
  /** Whether only the requested item is missing. A missing board, period or table is a store error, which has `changed`. */
  readonly isAbsent: boolean;
  /** Whether no attempt of a transaction can be applied, because a node gives all of them the same refusal. */
  readonly isFinal: boolean;
  readonly found: unknown;
  /** The cluster's time, if a node has refused an idempotency key because of its date. */
  readonly nowMs: number | undefined;

  constructor(node: string, status: number, body: Partial<Schemas["ErrorResponse"]>) {
    const { error, changed, retry, step, boards = [] } = body;
    const code = codeOf(status);
    const isFromNode = typeof error === "string" && status !== 502 && status !== 504;
    const isUnknown = changed ? changed === "unknown" : status === 500 || (status > 500 && !isFromNode);
    super(code, isFromNode ? error : `${node} responded with status ${status}`, {
      status,
      step,
      boards,
      serverCode: isFromNode ? body.code : undefined,
      outcome: isUnknown ? "unknown" : "not_applied",
      // Status 500 may be one node's failed disk, and the idempotency key makes a retry safe.
      retryable: retry === true || status === 500 || code === "unavailable",
    });
    this.found = body.found;
    this.nowMs = body.now_ms;
    // A node checks the rights before it looks for an earlier attempt.
    this.isFinal = step !== undefined && status < 500 && status !== 403 && !this.retryable;
    this.isAbsent = status === 404 && isFromNode && !changed && !error.startsWith("no such route");
  }
}
