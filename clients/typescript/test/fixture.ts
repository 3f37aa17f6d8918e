// The cluster that all tests share, and a proxy that breaks its responses.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type IncomingMessage, type RequestListener, request, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import type { TestContext } from "node:test";
import { type Board, Kvs, KvsError, type KvsOptions, type Rules } from "kvs-client";
import { Cluster, eventually, PASSWORD } from "./cluster.ts";

export const cluster = await Cluster.start(3);
export const kvs = client({});

export function client(options: Partial<KvsOptions>): Kvs {
  return new Kvs({
    nodes: cluster.urls,
    // A password file usually ends with a line break.
    password: options.token ? undefined : `${PASSWORD}\n`,
    timeoutMs: 120_000,
    ...options,
  });
}

export async function declared(name: string, rules: Partial<Rules> = {}): Promise<Board> {
  await kvs.board(name).declare({ columns: [{ name: "points", type: "i64" }], ...rules });
  return kvs.board(name);
}

export const same: (actual: unknown, expected: unknown) => void = assert.deepEqual;
export const members = (page?: { entries: { member: string }[] }): unknown => page?.entries.map((it) => it.member);
export const values = <T>(entries: readonly { value: T }[]): T[] => entries.map((it) => it.value);

export function becomes(actual: () => unknown, expected: unknown): Promise<void> {
  return eventually(async () => same(await actual(), expected));
}

export async function fails(
  call: Promise<unknown>,
  code: KvsError["code"],
  outcome: KvsError["outcome"] = "not_applied",
): Promise<KvsError> {
  const error = await call.catch((error: unknown) => error);
  assert(error instanceof KvsError, `expected ${code}, got ${error}`);
  assert.deepEqual([error.code, error.outcome], [code, outcome], `${error.code}, ${error.outcome}: ${error.message}`);
  return error;
}

/** Runs an HTTP server until the test finishes, and returns its URL. */
export async function serve(t: TestContext, listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, "127.0.0.1");
  t.after(() => server.close().closeAllConnections());
  await once(server, "listening");
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

export type Fault = (from: IncomingMessage, to: ServerResponse) => unknown;

export const lose: Fault = (_, to) => to.destroy();
export const status =
  (code: number, body: string): Fault =>
  (_, to) =>
    to.writeHead(code).end(body);

/** Returns a client whose requests go to each node in turn. Each response consumes the first of `faults`. */
export async function faulty(t: TestContext, faults: Fault[]): Promise<Kvs> {
  return client({ nodes: [await proxy(t, (from, to) => (faults.shift() ?? (() => from.pipe(to)))(from, to))] });
}

/** Runs a proxy that sends requests to each node in turn, and returns its URL. `respond` forwards the responses. */
export function proxy(t: TestContext, respond: Fault): Promise<string> {
  let count = 0;
  return serve(t, (incoming, to) => {
    const { method, headers } = incoming;
    const forwarded = request(
      `${cluster.urls[count++ % 3]}${incoming.url}`,
      { method, headers, agent: false },
      (from) => {
        to.statusCode = from.statusCode ?? 502;
        for (const [name, value = ""] of Object.entries(from.headers))
          if (name !== "content-length") to.setHeader(name, value);
        respond(from, to);
      },
    );
    to.on("close", () => forwarded.destroy());
    incoming.pipe(forwarded).on("error", () => to.destroy());
  });
}
