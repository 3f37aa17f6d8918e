// The live page. It reads from the nodes directly, with a token from the game's server.

import { Kvs } from "kvs-client";
import type { Goal } from "./server.ts";

const session = async (): Promise<{ nodes: string[]; token: string }> => (await fetch("/session")).json();
const kvs = new Kvs({ nodes: (await session()).nodes, token: async () => (await session()).token });

function show(id: string, lines: string[]): void {
  const items = lines.map((textContent) => Object.assign(document.createElement("li"), { textContent }));
  document.getElementById(id)?.replaceChildren(...items);
}

for (const period of ["season", "all"]) {
  const table = kvs.board("ff/overall").period(period).live({ top: 10 });
  table.subscribe(({ entries }) => {
    const lines = entries.map(({ data, score }) => `${data}: ${score[0]}`);
    show(period, lines);
  });
}

const goals = kvs.feed("ff/goals").json<Goal>().live({ last: 20 });
goals.subscribe(({ entries, status, node, error }) => {
  const lines = entries.map(({ value }) => value.player + (value.isDisallowed ? " (disallowed)" : ""));
  show("goals", lines);
  document.getElementById("status")?.replaceChildren(node ? `live from ${node}` : (error?.message ?? status));
});
