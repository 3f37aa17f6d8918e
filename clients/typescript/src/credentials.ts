import { base64, utf8 } from "./encoding.js";
import { invalid, KvsError, messageOf } from "./error.js";
import type { Request } from "./request.js";
import type { KvsOptions } from "./types.js";

/** A password, or a read token and the means to renew it. */
export class Credentials {
  readonly #authorization: string | undefined;
  readonly #source: KvsOptions["token"];
  #token: Promise<string> | undefined;

  constructor({ user, password, token }: KvsOptions) {
    const hasLogin = user !== undefined || password !== undefined;
    if (hasLogin && token !== undefined) throw invalid("give either a password or a token");
    // A password that was read from a file ends with a line break, which the node also drops.
    const login = `${user ?? ""}:${password ?? ""}`.replace(/[\r\n]+$/, "");
    this.#authorization = hasLogin ? `Basic ${base64(utf8(login))}` : undefined;
    this.#source = token;
  }

  get isToken(): boolean {
    return this.#source !== undefined;
  }

  /** Adds the credentials. A token goes in the URL, which needs no CORS preflight and lets a CDN cache the response. */
  async sign(request: Request): Promise<void> {
    if (this.#authorization) request.headers.set("authorization", this.#authorization);
    if (this.#source === undefined) return;
    try {
      this.#token ??= Promise.resolve(typeof this.#source === "string" ? this.#source : this.#source());
      request.query.set("token", await this.#token);
    } catch (cause) {
      throw new KvsError("unavailable", `the token function failed: ${messageOf(cause)}`, { cause });
    }
  }

  /** Discards the token, and returns whether the next request will fetch a new one. */
  renew(): boolean {
    this.#token = undefined;
    return typeof this.#source === "function";
  }
}
