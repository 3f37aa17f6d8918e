// What must compile, and what must not. Nothing here runs.

import type { Kvs } from "kvs-client";

export async function replies(kvs: Kvs): Promise<void> {
  for (const { board, status } of (await kvs.boards().submitMany("add", [])).boards) {
    // @ts-expect-error: misspelt
    if (status === "aplied") continue;
    if (status === "applied") kvs.feed((await kvs.board(board).info()).closings);
  }
  const { boards, denied } = await kvs.boards().eraseAll("", "ann");
  for (const name of [...denied, ...boards.map((it) => it.board)]) kvs.board(name);
}
