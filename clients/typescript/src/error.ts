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

/** The error of every call. */
export class KvsError extends Error {
  override readonly name = "KvsError";
  readonly code: ErrorCode;
  /** Covers all attempts of the call: it is `unknown` if any of them may have been applied. */
  readonly outcome: Outcome;
  /** Whether the same call may succeed later. */
  readonly retryable: boolean;
  /** The HTTP status, if a node responded. */
  readonly status: number | undefined;
  /** The key of a write. Repeat the call with this key, and it still counts once. */
  readonly idempotencyKey: string | undefined;

  constructor(
    code: ErrorCode,
    message: string,
    details: Partial<Pick<KvsError, "outcome" | "retryable" | "status" | "idempotencyKey" | "cause">> = {},
  ) {
    super(message, details);
    this.code = code;
    this.outcome = details.outcome ?? "not_applied";
    this.retryable = details.retryable ?? code === "unavailable";
    this.status = details.status;
    this.idempotencyKey = details.idempotencyKey;
  }
}

/** Returns the error for an argument that the client refuses. */
export function invalid(problem: string): KvsError {
  return new KvsError("invalid", `${problem}; nothing was sent`);
}

/** Returns the message of anything that was thrown. */
export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
