// Decodes what a step has read. A node returns a whole key of any type, so each decoder checks the type.

import { decodeName, parseJson } from "./encoding.js";
import { KvsError } from "./error.js";
import type { Numeric, Schemas } from "./types.js";

type Text = Schemas["TextOrBytes"];

export function decodeText(value: Text | null): string | undefined {
  if (value === null) return undefined;
  expect("string", isText(value));
  return decodeName(value);
}

/** Decodes the value of a counter, which is 0 for a missing key. */
export function decodeCounter(name: string, text: string = "0"): Numeric {
  if (!/^(0|-?[1-9]\d{0,18})$/.test(text)) throw new KvsError("invalid", `${JSON.stringify(name)} holds no integer`);
  return parseJson(text) as Numeric;
}

export function decodeHash(value: Record<string, Text> | null): [field: string, value: string][] {
  if (value === null) return [];
  expect("hash", typeof value === "object" && !Array.isArray(value) && Object.values(value).every(isText));
  return Object.entries(value).map(([field, text]) => [field, decodeName(text)]);
}

export function decodeSet(value: Text[] | null): string[] {
  if (value === null) return [];
  expect("set", Array.isArray(value) && value.every(isText));
  return value.map(decodeName);
}

export function decodeMember(value: unknown): boolean {
  expect("set", value === null || value === true);
  return value === true;
}

export function decodeScore(value: Numeric[] | null): Numeric[] | undefined {
  if (value === null) return undefined;
  expect("board", Array.isArray(value));
  return value;
}

export function decodeFeed(value: Schemas["FeedInfo"] | null): Schemas["FeedInfo"] | undefined {
  if (value === null) return undefined;
  expect("feed", typeof value.head === "number");
  return value;
}

function isText(value: unknown): boolean {
  return typeof value === "string" || (Array.isArray(value) && typeof value[0] === "number");
}

function expect(type: string, matches: boolean): void {
  if (!matches) throw new KvsError("decode", `a step expected a ${type}, but has read another type`);
}
