// Generates the types and the route table of the operations that `src` names, from a node's OpenAPI document.

import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import openapiTS, { astToString, type OpenAPI3 } from "openapi-typescript";
import { Cluster, PASSWORD } from "../test/cluster.ts";

interface Body {
  content?: Record<string, { schema: object }>;
}
interface Operation {
  operationId: string;
  parameters: { name: string; in: string; schema: object }[];
  requestBody?: Body;
  responses: Record<string, Body>;
  security?: object[];
}
interface Schema {
  description?: string;
  properties?: Record<string, object>;
  maxProperties?: number;
  dependentSchemas?: Record<string, object>;
  then?: object;
  else?: object;
}
interface Document {
  paths: Record<string, Record<string, Operation>>;
  components: { schemas: Record<string, Schema> };
}

const cluster = await Cluster.start(1);
const response = await fetch(`${cluster.urls[0]}/v1/openapi.json`, {
  headers: { authorization: `Bearer ${PASSWORD}` },
});
const document: Document = await response.json();
await cluster.stop();

const files = readdirSync("src").filter((name) => name !== "generated.ts");
const source = files.map((name) => readFileSync(`src/${name}`, "utf8")).join();
const json = (body?: Body): object => body?.content?.["application/json"]?.schema ?? { type: "null" };
const object = (properties: object): object => ({ type: "object", properties, required: Object.keys(properties) });

const operations: Record<string, object> = {};
const routes: string[] = [];
for (const [path, methods] of Object.entries(document.paths)) {
  for (const [method, { operationId, parameters, requestBody, responses, security }] of Object.entries(methods)) {
    if (!source.includes(`"${operationId}"`)) continue;
    // The transport sets `db` and `max_age`.
    const query = parameters.filter((it) => it.in === "query" && !["db", "max_age"].includes(it.name));
    operations[operationId] = object({
      query: object(Object.fromEntries(query.map((it) => [it.name, it.schema]))),
      json: json(requestBody),
      response: json(responses[200] ?? responses[201]),
    });
    const route = {
      method: method.toUpperCase(),
      path,
      isWrite: parameters.some((it) => it.name === "Idempotency-Key"),
      isCacheable: parameters.some((it) => it.name === "max_age"),
      takesToken: security?.some((it) => "token" in it) ?? false,
    };
    routes.push(`    ${operationId}: ${JSON.stringify(route)},\n`);
  }
}

// The document spells three kinds of unions in ways that suit Go and Java.
function variants({ properties = {}, maxProperties, dependentSchemas, ...branches }: Schema): object[] | undefined {
  if (maxProperties === 1) return Object.entries(properties).map(([name, field]) => object({ [name]: field }));
  if (branches.then && branches.else) return [branches.else, branches.then];
  return dependentSchemas && Object.values(dependentSchemas);
}
for (const [name, schema] of Object.entries(document.components.schemas)) {
  const oneOf = variants(schema);
  if (oneOf) document.components.schemas[name] = { description: schema.description, oneOf } as Schema;
}

// The client decodes the names of boards, and the document lists the statuses only in prose.
const text = { type: "string" };
for (const [name, fields] of Object.entries({
  BoardInfo: { closings: text },
  BoardOutcome: { board: text, status: { ...text, enum: ["applied", "refused", "failed", "unknown"] } },
  Membership: { board: text },
  Memberships: { denied: { items: text } },
})) {
  const { properties } = document.components.schemas[name] as { properties: Record<string, { $ref?: string }> };
  for (const [field, schema] of Object.entries(fields)) {
    const { $ref: _, ...rest } = properties[field] ?? {};
    properties[field] = { ...rest, ...schema };
  }
}

// The client reads integers beyond 2^53 as bigints, and never asks for quoted scores.
const all: Record<string, object> = { ...document.components.schemas, Operations: object(operations) };
const overrides: Record<string, string> = {
  ScoreColumn: "number | bigint",
  JsonScore: "number | bigint | readonly (number | bigint)[]",
  JsonObject: "object",
};
const schemas: Record<string, object | undefined> = {};
const names = new Set(["Operations", "ErrorResponse"]);
for (const name of names) {
  schemas[name] = name in overrides ? { const: `override:${name}` } : all[name];
  for (const [used] of JSON.stringify(schemas[name]).matchAll(/(?<=#\/components\/schemas\/)\w+/g)) names.add(used);
}

const subset = { openapi: "3.1.0", info: { title: "kvs", version: "1" }, components: { schemas } } as OpenAPI3;
const types = astToString(await openapiTS(subset, { defaultNonNullable: false, alphabetize: true }))
  .replace(/"override:(\w+)"/g, (_, name: string) => overrides[name] ?? "never")
  .replace(/^ *\/\*\* (Format: \w+|@constant) \*\/\n/gm, "");
writeFileSync(
  process.argv[2] ?? "src/generated.ts",
  `// Generated from /v1/openapi.json by \`./check generate\`. Do not edit.\n\n${types}\nexport const routes = {\n${routes.join("")}};\n`,
);
