// What must compile in a program that declares `ReplyTypes`. The declaration is global, so this is a separate project.

import { type Kvs, type Schemas, tx, type Winner } from "kvs-client";

declare module "kvs-client" {
  interface ReplyTypes {
    integer: number;
    text: string;
  }
}

export async function integers(kvs: Kvs, winner: Winner): Promise<number[]> {
  const [coins, board] = [kvs.counter("coins"), kvs.board("cup")];
  const balance = await coins.get();
  const [stored, sum, field, wins, score = [], submitted] = await kvs.transact([
    tx.counter("coins").get(),
    tx.counter("coins").add(5n),
    tx.hash("profile").add("coins"),
    tx.table<{ wins: number }>("cars").addToField(1, "wins"),
    tx.board("cup").score("ann"),
    tx.board("cup").add("ann", 1),
  ]);
  const entries = [
    ...(await board.top()).entries,
    ...(await board.cohort("ann")).entries,
    ...board.live().entries,
    submitted,
    winner,
  ];
  const sums = [await coins.add(), await kvs.hash("profile").add("coins"), stored, sum, field, wins];
  return [balance - 5, ...sums, ...score, ...entries.flatMap((it) => it.score ?? [])];
}

export async function text(kvs: Kvs): Promise<(string | null | undefined)[]> {
  const board = kvs.board("cup");
  const result = await board.best("ann", 1, { data: "replays/1" });
  if (result.displaced) await kvs.files("replays").delete(result.displaced);
  // @ts-expect-error: an entry may have no data
  (await board.get("ann"))?.data.length;
  return [
    (result satisfies Schemas["SubmitResult"]).other_periods?.[0]?.displaced,
    (await board.submitAll("best", []))[0]?.displaced,
    (await kvs.transact([tx.board("cup").best("ann", 1)]))[0].displaced,
    (await board.get("ann"))?.data,
    (await board.results().toArray())[0]?.entries[0]?.data,
    board.live().entries[0]?.data,
    board.liveCohort("ann").entries[0]?.data,
    (await kvs.feed("f").get(1))?.feed,
    ...(await kvs.timeline("home").following()),
  ];
}
