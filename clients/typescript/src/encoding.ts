// JSON with exact 64-bit integers, and other small encodings.

import { invalid, KvsError, messageOf } from "./error.js";

/** Returns 128 random bits as hex. Unlike `randomUUID`, this also works on pages without HTTPS. */
export function randomId(): string {
  return Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, "0")).join("");
}

export function utf8(text: string): Uint8Array<ArrayBuffer> {
  return new TextEncoder().encode(text);
}

/** Decodes a name in a reply. A node sends bytes if the name is not UTF-8, and the invalid ones become U+FFFD. */
export function decodeName(name: string | number[]): string {
  return typeof name === "string" ? name : new TextDecoder().decode(Uint8Array.from(name));
}

export function base64(bytes: Uint8Array): string {
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
}

/** Like `JSON.parse`, but an integer that a number can't hold exactly becomes a bigint. */
export function parseJson(text: string): unknown {
  try {
    if (!/(?<![.\d])\d{16}/.test(text)) return JSON.parse(text);
    // Large integers pass through the native parser as strings with a random prefix.
    const prefix = randomId();
    let isInString = false;
    const quoted = text.replace(/\\.|"|-?\d[\d.eE+-]*/g, (token) => {
      if (token === '"') isInString = !isInString;
      const isLarge = !isInString && /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token));
      return isLarge ? `"${prefix}${token}"` : token;
    });
    return JSON.parse(quoted, (_, value: unknown) =>
      typeof value === "string" && value.startsWith(prefix) ? BigInt(value.slice(prefix.length)) : value,
    );
  } catch (cause) {
    throw new KvsError("decode", `expected JSON, but got ${JSON.stringify(text.slice(0, 80))}`, { cause });
  }
}

/** Like `JSON.stringify`, but writes bigints as integers, and refuses NaN and infinity instead of writing null. */
export function stringifyJson(value: unknown): string {
  let prefix: string | undefined;
  const literal = (digits: string): string => {
    prefix ??= randomId();
    return prefix + digits;
  };
  try {
    const text: string | undefined = JSON.stringify(value, (_, item: unknown) => {
      if (typeof item === "bigint") return literal(String(item));
      if (typeof item !== "number") return item;
      if (!Number.isFinite(item)) throw new RangeError(`${item} is not finite`);
      // Such a number may have been rounded, so it must not pass for an exact integer.
      return Math.abs(item) > Number.MAX_SAFE_INTEGER ? literal(item.toExponential()) : item;
    });
    if (text === undefined) throw new TypeError(`its type is ${typeof value}`);
    return prefix ? text.replace(new RegExp(`"${prefix}([^"]+)"`, "g"), "$1") : text;
  } catch (error) {
    throw invalid(`the value can't be written as JSON: ${messageOf(error)}`);
  }
}

/** Converts the values of a feed. A node sends a string, or JSON if the feed holds a Rust type. */
export interface Codec<T> {
  encode(value: T): string;
  decode(value: unknown): T;
}

export const textCodec: Codec<string> = {
  encode(value: string): string {
    if (typeof value !== "string") throw invalid("this feed takes strings; use feed.json() for other values");
    return value;
  },
  decode: (value) => (typeof value === "string" ? value : stringifyJson(value)),
};

export function jsonCodec<T>(): Codec<T> {
  return { encode: stringifyJson, decode: (value) => (typeof value === "string" ? parseJson(value) : value) as T };
}
