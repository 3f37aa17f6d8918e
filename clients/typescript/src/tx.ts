// Builds the steps of transactions, with the method names of the handles.

import type { Mode, Score, SubmitOptions, SubmitResult } from "./board.js";
import { type Codec, jsonCodec, textCodec } from "./encoding.js";
import { invalid } from "./error.js";
import { pathName } from "./request.js";
import { booleanStep, type Condition, checkStep, Read, Step } from "./step.js";
import type { TableKey } from "./table.js";
import type { Numeric, Optional, Schemas } from "./types.js";
import { decodeCounter, decodeFeed, decodeHash, decodeMember, decodeScore, decodeSet, decodeText } from "./values.js";

type Target = Schemas["StepTarget"];
type ScoreOptions = Pick<SubmitOptions, "data">;

/** The steps for `kvs.transact`: `tx.counter(name).add(1)` is the step for `kvs.counter(name).add(1)`. */
export const tx = {
  string: (name: string): StringSteps => new StringSteps(name),
  counter: (name: string): CounterSteps => new CounterSteps(name),
  hash: (name: string): HashSteps => new HashSteps(name),
  set: (name: string): SetSteps => new SetSteps(name),
  table: <T extends object = Record<string, unknown>>(name: string): TableSteps<T> => new TableSteps(name),
  feed: (name: string): FeedSteps => new FeedSteps(name, textCodec),
  board: (name: string): BoardSteps => new BoardSteps(name),
  /** Requires a condition of a whole key. Tables and boards support only `exists`. */
  check: (name: string, condition: Condition<unknown>): Step<undefined> => checkStep(wholeKey(name), condition),
  /** Deletes a name of any type, and returns whether it existed. */
  delete: (name: string): Step<boolean> => booleanStep({ delete: wholeKey(name) }),
  /** Sets the TTL of a name, and returns whether it exists. */
  expire: (name: string, ttlMs: number): Step<boolean> => booleanStep({ expire: { ...wholeKey(name), ttl_ms: ttlMs } }),
};

class KeySteps {
  protected readonly target: { key: string };

  constructor(name: string) {
    this.target = wholeKey(name);
  }
}

export class StringSteps extends KeySteps {
  /** Requires a condition of the value. */
  check(condition: Condition): Step<undefined> {
    return checkStep(this.target, condition);
  }

  /** Returns the value, if the key exists. */
  get(): Read<string | undefined> {
    return new Read(this.target, decodeText);
  }

  /** Replaces the value and the TTL. */
  set(value: string, options: Optional<{ ttlMs: number }> = {}): Step<undefined> {
    return new Step({ set: { ...this.target, value, ttl_ms: options.ttlMs ?? null } }, () => undefined);
  }
}

export class CounterSteps extends KeySteps {
  /** Requires a condition of the value. A missing key equals nothing, not even 0. */
  check(condition: Condition<number | bigint>): Step<undefined> {
    return checkStep(this.target, condition);
  }

  /** Returns the value, which is 0 for a missing key. */
  get(): Read<Numeric> {
    return new Read(this.target, (value) => decodeCounter(this.target.key, decodeText(value)));
  }

  /** Adds an amount, which may be negative, and returns the new value. */
  add(amount: number | bigint = 1): Step<Numeric> {
    return increment(this.target, amount);
  }
}

export class HashSteps extends KeySteps {
  /** Requires a condition of a field. */
  check(field: string, condition: Condition): Step<undefined> {
    return checkStep(this.#field(field), condition);
  }

  /** Returns a field's value, if the field exists. */
  get(field: string): Read<string | undefined> {
    return new Read(this.#field(field), decodeText);
  }

  /** Returns the fields and their values. */
  entries(): Read<[field: string, value: string][]> {
    return new Read(this.target, decodeHash);
  }

  /** Sets a field, and returns whether it is new. */
  put(field: string, value: string): Step<boolean> {
    return booleanStep(this.putAll({ [pathName("field", field)]: value }).json);
  }

  /** Sets fields, and returns how many are new. */
  putAll(fields: Record<string, string>): Step<number> {
    for (const field of Object.keys(fields)) pathName("field", field);
    return new Step({ set_fields: { ...this.target, fields } }, ({ count }: Schemas["StepCount"]) => count);
  }

  /** Adds to a field's 64-bit integer, which starts at 0, and returns the new value. */
  add(field: string, amount: number | bigint = 1): Step<Numeric> {
    return increment(this.#field(field), amount);
  }

  /** Removes a field, and returns whether it existed. */
  remove(field: string): Step<boolean> {
    return booleanStep({ remove: this.#field(field) });
  }

  #field(field: string): Target {
    return { ...this.target, field: pathName("field", field) };
  }
}

export class SetSteps extends KeySteps {
  /** Requires a member to be present, absent or unchanged. */
  check(member: string, condition: { exists: boolean } | { version: string }): Step<undefined> {
    return checkStep(this.#member(member), condition);
  }

  /** Returns whether the set has a member. */
  has(member: string): Read<boolean> {
    return new Read(this.#member(member), decodeMember);
  }

  /** Returns the members. */
  members(): Read<string[]> {
    return new Read(this.target, decodeSet);
  }

  /** Adds a member, and returns whether it is new. */
  add(member: string): Step<boolean> {
    return booleanStep({ add_member: this.#member(member) });
  }

  /** Removes a member, and returns whether it existed. */
  remove(member: string): Step<boolean> {
    return booleanStep({ remove: this.#member(member) });
  }

  #member(member: string): Schemas["MemberStep"] {
    return { ...this.target, member: required("member", member) };
  }
}

export class TableSteps<T extends object = Record<string, unknown>> extends KeySteps {
  /** Requires a condition of a record. */
  check(key: TableKey, condition: Condition<T>): Step<undefined> {
    return checkStep(this.#record(key), condition);
  }

  /** Requires a condition of a record's field. */
  checkField<Field extends keyof T & string>(
    key: TableKey,
    field: Field,
    condition: Condition<T[Field]>,
  ): Step<undefined>;
  /** Requires a condition of a nested field, such as `claimed.day1`. */
  checkField(key: TableKey, path: `${keyof T & string}.${string}`, condition: Condition<unknown>): Step<undefined>;
  checkField(key: TableKey, field: string, condition: Condition<unknown>): Step<undefined> {
    return checkStep(this.#field(key, field), condition);
  }

  /** Returns a record, if it exists. */
  get(key: TableKey): Read<T | undefined> {
    return new Read(this.#record(key), (record: T | null) => record ?? undefined);
  }

  /** Returns a record's field, unless it is absent or null. */
  getField<Field extends keyof T & string>(key: TableKey, field: Field): Read<T[Field] | undefined>;
  /** Returns a nested field, such as `claimed.day1`, unless it is absent or null. */
  getField(key: TableKey, path: `${keyof T & string}.${string}`): Read<unknown>;
  getField(key: TableKey, field: string): Read<unknown> {
    return new Read(this.#field(key, field), (value: unknown) => value ?? undefined);
  }

  /** Writes a record, and returns whether its key is new. Its key fields must not contradict `key`. */
  put(key: TableKey, record: T): Step<boolean> {
    return booleanStep({ put_record: { ...this.#record(key), value: record } });
  }

  /** Adds to a field's 64-bit integer, which starts at 0, and returns the new value. The record must exist. */
  addToField(
    key: TableKey,
    field: (keyof T & string) | `${keyof T & string}.${string}`,
    amount: number | bigint = 1,
  ): Step<Numeric> {
    return increment(this.#field(key, field), amount);
  }

  /** Deletes a record, and returns whether it existed. */
  delete(key: TableKey): Step<boolean> {
    return booleanStep({ remove: this.#record(key) });
  }

  #record(key: TableKey): { key: string; record: TableKey } {
    return { ...this.target, record: required("record's key", key) };
  }

  #field(key: TableKey, field: string): Target {
    return { ...this.#record(key), field: required("field", field) };
  }
}

export class FeedSteps<T = string> extends KeySteps {
  readonly #codec: Codec<T>;

  constructor(name: string, codec: Codec<T>) {
    super(name);
    this.#codec = codec;
  }

  /** Returns this feed with JSON values. Their type is not checked at run time. */
  json<Value = unknown>(): FeedSteps<Value> {
    return new FeedSteps(this.target.key, jsonCodec());
  }

  /** Requires a condition of the entry with this key. `equals` compares the encoded text. */
  check(key: string, condition: Condition<T>): Step<undefined> {
    const encoded = "equals" in condition ? { ...condition, equals: this.#codec.encode(condition.equals) } : condition;
    return checkStep(this.#entry(key), encoded);
  }

  /** Returns the value of the entry with this key, if it exists. */
  value(key: string): Read<T | undefined> {
    return new Read(this.#entry(key), (value: unknown) => (value === null ? undefined : this.#codec.decode(value)));
  }

  /** Returns the length, the head and the retention, if the feed exists. */
  info(): Read<Schemas["FeedInfo"] | undefined> {
    return new Read(this.target, decodeFeed);
  }

  /** Appends an entry, and returns its number. */
  add(value: T): Step<number> {
    const entry = { ...this.target, value: this.#codec.encode(value) };
    return new Step({ put_entry: entry }, ({ eid }: Schemas["WrittenEntry"]) => eid);
  }

  /** Replaces the entry with this key, or adds it. */
  put(key: string, value: T): Step<Schemas["WrittenEntry"]> {
    return new Step({ put_entry: { ...this.#entry(key), value: this.#codec.encode(value) } }, (written) => written);
  }

  /** Removes the entry with this key, and returns whether it existed. */
  remove(key: string): Step<boolean> {
    return booleanStep({ remove: this.#entry(key) });
  }

  #entry(key: string): Target {
    return { ...this.target, entry: required("entry's key", key) };
  }
}

export class ScoreSteps extends KeySteps {
  readonly #period: string | null;

  constructor(name: string, period: string | null = null) {
    super(name);
    this.#period = period;
  }

  /** Requires a condition of a member's score. A number is compared with `column`, or else with the first column. */
  check(member: string, condition: Condition<Score>, options: Optional<{ column: string }> = {}): Step<undefined> {
    return checkStep({ ...this.#member(member), column: options.column ?? null }, condition);
  }

  /** Returns the columns of a member's score, if it has one. */
  score(member: string): Read<Numeric[] | undefined> {
    return new Read(this.#member(member), decodeScore);
  }

  /** Submits a score to all open periods. */
  submit(mode: Mode, member: string, score: Score, options: ScoreOptions = {}): Step<SubmitResult> {
    const submit = { ...this.target, mode, member, score, data: options.data ?? null, period: this.#period };
    return new Step({ submit }, (result) => result);
  }

  /** Replaces the member's score. */
  set(member: string, score: Score, options?: ScoreOptions): Step<SubmitResult> {
    return this.submit("set", member, score, options);
  }

  /** Adds to the member's score. */
  add(member: string, score: Score, options?: ScoreOptions): Step<SubmitResult> {
    return this.submit("add", member, score, options);
  }

  /** Keeps the better of the stored score and this one. */
  best(member: string, score: Score, options?: ScoreOptions): Step<SubmitResult> {
    return this.submit("best", member, score, options);
  }

  #member(member: string): Target {
    return { ...this.target, member: required("member", member), period: this.#period };
  }
}

export class BoardSteps extends ScoreSteps {
  /** Selects a period instead of the board's first. For a submit, it must still be open. */
  period(period: string): ScoreSteps {
    return new ScoreSteps(this.target.key, period);
  }

  /** Removes a member from the open periods, and returns whether it had an entry. */
  remove(member: string): Step<boolean> {
    return booleanStep({ remove_score: { ...this.target, member } });
  }
}

/** Refuses the names that a handle couldn't read. */
function wholeKey(name: string): { key: string } {
  return { key: pathName("name", name) };
}

/** Refuses a missing argument, without which a step would address the whole key. */
function required<T>(role: string, value: T): T {
  if (value === undefined || value === null) throw invalid(`the ${role} is missing`);
  return value;
}

function increment(target: Target, amount: number | bigint): Step<Numeric> {
  if (typeof amount === "bigint" ? BigInt.asIntN(64, amount) !== amount : !Number.isSafeInteger(amount))
    throw invalid(`the amount must be an exact 64-bit integer, not ${amount}`);
  return new Step({ increment: { ...target, by: amount as number } }, ({ sum }: Schemas["StepSum"]) => sum);
}
