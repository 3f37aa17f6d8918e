// Sends steps to a node.

import type { Results, Step } from "./step.js";
import type { Transport } from "./transport.js";
import type { Schemas, WriteOptions } from "./types.js";

export const STEPS_MAX = 256;

/** Runs the steps atomically. */
export function transact<const Steps extends readonly Step[]>(
  transport: Transport,
  steps: Steps,
  options: WriteOptions = {},
): Promise<Results<Steps>> {
  const json = { steps: steps.map((step) => step.json) };
  const isRead = json.steps.every((step) => "get" in step || "check" in step);
  // Send the transaction to the owner of the first board that it writes, because a board is the likeliest hot key.
  const home = json.steps.find((step) => "submit" in step || "remove_score" in step) ?? json.steps[0];
  const key = (Object.values(home ?? {})[0] as { key?: string } | undefined)?.key;
  // Decoding is a part of the attempt, so its failure doesn't claim that nothing has changed.
  return transport.send("run_transaction", { json, isRead, key }, options, async (attempt, response) => {
    const { results } = (await attempt.json(response)) as Schemas["TransactionResults"];
    return steps.map((step, at) => step.decode(results[at] as never)) as Results<Steps>;
  });
}

export async function runStep<T>(transport: Transport, step: Step<T>, options?: WriteOptions): Promise<T> {
  return (await transact(transport, [step], options))[0];
}
