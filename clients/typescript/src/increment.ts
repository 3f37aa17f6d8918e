// Increments have no route of their own, so they run as Redis commands. A node stores the reply with the write.

import { CommandError } from "./attempt.js";
import { parseJson } from "./encoding.js";
import { type ErrorCode, invalid } from "./error.js";
import { segment } from "./request.js";
import type { Transport } from "./transport.js";
import type { Schemas, WriteOptions } from "./types.js";

/** By the prefix of an error reply. With valid arguments, `ERR` means an overflow, or a value that is no integer. */
const CODES: Record<string, ErrorCode> = {
  ERR: "conflict",
  WRONGTYPE: "conflict",
  NOPERM: "forbidden",
  UNAVAILABLE: "unavailable",
  UNKNOWN: "unavailable",
};

/** Adds to a key or a hash's field, and returns the sum. */
export async function increment(
  transport: Transport,
  verb: "INCRBY" | "HINCRBY",
  names: string[],
  amount: number | bigint,
  options: WriteOptions = {},
): Promise<number | bigint> {
  if (typeof amount === "bigint" ? BigInt.asIntN(64, amount) !== amount : !Number.isSafeInteger(amount))
    throw invalid(`the amount must be an exact 64-bit integer, not ${amount}`);
  const quoted = names.map((name) => `"${segment("name", name).replaceAll("%", "\\x")}"`);
  const json = { command: [verb, ...quoted, amount].join(" ") };
  return transport.send("run_command", { json }, options, async (attempt, response) => {
    const { output, is_error } = (await attempt.json(response)) as Schemas["CommandOutput"];
    const reply = output.replace(/^\(\w+\) /, "");
    if (!is_error) return parseJson(reply) as number | bigint;
    const [prefix = ""] = reply.split(" ");
    throw new CommandError(CODES[prefix] ?? "server", reply, {
      outcome: prefix === "UNKNOWN" ? "unknown" : "not_applied",
    });
  });
}
