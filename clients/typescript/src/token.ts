import { base64, utf8 } from "./encoding.js";
import { KvsError } from "./error.js";

const KEY_BYTES_MIN = 32;

/** What a read token allows. */
export interface TokenOptions {
  /** The names that are fully readable. A prefix matches whole segments. */
  prefixes?: readonly string[];
  /** One member's part of the boards under some prefixes. */
  memberView?: { member: string; boards: readonly string[]; friends?: readonly string[]; top?: number };
  /** One hour by default. */
  ttlMs?: number;
  db?: number;
}

/** Signs a read token, without a request. `key` is the text of the nodes' `--token-key-file`; never send it to a browser. */
export async function issueToken(
  key: string,
  { prefixes = [], memberView, ttlMs = 3_600_000, db }: TokenOptions,
): Promise<string> {
  const secret = utf8(String(key).trim().split("\n")[0]?.trim() ?? "");
  if (secret.length < KEY_BYTES_MIN) throw new KvsError("invalid", `a token key needs at least ${KEY_BYTES_MIN} bytes`);
  if (!Number.isFinite(ttlMs) || ttlMs <= 0) throw new KvsError("invalid", "`ttlMs` must be a positive number");
  if (prefixes.length === 0 && !memberView) throw new KvsError("invalid", "a token needs `prefixes` or `memberView`");
  const claims = { prefixes, member_view: memberView, db, exp: Math.ceil((Date.now() + ttlMs) / 1000) };
  const signed = [{ alg: "HS256", typ: "JWT" }, claims].map((part) => base64Url(utf8(JSON.stringify(part)))).join(".");
  const hmac = await crypto.subtle.importKey("raw", secret, { name: "HMAC", hash: "SHA-256" }, false, ["sign"]);
  return `${signed}.${base64Url(new Uint8Array(await crypto.subtle.sign("HMAC", hmac, utf8(signed))))}`;
}

function base64Url(bytes: Uint8Array): string {
  return base64(bytes).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
}
