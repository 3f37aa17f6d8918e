import { batches } from "./batches.js";
import type { CorrectOptions, Mode } from "./board.js";
import { decodeName } from "./encoding.js";
import { KvsError, messageOf } from "./error.js";
import type { Options } from "./request.js";
import type { Transport } from "./transport.js";
import type { CallOptions, Schemas, WriteOptions } from "./types.js";

/** Calls on many boards. Each board applies its entries atomically, and independently of the others. */
export class Boards {
  readonly #transport: Transport;

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  /** Submits scores, and retries until each board has applied or refused them. A refusal throws, with each board's outcome. */
  submitMany(
    mode: Mode,
    entries: Schemas["BoardSubmission"][],
    options: WriteOptions & { period?: string | undefined } = {},
  ): Promise<Schemas["BoardOutcomes"]> {
    return inBatches(this.#transport, entries, options, (entries, isRead, keyed) => {
      const query = { period: options.period, dry_run: isRead || undefined };
      return this.#transport.call("submit_many", { query, json: { mode, entries }, isRead }, keyed);
    });
  }

  /** Like `submitMany`, for corrections. Name the periods by their ids, because `week:-1` may change before a retry. */
  correctMany(
    mode: Mode,
    entries: Schemas["BoardSubmission"][],
    options: CorrectOptions,
  ): Promise<Schemas["BoardOutcomes"]> {
    const json = { mode, entries, periods: options.periods, create: options.create ?? false };
    return inBatches(this.#transport, entries, options, (entries, isRead, keyed) => {
      const query = { dry_run: isRead || undefined };
      return this.#transport.call("correct_many", { query, json: { ...json, entries }, isRead }, keyed);
    });
  }

  /** Returns the boards under a prefix that have the member. */
  memberships(prefix: string, member: string, options?: CallOptions): Promise<Schemas["Memberships"]> {
    return this.#transport.call("list_memberships", { path: [member], query: { prefix } }, options).then(decodeNames);
  }

  /** Erases the member from all boards under a prefix. */
  eraseAll(prefix: string, member: string, options?: WriteOptions): Promise<Schemas["Memberships"]> {
    return this.#transport.call("erase_all", { json: { prefix, member } }, options).then(decodeNames);
  }
}

type Outcomes = Promise<Schemas["BoardOutcomes"]>;

/** Sends one batch at a time. All have the same idempotency key, because each board remembers its own keys. */
async function inBatches(
  transport: Transport,
  entries: Schemas["BoardSubmission"][],
  options: WriteOptions,
  send: (batch: Schemas["BoardSubmission"][], isDryRun: boolean, options: Options) => Outcomes,
): Outcomes {
  const parts = batches(entries);
  // A node checks the size limits of one request before it applies that.
  for (const part of parts.slice(1)) await send(part, true, options);
  const keyed = { ...options, writeKey: transport.writeKey(options) };
  const boards: Schemas["BoardOutcome"][] = [];
  let failure: KvsError | undefined;
  for (const part of parts) {
    try {
      boards.push(...(await send(part, false, keyed)).boards);
    } catch (error) {
      if (!(error instanceof KvsError)) throw error;
      boards.push(...error.boards);
      failure = error;
      // Boards that refuse their entries don't stop the others.
      if (error.retryable || error.boards.length === 0) break;
    }
  }
  if (!failure) return { complete: true, boards };
  if (parts.length === 1) throw failure;
  const applied = boards.filter((it) => it.status === "applied").length;
  if (applied === 0) throw new KvsError(failure.code, failure.message, { ...failure, boards, cause: failure });
  const advice = `in all, ${applied} boards have applied their entries, so keep this error's idempotencyKey if you repeat the call`;
  throw new KvsError(failure.code, `${messageOf(failure.cause ?? failure)}; ${advice}`, {
    ...failure,
    boards,
    outcome: "unknown",
    cause: failure,
  });
}

function decodeNames({ boards, denied }: Schemas["Memberships"]): Schemas["Memberships"] {
  return { boards: boards.map((it) => ({ ...it, board: decodeName(it.board) })), denied: denied.map(decodeName) };
}
