import { decodeName, stringifyJson } from "./encoding.js";
import { invalid } from "./error.js";
import type { Topic } from "./events.js";
import { Live, type LiveOptions, type Reducer } from "./live.js";
import { type Pages, pages } from "./pages.js";
import { type Ranking, rankingFile } from "./ranking.js";
import { fitsPath, type Query } from "./request.js";
import { runStep } from "./transaction.js";
import type { Transport } from "./transport.js";
import { tx } from "./tx.js";
import type { Numeric, Optional, PageOptions, ReadOptions, Schemas, TextOrBytes, With, WriteOptions } from "./types.js";

/** `among` sends a longer list in the body, because proxies limit URLs. */
const QUERY_LENGTH_MAX = 4_000;

/** One value per column. Integers beyond 2^53 are bigints, in both directions. */
export type Score = Schemas["JsonScore"];
export type Mode = Schemas["SubmitMode"];
export type Rules = Schemas["BoardDeclaration"];
export type Submission = Schemas["Submission"];
export type SubmitResult = With<
  Schemas["SubmitResult"],
  {
    score: Numeric[] | null;
    /** The data of the previous best score. Present only if `best` has replaced it with other data. */
    displaced?: TextOrBytes;
    /** The results in the other open periods. */
    other_periods?: SubmitResult[];
  }
>;
type Entry<M> = { member: M; score: Numeric[]; data: TextOrBytes | null };
export type BoardEntry<M = string> = With<Schemas["BoardEntry"], Entry<M>>;
export type BoardPage<M = string> = With<Schemas["BoardPage"], { entries: BoardEntry<M>[] }>;
export type CohortEntry<M = string> = With<Schemas["CohortEntry"], Entry<M>>;
export type CohortView<M = string> = With<Schemas["CohortView"], { entries: CohortEntry<M>[] }>;
export type Cohort<M = string> = With<Schemas["Cohort"], { entries: CohortEntry<M>[]; period: Schemas["BoardPeriod"] }>;
/** The JSON value of an entry in a feed of closings. Only a board with the rule `winners` adds the last three fields. */
export type Closing<M = string> = {
  board: string;
  period: string;
  members: number;
  starts_ms: number;
  ends_ms: number;
  /** The number of this entry among those of the period, from 1. */
  part?: number;
  /** Whether another entry with winners of the period follows. */
  more?: boolean;
  /** Up to 50 winners. */
  winners?: Winner<M>[];
};
/** One of the best members of a closed period. In a league, it has the rank in its cohort, and the optional fields. */
export type Winner<M = string> = Pick<CohortEntry<M>, "rank" | "member" | "score"> & {
  tier?: number;
  cohort?: number;
  movement?: CohortEntry["movement"];
};

export interface SubmitOptions extends WriteOptions {
  /** Up to 4 KiB to store with the entry, such as a display name. */
  data?: Schemas["TextOrBytes"] | undefined;
}

export interface CorrectOptions extends WriteOptions {
  /** Exactly the periods to change, open or closed. */
  periods: string[];
  /** Adds missing members instead of refusing the correction. */
  create?: boolean | undefined;
}

type View = Optional<{ period: string; shared: boolean }>;
type ScoreRange = Optional<{ min: Score; max: Score }>;

/** A live ranking. It has no period while the board doesn't exist. */
export type LiveBoard<M = string> = Live<{
  entries: (Pick<BoardEntry<M>, "rank" | "member" | "score"> & { data?: TextOrBytes })[];
  period?: Schemas["BoardPeriod"];
}>;
export type LiveCohort<M = string> = Live<Partial<CohortView<M>> & { entries: CohortEntry<M>[] }>;

/** A leaderboard with declared rules. `M` is the type of members in responses: a string, unless a Rust program chose another. */
export class Board<M = string> {
  readonly name: string;
  readonly #transport: Transport;
  readonly #view: View;

  constructor(transport: Transport, name: string, view: View = {}) {
    this.name = name;
    this.#transport = transport;
    this.#view = view;
  }

  /**
   * Selects a period, such as `all`, `week:-1` or `season:3`. The default is the first that the board declares.
   * `remove`, `clear` and `erase` are then refused if they would change other periods too.
   */
  period(period: string): Board<M> {
    return new Board(this.#transport, this.name, { ...this.#view, period });
  }

  /** Selects shared ranks, in which equal scores have the same rank: 1, 1, 3. */
  shared(): Board<M> {
    return new Board(this.#transport, this.name, { ...this.#view, shared: true });
  }

  /** Creates the board. Returns false if it has these rules already, and fails with `conflict` if it has others. */
  async declare(rules: Rules, options?: WriteOptions): Promise<boolean> {
    return (await this.#transport.call("declare_board", { path: [this.name], json: rules }, options)).created;
  }

  /** Returns the rules and the readable periods. */
  async info(options?: ReadOptions): Promise<Schemas["BoardInfo"]> {
    const info = await this.#transport.call("get_board", { path: [this.name] }, options);
    return { ...info, closings: decodeName(info.closings) };
  }

  /** Changes `keep`, `limit` and `winners` now, and a league's rules from its next period. Returns whether any were different. */
  async alter(changes: Schemas["Alter"], options?: WriteOptions): Promise<boolean> {
    return (await this.#transport.call("alter_board", { path: [this.name], json: changes }, options)).altered;
  }

  /** Submits a score to all open periods. Fails with `conflict` if the selected period has closed. */
  submit(mode: Mode, member: string, score: Score, options: SubmitOptions = {}): Promise<SubmitResult> {
    const json = { mode, score, data: options.data ?? null };
    if (!fitsPath(member))
      return this.submitAll(mode, [{ member, score, data: json.data }], options).then(([it]) => it as SubmitResult);
    return this.#transport.call("submit_score", { path: [this.name, member], query: this.#view, json }, options);
  }

  /** Replaces the member's score. */
  set(member: string, score: Score, options?: SubmitOptions): Promise<SubmitResult> {
    return this.submit("set", member, score, options);
  }

  /** Adds to the member's score. */
  add(member: string, score: Score, options?: SubmitOptions): Promise<SubmitResult> {
    return this.submit("add", member, score, options);
  }

  /**
   * Keeps the better of the stored score and this one. Each period's result has the replaced data as `displaced`.
   * Don't delete what that data points to if the result has `keep_displaced`, because a closed period may still have it.
   */
  best(member: string, score: Score, options?: SubmitOptions): Promise<SubmitResult> {
    return this.submit("best", member, score, options);
  }

  /** Submits up to 1,000 scores atomically. */
  async submitAll(mode: Mode, entries: Submission[], options: WriteOptions = {}): Promise<SubmitResult[]> {
    const args = { path: [this.name], query: this.#view, json: { mode, entries } };
    return (await this.#transport.call("submit_scores", args, options)).results;
  }

  /** Like `submitAll`, but cheaper, because it computes no ranks. */
  submitUnranked(mode: Mode, entries: Submission[], options: WriteOptions = {}): Promise<Schemas["BoardUpdated"]> {
    const args = { path: [this.name], query: { period: this.#view.period }, json: { mode, entries } };
    return this.#transport.call("submit_unranked", args, options);
  }

  /** Changes scores in the named periods atomically. */
  correct(mode: Mode, entries: Submission[], options: CorrectOptions): Promise<Schemas["BoardUpdated"]> {
    const json = { mode, entries, periods: options.periods, create: options.create ?? false };
    return this.#transport.call("correct_scores", { path: [this.name], json }, options);
  }

  /**
   * Replaces all entries of one period atomically, and returns the number of given entries. The client first collects
   * them in memory, up to 1 GiB. A concurrent write fails the call, unless `force` discards that write.
   * In a league, the period must be closed. It keeps its seats and moves, and takes no new members.
   */
  async replace(entries: Ranking, options: WriteOptions & Optional<{ force: boolean }> = {}): Promise<number> {
    const fields = (await this.info(options)).rules.columns.map((_, at) => `score${at}`);
    const content = await rankingFile(entries, fields, options.signal);
    const query = { as: "board", replace: true, force: options.force, period: this.#view.period, score: fields.join() };
    return (await this.#transport.call("import_entity", { path: [this.name], query, content }, options)).records;
  }

  /** Replaces the member's data in one period or all, and returns those periods. */
  async setData(member: string, data: Schemas["TextOrBytes"], options: WriteOptions = {}): Promise<string[]> {
    const args = { path: [this.name, member], query: { period: this.#view.period }, json: { data } };
    return (await this.#transport.find("set_member_data", args, options))?.periods ?? [];
  }

  /** Removes a member from the open periods, and returns whether it had an entry. */
  async remove(member: string, options?: WriteOptions): Promise<boolean> {
    if (!fitsPath(member) && !this.#view.period)
      return runStep(this.#transport, tx.board(this.name).remove(member), options);
    const args = { path: [this.name, member], query: { period: this.#view.period } };
    return this.#transport.remove("remove_board_member", args, options);
  }

  /** Removes a member from all periods, and returns those that had it. */
  async erase(member: string, options?: WriteOptions): Promise<string[]> {
    const args = { path: [this.name], query: { period: this.#view.period }, json: { member } };
    return (await this.#transport.call("erase_member", args, options)).periods;
  }

  /** Removes all members from the open periods, and returns their number. */
  async clear(options?: WriteOptions): Promise<number> {
    const args = { path: [this.name], query: { period: this.#view.period } };
    return (await this.#transport.call("clear_board", args, options)).removed;
  }

  /** Closes the open season, which must have this number, and opens the next. */
  closeSeason(season: number, options?: WriteOptions): Promise<Schemas["BoardPeriod"]> {
    return this.#transport.call("close_season", { path: [this.name, season] }, options);
  }

  /** Puts a member into a tier of the league now, and returns the tier that it had. The member keeps its score. */
  async setTier(member: string, tier: number, options?: WriteOptions): Promise<number> {
    return (await this.setTiers([{ member, tier }], options))[0] as number;
  }

  /** Like `setTier` for up to 1,000 members, atomically and in order. */
  async setTiers(entries: Schemas["MemberTier"][], options?: WriteOptions): Promise<number[]> {
    if (this.#view.period) throw invalid("tiers are always set in the open period; use the board without `period()`");
    return (await this.#transport.call("set_tiers", { path: [this.name], json: { entries } }, options)).tiers_before;
  }

  /** Returns the member's entry, if it has one. */
  async get(member: string, options?: ReadOptions): Promise<BoardEntry<M> | undefined> {
    return (await (fitsPath(member) ? this.around(member, 0, options) : this.among([member], options)))?.entries[0];
  }

  /** Returns the member's rank, if it has one. The best is 1. */
  async rank(member: string, options: ReadOptions = {}): Promise<number | undefined> {
    if (!fitsPath(member)) return (await this.get(member, options))?.rank;
    return (await this.#transport.find("get_board_rank", { path: [this.name, member], query: this.#view }, options))
      ?.rank;
  }

  /** Returns the best entries, up to 1,000. */
  top(limit: number = 10, options: ReadOptions = {}): Promise<BoardPage<M>> {
    const query = { ...this.#view, limit };
    return this.#transport.call("get_board_top", { path: [this.name], query }, options) as Promise<BoardPage<M>>;
  }

  /** Returns up to 1,000 entries from the position `from`, optionally within a range of scores or the best `percent`. */
  page(
    from: number,
    limit: number,
    options: ReadOptions & ScoreRange & { percent?: number } = {},
  ): Promise<BoardPage<M>> {
    const query = { ...this.#view, ...range(options), percent: options.percent, from, limit };
    return this.#transport.call("list_board_members", { path: [this.name], query }, options) as Promise<BoardPage<M>>;
  }

  /** Lists the ranking. All pages are of one period, even if it closes in between. */
  entries(options: PageOptions & ScoreRange & { percent?: number } = {}): Pages<BoardEntry<M>> {
    return pages(async (at?: { from: number; period: string }) => {
      const board = at ? this.period(at.period) : this;
      const { entries, next, period } = await board.page(at?.from ?? 1, options.pageSize ?? 100, options);
      return [entries, next === null ? null : { from: next, period: period.id }];
    });
  }

  /** Returns a member with its neighbours on each side. `fill` keeps the page's size near an end of the ranking. */
  async around(
    member: string,
    neighbours: number = 2,
    options: ReadOptions & { fill?: boolean } = {},
  ): Promise<BoardPage<M> | undefined> {
    const args = { path: [this.name, member], query: { ...this.#view, around: neighbours, fill: options.fill } };
    return (await this.#transport.find("get_board_member", args, options)) as BoardPage<M> | undefined;
  }

  /** Ranks up to 1,000 members, such as a player's friends. */
  among(members: string[], options: ReadOptions = {}): Promise<BoardPage<M>> {
    const [path, query] = [[this.name], this.#view];
    const isShort = String(new URLSearchParams(members.map((it) => ["member", it]))).length <= QUERY_LENGTH_MAX;
    const page =
      isShort || this.#transport.credentials.isToken
        ? this.#transport.call("rank_among", { path, query: { ...query, member: members } }, options)
        : this.#transport.call("rank_among_many", { path, query, json: { members } }, options);
    return page as Promise<BoardPage<M>>;
  }

  /** Returns the number of members. */
  async len(options: ReadOptions = {}): Promise<number> {
    const query = { period: this.#view.period };
    return (await this.#transport.call("get_board_len", { path: [this.name], query }, options)).count;
  }

  /** Counts the members in an inclusive range of scores. */
  async count(options: ReadOptions & ScoreRange = {}): Promise<number> {
    const query = { period: this.#view.period, ...range(options) };
    return (await this.#transport.call("count_board_members", { path: [this.name], query }, options)).count;
  }

  /** Returns the member's tier and its cohort's table in a league. */
  cohort(member: string, options: ReadOptions = {}): Promise<CohortView<M>> {
    const args = { path: [this.name, member], query: { period: this.#view.period } };
    return this.#transport.call("get_cohort", args, options) as Promise<CohortView<M>>;
  }

  /** Returns the member's cohort in the last closed period, if it played. */
  result(member: string, options: ReadOptions = {}): Promise<CohortView<M> | undefined> {
    const args = { path: [this.name, member], query: { period: this.#view.period } };
    return this.#transport.find("get_league_result", args, options) as Promise<CohortView<M> | undefined>;
  }

  /** Lists all cohorts of the last closed period. */
  results(options: PageOptions = {}): Pages<Cohort<M>> {
    return pages(async (at?: { cursor: number; period: string }) => {
      const args = { path: [this.name], query: { period: this.#view.period, limit: options.pageSize, ...at } };
      const { cohorts, next, period } = await this.#transport.call("list_league_results", args, options);
      return [
        cohorts.map((it) => ({ ...it, period }) as Cohort<M>),
        next === null ? null : { cursor: next, period: period.id },
      ];
    });
  }

  /** Keeps the best entries current: 10 by default, and up to 1,000. */
  live(options: LiveOptions & { top?: number } = {}): LiveBoard<M> {
    return this.#live({ board: [this.name], top: [options.top ?? 10] }, options);
  }

  /** Keeps a member and its neighbours on each side current. */
  liveAround(member: string, neighbours: number = 2, options: LiveOptions = {}): LiveBoard<M> {
    return this.#live({ around: [this.name], member, neighbours: [neighbours] }, options);
  }

  /** Keeps the ranking of a member and its friends current. */
  liveAmong(member: string, friends: string[], options: LiveOptions = {}): LiveBoard<M> {
    return this.#live({ among: [this.name], member, friend: [friends].flat() }, options);
  }

  /** Keeps the member's cohort current. */
  liveCohort(member: string, options: LiveOptions = {}): LiveCohort<M> {
    return this.#live({ cohort: [this.name], member }, options);
  }

  /** Each event of a board carries the view's whole state. A reconnect repeats it. */
  #live<State extends { entries: unknown[] }>(part: Topic, options: LiveOptions): Live<State> {
    if (this.#view.shared) throw invalid("a live view has no shared ranks");
    const topic = { ...part, period: [this.#view.period ?? ""] };
    let shown = "";
    const reduce: Reducer<State> = (state, event) => {
      const next = event.data as State;
      const before = shown;
      shown = stringifyJson(next);
      return shown === before ? state : next;
    };
    return new Live(this.#transport, topic, { entries: [] as unknown[] } as State, reduce, options);
  }
}

function range({ min, max }: ScoreRange): Query<"count_board_members"> {
  return { min: min?.toString(), max: max?.toString() };
}
