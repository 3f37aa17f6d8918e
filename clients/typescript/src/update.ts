// Retries a read and a conditional write.

import { ConditionFailedError, invalid, KvsError, messageOf } from "./error.js";
import { backoffMs, pause } from "./transport.js";
import type { CallOptions } from "./types.js";

const ATTEMPTS = 20;

export interface UpdateOptions extends CallOptions {
  /** How often the function may run; 20 by default. `timeoutMs` applies to each request. */
  attempts?: number | undefined;
  /** Each attempt writes another record, so it needs a key of its own. */
  idempotencyKey?: never;
}

/**
 * Runs `prepare` and `write` until the write's condition holds. A node stores a failed condition under the write's
 * idempotency key, so no delayed copy of that write can be applied in addition to the next one.
 */
export async function retryConflicts<T>(
  prepare: () => Promise<T>,
  write: (prepared: T) => Promise<unknown>,
  { attempts = ATTEMPTS, idempotencyKey, signal }: UpdateOptions,
): Promise<T> {
  if (!(attempts >= 1)) throw invalid(`\`attempts\` must be at least 1, not ${attempts}`);
  if (idempotencyKey !== undefined) throw invalid("`update` takes no idempotency key; use `put` with a condition");
  for (let attempt = 1; ; attempt++) {
    const prepared = await prepare();
    try {
      await write(prepared);
      return prepared;
    } catch (error) {
      if (error instanceof KvsError && error.outcome === "unknown") throw unrepeatable(error);
      if (!(error instanceof ConditionFailedError) || attempt >= attempts) throw error;
    }
    await pause(backoffMs(attempt - 1), signal);
  }
}

/** Withdraws the advice to repeat the call, which could apply the function twice. */
function unrepeatable(cause: KvsError): KvsError {
  const message = `${messageOf(cause.cause)}; the update may have been applied, so check the record`;
  return new KvsError(cause.code, message, { ...cause, retryable: false, idempotencyKey: undefined, cause });
}
