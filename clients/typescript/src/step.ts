// A step of a transaction: its JSON, and how to read its result.

import { parseJson, stringifyJson } from "./encoding.js";
import type { Schemas } from "./types.js";

/**
 * What a `check` requires. `atLeast` and `atMost` can be combined. They fail on an absent score, and count any other
 * absent value as 0.
 */
export type Condition<T = string | number | bigint> =
  | { exists: boolean }
  | { equals: T }
  | { atLeast: number | bigint }
  | { atMost: number | bigint }
  | { version: string };

/** A value, and the version with which a later `check` requires it to be unchanged. An absent value has one too. */
export interface Versioned<T> {
  value: T;
  version: string;
}

/** A call that `kvs.transact` can run, with the result `T`. Creating it sends nothing. */
export class Step<T = unknown> {
  readonly json: Schemas["TransactionStep"];
  readonly decode: (result: never) => T;

  constructor(json: Schemas["TransactionStep"], decode: (result: never) => T) {
    // The caller may change an argument before the step is sent.
    this.json = parseJson(stringifyJson(json)) as typeof json;
    this.decode = decode;
  }
}

/** A step that reads a value. */
export class Read<T> extends Step<T> {
  /** `decode` gets null for an absent value. */
  constructor(target: Schemas["StepTarget"], decode: (value: never) => T) {
    super({ get: target }, ({ value }: Versioned<never>) => decode(value));
  }

  /** Also returns the version. */
  versioned(): Step<Versioned<T>> {
    return new Step(this.json, (result: Schemas["StepValue"]) => ({
      value: this.decode(result as never),
      version: result.version,
    }));
  }
}

/** The results of these steps, in their order. */
export type Results<Steps extends readonly Step[]> = {
  -readonly [At in keyof Steps]: Steps[At] extends Step<infer T> ? T : never;
};

export function checkStep(target: Schemas["StepTarget"], condition: Condition<unknown>): Step<undefined> {
  const { atLeast = null, atMost = null, ...others } = condition as { atLeast?: number; atMost?: number };
  return new Step({ check: { ...others, at_least: atLeast, at_most: atMost, ...target } }, () => undefined);
}

/** Returns a step whose result is whether it has counted an item. */
export function booleanStep(json: Schemas["TransactionStep"]): Step<boolean> {
  return new Step(json, ({ count }: Schemas["StepCount"]) => count > 0);
}
