import type { Schemas } from "./types.js";

/** Whether a failed call may have changed anything. A read is always `not_applied`. */
export type Outcome = "not_applied" | "unknown";

const CODES = {
  401: "unauthorized",
  403: "forbidden",
  404: "not_found",
  408: "unavailable",
  409: "conflict",
  412: "precondition_failed",
  413: "too_large",
  422: "key_reused",
  429: "unavailable",
  501: "unsupported",
  502: "unavailable",
  503: "unavailable",
  504: "unavailable",
} as const;

/** Why a call failed. `decode` means that a response or a stored value is not the expected JSON. */
export type ErrorCode = (typeof CODES)[keyof typeof CODES] | "invalid" | "server" | "aborted" | "decode";

/** Returns the code of an HTTP error status. */
export function codeOf(status: number): ErrorCode {
  return CODES[status as keyof typeof CODES] ?? (status < 500 ? "invalid" : "server");
}

type Details = Partial<Omit<KvsError, "code" | "name" | "message" | "stack">> & { found?: unknown };

/** The error of every call. */
export class KvsError extends Error {
  override readonly name = "KvsError";
  readonly code: ErrorCode;
  /** The stable code in a node's response, which is more specific. Later releases may add codes. */
  readonly serverCode: Schemas["ErrorCode"] | undefined;
  /** The index of the transaction's step that a node has refused, from 0. */
  readonly step: number | undefined;
  /** What a call on many boards did on each board that has reported, in the order of the names. */
  readonly boards: readonly Schemas["BoardOutcome"][];
  /** Covers all attempts of the call: it is `unknown` if any of them may have been applied. */
  readonly outcome: Outcome;
  /** Whether the same call may succeed later. */
  readonly retryable: boolean;
  /** The HTTP status, if a node responded. */
  readonly status: number | undefined;
  /** The key of a write. Repeat the call with this key, and it still counts once. */
  readonly idempotencyKey: string | undefined;

  constructor(code: ErrorCode, message: string, details: Details = {}) {
    super(message, details);
    this.code = code;
    this.serverCode = details.serverCode;
    this.step = details.step;
    this.boards = details.boards ?? [];
    this.outcome = details.outcome ?? "not_applied";
    this.retryable = details.retryable ?? code === "unavailable";
    this.status = details.status;
    this.idempotencyKey = details.idempotencyKey;
  }
}

/** A `check` or the condition of a `put` is false, so nothing has changed. */
export class ConditionFailedError extends KvsError {
  declare readonly step: number;
  /** The stored value; a counter's is a string. It is null if absent, and undefined if too large to send. */
  readonly found: unknown;

  constructor(code: ErrorCode, message: string, details: Details = {}) {
    super(code, message, details);
    this.found = details.found;
  }
}

/** Another record has this value in a unique index. */
export class NotUniqueError extends KvsError {}

/** Returns the class for a node's code. */
export function classOf(serverCode: KvsError["serverCode"]): typeof KvsError {
  if (serverCode === "condition_failed") return ConditionFailedError;
  return serverCode === "not_unique" ? NotUniqueError : KvsError;
}

/** Returns the error for an argument that the client refuses. */
export function invalid(problem: string): KvsError {
  return new KvsError("invalid", `${problem}; nothing was sent`);
}

/** Returns the message of anything that was thrown. */
export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
