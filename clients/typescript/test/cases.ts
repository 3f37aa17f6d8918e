// Runs the cases that all clients share. `clients/cases/README.md` describes their format.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { type IncomingMessage, request } from "node:http";
import { buffer } from "node:stream/consumers";
import { type TestContext, test } from "node:test";
import { inspect } from "node:util";
import {
  ConditionFailedError,
  issueToken,
  type Kvs,
  KvsError,
  type Mode,
  NotUniqueError,
  parseJson,
  type Schemas,
  stringifyJson,
  type TokenOptions,
  type WriteOptions,
} from "kvs-client";
import { TOKEN_KEY } from "./cluster.ts";
import { client, cluster, members, serve } from "./fixture.ts";

type Fault = "lose" | "cut" | { status: number; body: unknown; forward?: boolean };
type Expected = { returns?: unknown; fails?: object; sends?: object[] };
type Case = { title: string; each?: unknown[]; steps: object[] };

/** Each call has only its own arguments. */
interface Step extends Expected, Record<"name" | "key" | "value" | "field" | "member" | "data" | "file", string> {
  call: keyof ReturnType<typeof calls>;
  idempotency_key?: string;
  client?: { db?: number; password?: string | null; token?: Token };
  faults?: Fault[];
  typescript?: Expected;
  seconds: number;
  amount: number;
  if_absent: boolean;
  columns?: ("i64" | "f64")[];
  mode: Mode;
  score: number[];
  min: number[];
  max: number[];
  members: string[];
  declaration: Schemas["TableDeclaration"];
  record: Record<string, unknown>;
  by: string[];
  equal: string[];
}
type Token = { prefixes?: string[]; member_view?: TokenOptions["memberView"] };

function calls(kvs: Kvs, step: Omit<Step, "call">) {
  const { name, key, value, field, member, mode, score, data, if_absent: ifAbsent } = step;
  const keyed: WriteOptions = { idempotencyKey: step.idempotency_key };
  const columns = (step.columns ?? ["i64"]).map((type, at) => ({ name: `c${at}`, type }));
  const [board, table] = [kvs.board(name), kvs.table(name)];
  return {
    delete: () => kvs.delete(name, keyed),
    expire: () => kvs.expire(name, step.seconds * 1000, keyed),
    "string.get": () => kvs.string(name).get(),
    "string.set": () => kvs.string(name).set(value, { ...keyed, ifAbsent }),
    "counter.get": () => kvs.counter(name).get(),
    "counter.add": () => kvs.counter(name).add(step.amount, keyed),
    "hash.get": () => kvs.hash(name).get(field),
    "hash.put": () => kvs.hash(name).put(field, value, keyed),
    "feed.add": () => kvs.feed(name).add(value, keyed),
    "feed.put": async () => (await kvs.feed(name).put(key, value, keyed)).eid,
    "feed.get": async () => (await kvs.feed(name).get(key))?.value,
    "board.declare": () => board.declare({ columns }, keyed),
    "board.submit": () => board.submit(mode, member, score, { ...keyed, data }),
    "board.get": () => board.get(member),
    "board.among": () => board.among(step.members).then(members),
    "board.count": () => board.count({ min: step.min, max: step.max }),
    "board.set_data": () => board.setData(member, data, keyed),
    "board.remove": () => board.remove(member, keyed),
    "boards.submit_many": async () =>
      (await kvs.boards().submitMany(mode, [{ board: name, member, score }], keyed)).complete,
    "table.create": () => table.create(step.declaration, keyed),
    "table.put": () => table.put(key, step.record, { ...keyed, condition: ifAbsent ? { exists: false } : undefined }),
    "table.get": () => table.get(key),
    "table.find": async () => (await table.find({ by: step.by, equal: step.equal }).toArray()).map((it) => it.key),
    "file.put": () => kvs.files(name).put(step.file, value, { ...keyed, ifAbsent }),
    "file.read": async () => (await kvs.files(name).read(step.file)).text(),
  };
}

const KINDS: Partial<Record<KvsError["code"], string>> = {
  invalid: "invalid",
  too_large: "invalid",
  unauthorized: "auth",
  forbidden: "auth",
  not_found: "not_found",
  conflict: "conflict",
  precondition_failed: "conflict",
  key_reused: "conflict",
  unavailable: "unavailable",
};

function describe(error: KvsError): object {
  let kind = KINDS[error.code] ?? "other";
  if (error instanceof ConditionFailedError) kind = "condition_failed";
  if (error instanceof NotUniqueError) kind = "not_unique";
  return { ...error, message: error.message, kind, code: error.serverCode };
}

/** Replaces the placeholders. */
function expand(value: unknown, variables: Map<string, unknown>): unknown {
  if (typeof value === "string")
    return variables.has(value) ? variables.get(value) : value.replaceAll("$case", String(variables.get("$case")));
  if (Array.isArray(value)) return value.map((it) => expand(it, variables));
  if (!isObject(value)) return value;
  const fields = Object.fromEntries(Object.entries(value).map(([name, it]) => [name, expand(it, variables)]));
  const length = Number(fields.times);
  if (fields.$numbered) return Array.from({ length }, (_, n) => fields.$numbered + String(n).padStart(4, "0"));
  return fields.$repeat ? String(fields.$repeat).repeat(length) : fields;
}

function matches(actual: unknown, expected: unknown): boolean {
  if (!isObject(expected)) return (actual ?? null) === expected;
  if (!isObject(actual) || (Array.isArray(expected) && actual.length !== expected.length)) return false;
  return Object.keys(expected).every((it) => matches(actual[it], expected[it]));
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null;
}

/** Runs a proxy that injects `faults` and appends each request to `sends`, and returns its URL. */
function faultProxy(t: TestContext, faults: Fault[], sends: object[]): Promise<string> {
  return serve(t, async (incoming, to) => {
    const { method, headers, url } = incoming;
    const fault = faults[sends.push({ method, ...headers }) - 1];
    const content = await buffer(incoming);
    const forward = async (): Promise<[IncomingMessage, Buffer]> => {
      const [from] = await once(request(`${cluster.urls[0]}${url}`, { method, headers }).end(content), "response");
      return [from, await buffer(from)];
    };
    if (typeof fault === "object") {
      if (fault.forward) await forward();
      const text = typeof fault.body === "string" ? fault.body : stringifyJson(fault.body);
      return to.writeHead(fault.status, { location: "/elsewhere" }).end(text);
    }
    const [from, body] = await forward();
    if (fault === "lose" || (fault === "cut" && body.length === 0)) return to.destroy();
    to.writeHead(from.statusCode ?? 502, from.headers);
    return fault === "cut" ? to.write(body.subarray(0, -1), () => to.destroy()) : to.end(body);
  });
}

async function connect(nodes: string[], { db = 0, password, token }: Step["client"] = {}): Promise<Kvs> {
  const options = { nodes, db, attemptTimeoutMs: 120_000 };
  if (!token) return client(password === undefined ? options : { ...options, password: password ?? undefined });
  const claims = { db, prefixes: token.prefixes ?? [], ...(token.member_view && { memberView: token.member_view }) };
  return client({ ...options, token: await issueToken(TOKEN_KEY, claims) });
}

async function run(t: TestContext, steps: object[], each: unknown): Promise<void> {
  const constants = { $case: `c${randomBytes(16).toString("hex")}`, $nan: NaN, $infinity: Infinity };
  const variables = new Map<string, unknown>(Object.entries({ ...constants, $surrogate: "\ud800" }));
  variables.set("$each", expand(each, variables));
  const usual = await connect(cluster.urls);
  for (const template of steps) {
    const step = expand({ name: "$case", ...template }, variables) as Step;
    const sends: object[] = [];
    const actual: Expected = { sends };
    const proxy = (step.faults || step.sends) && [await faultProxy(t, step.faults ?? [], sends)];
    try {
      const kvs = proxy || step.client ? await connect(proxy ?? cluster.urls, step.client) : usual;
      actual.returns = await calls(kvs, step)[step.call]();
    } catch (error) {
      if (!(error instanceof KvsError)) throw error;
      actual.fails = describe(error);
      variables.set("$key", error.idempotencyKey);
    }
    const own = step.typescript ?? step;
    const expected = Object.fromEntries(Object.entries(own).filter(([it]) => it === "returns" || it === "sends"));
    expected.fails = own.fails ? { outcome: "not_applied", retryable: false, ...own.fails } : null;
    assert(matches(actual, expected), `${stringifyJson(template)}\ngave ${inspect(actual, { depth: 5 })}`);
  }
}

const topics = parseJson(readFileSync("cases.json", "utf8")) as Record<string, Case[]>;
for (const [topic, cases] of Object.entries(topics)) {
  for (const { title, each = [null], steps } of cases)
    for (const [at, value] of each.entries()) test(`${topic}: ${title} #${at}`, (t) => run(t, steps, value));
}
