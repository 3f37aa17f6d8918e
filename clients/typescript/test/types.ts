// What must compile, and what must not. Nothing here runs.

import { type BoardEntry, type Kvs, type Schemas, tx } from "kvs-client";

export async function replies(kvs: Kvs): Promise<void> {
  for (const { board, status } of (await kvs.boards().submitMany("add", [])).boards) {
    // @ts-expect-error: misspelt
    if (status === "aplied") continue;
    if (status === "applied") kvs.feed((await kvs.board(board).info()).closings);
  }
  const { boards, denied } = await kvs.boards().eraseAll("", "ann");
  for (const name of [...denied, ...boards.map((it) => it.board)]) kvs.board(name);
}

export async function transactions(kvs: Kvs): Promise<[boolean, number | undefined, string]> {
  const cars = tx.table<{ wins: number }>("cars");
  // @ts-expect-error: misspelt
  cars.checkField(1, "wns", { atLeast: 1 });
  tx.table<{ won: { spa?: number } }>("cars").checkField(1, "won.spa", { exists: false });
  // @ts-expect-error: misspelt
  cars.addToField(1, "wns");
  // @ts-expect-error: a call, not a step
  await kvs.transact([kvs.counter("c").add()]);
  const [isNew, car, { version }] = await kvs.transact([
    cars.put(1, { wins: 1 }),
    cars.get(1),
    cars.get(2).versioned(),
  ]);
  // @ts-expect-error: the record may be absent
  car.wins;
  return [isNew, car?.wins, version];
}

/** Without a declaration of `ReplyTypes`, replies may have bigints and bytes. */
export async function bigintsAndBytes(kvs: Kvs, sent: Schemas["SubmitResult"], score: bigint[]): Promise<unknown[]> {
  const balance = await kvs.counter("coins").get();
  // @ts-expect-error: it may be a bigint
  balance - 5;
  const results = await kvs.board("cup").submitAll("best", []);
  results.push(sent);
  const received: Schemas["SubmitResult"][] = results;
  const entry: BoardEntry = { member: "ann", rank: 1, list_rank: 1, top_percent: 1, score, data: [255] };
  const data = (await kvs.board("cup").get("ann"))?.data;
  return [received, entry, balance === 5n, typeof data === "string" ? data : data?.map((byte) => byte + 1)];
}
