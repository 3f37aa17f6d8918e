// The idempotency keys of writes.

import { randomId } from "./encoding.js";

/** How far the cluster's time is ahead of this machine's, as far as a client knows. */
export interface Clock {
  offsetMs: number;
}

/** The key of one call: the caller's, or one that carries its time, so that a node refuses a late retry. */
export class WriteKey {
  text: string;
  /** Whether the key is generated, and no request with it can have been applied. */
  isReplaceable: boolean;
  readonly #clock: Clock;

  constructor(clock: Clock, given: string | undefined) {
    this.#clock = clock;
    this.text = given ?? this.#generate();
    this.isReplaceable = this.text !== given;
  }

  /** Learns the time of a node that has refused the key. Returns whether the call has a new key. */
  correct(nowMs: number): boolean {
    this.#clock.offsetMs = nowMs - Date.now();
    if (!this.isReplaceable) return false;
    this.text = this.#generate();
    this.isReplaceable = false;
    return true;
  }

  #generate(): string {
    return `kvs-${Math.max(Date.now() + this.#clock.offsetMs, 0)}-${randomId()}`;
  }
}
