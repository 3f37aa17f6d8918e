// Writes a ranking as the file that a node imports.

import { base64, stringifyJson } from "./encoding.js";
import { invalid, KvsError } from "./error.js";
import type { Schemas } from "./types.js";

/** The file stays in memory, so that a retry can send it again. */
const FILE_BYTES_MAX = 2 ** 30;
const PART_LENGTH = 2 ** 16;

export type Ranking = Iterable<Schemas["Submission"]> | AsyncIterable<Schemas["Submission"]>;

/** Returns JSON Lines in which `fields` hold the columns of the score. */
export async function rankingFile(entries: Ranking, fields: string[], signal?: AbortSignal): Promise<Blob> {
  const parts: Blob[] = [];
  let [text, bytes] = ["", 0];
  for await (const entry of entries) {
    if (signal?.aborted) throw new KvsError("aborted", "the call was aborted", { cause: signal.reason });
    text += line(entry, fields);
    if (text.length < PART_LENGTH) continue;
    const part = new Blob([text]);
    parts.push(part);
    [text, bytes] = ["", bytes + part.size];
    if (bytes > FILE_BYTES_MAX)
      throw new KvsError("too_large", "the ranking exceeds 1 GiB; use `kvs import --replace`");
  }
  // Only CSV can name its fields without a record.
  return new Blob(bytes > 0 || text ? [...parts, text] : [`member,${fields}\n`]);
}

function line({ member, score, data }: Schemas["Submission"], fields: string[]): string {
  const values = [score].flat();
  if (values.length !== fields.length)
    throw invalid(
      `the score of ${stringifyJson(member)} has ${values.length} columns, but the board has ${fields.length}`,
    );
  const columns = Object.fromEntries(fields.map((field, at) => [field, values[at]]));
  const content = Array.isArray(data) ? { data_base64: base64(Uint8Array.from(data)) } : { data };
  return `${stringifyJson({ member, ...columns, ...content })}\n`;
}
