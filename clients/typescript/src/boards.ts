import type { Attempt } from "./attempt.js";
import { batches } from "./batches.js";
import type { CorrectOptions, Mode } from "./board.js";
import { decodeName, randomId } from "./encoding.js";
import { KvsError, messageOf } from "./error.js";
import type { Transport } from "./transport.js";
import type { CallOptions, Schemas, WriteOptions } from "./types.js";

/** Calls on many boards. Each board applies its entries atomically, and independently of the others. */
export class Boards {
  readonly #transport: Transport;

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  /** Submits scores, and retries until each board has applied or refused them. `complete` is false if any has refused. */
  submitMany(
    mode: Mode,
    entries: Schemas["BoardSubmission"][],
    options: WriteOptions & { period?: string | undefined } = {},
  ): Promise<Schemas["BoardOutcomes"]> {
    const query = { period: options.period };
    return inBatches(entries, options, (entries, keyed) =>
      this.#transport.send("submit_many", { query, json: { mode, entries } }, keyed, finalOutcomes),
    );
  }

  /** Like `submitMany`, for corrections. Name the periods by their ids, because `week:-1` may change before a retry. */
  correctMany(
    mode: Mode,
    entries: Schemas["BoardSubmission"][],
    options: CorrectOptions,
  ): Promise<Schemas["BoardOutcomes"]> {
    const json = { mode, entries, periods: options.periods, create: options.create ?? false };
    return inBatches(entries, options, (entries, keyed) =>
      this.#transport.send("correct_many", { json: { ...json, entries } }, keyed, finalOutcomes),
    );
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

/** Sends one batch at a time. All have the same idempotency key, because each board remembers its own keys. */
async function inBatches(
  entries: Schemas["BoardSubmission"][],
  options: WriteOptions,
  send: (batch: Schemas["BoardSubmission"][], options: WriteOptions) => Promise<Schemas["BoardOutcomes"]>,
): Promise<Schemas["BoardOutcomes"]> {
  const keyed = { ...options, idempotencyKey: options.idempotencyKey ?? randomId() };
  const boards: Schemas["BoardOutcome"][] = [];
  try {
    for (const batch of batches(entries)) boards.push(...(await send(batch, keyed)).boards);
  } catch (cause) {
    if (!(cause instanceof KvsError) || boards.every((it) => it.status !== "applied")) throw cause;
    const problem = `only some boards have applied their entries, so repeat the call with this error's idempotencyKey`;
    throw new KvsError(cause.code, `${messageOf(cause.cause ?? cause)}; ${problem}`, {
      ...cause,
      outcome: "unknown",
      cause,
    });
  }
  return { complete: boards.every((it) => it.status === "applied"), boards };
}

function decodeNames({ boards, denied }: Schemas["Memberships"]): Schemas["Memberships"] {
  return { boards: boards.map((it) => ({ ...it, board: decodeName(it.board) })), denied: denied.map(decodeName) };
}

/** Reads the boards' outcomes, and asks for a retry if one of them is temporary. */
async function finalOutcomes(attempt: Attempt, response: Response): Promise<Schemas["BoardOutcomes"]> {
  const outcomes = (await attempt.json(response)) as Schemas["BoardOutcomes"];
  const pending = outcomes.boards.find(({ status }) => status === "failed" || status === "unknown");
  if (pending) throw new KvsError("unavailable", `the board ${JSON.stringify(pending.board)} failed: ${pending.error}`);
  return outcomes;
}
