// What a live view follows, which topics fit one stream, and which events belong to each.

import { invalid } from "./error.js";
import type { ServerEvent } from "./events.js";
import { type Query, searchParams } from "./request.js";

/** A node's limit for the views of boards in a stream. Feeds count too, which limits their reloads. */
const TOPICS_MAX = 100;
/** Proxies commonly limit a URL to 8 KiB, and the token needs a part of that. */
const QUERY_LENGTH_MAX = 6_000;
/** In the order in which a node assigns the periods. */
const KINDS = ["top", "around", "among", "cohort"] as const;

export interface BoardTopic {
  kind: (typeof KINDS)[number];
  board: string;
  period: string | undefined;
  /** The number of best entries, or of neighbours. */
  size?: number;
  member?: string;
  friends?: string[];
}
export type FeedTopic = Pick<Query<"stream_events">, "feed" | "timeline">;
export type Topic = BoardTopic | FeedTopic;

/** The fields that say where an event is from. */
export type Origin = { feed?: string; board?: string; period?: { id: string } };

export function isBoard(topic: Topic): topic is BoardTopic {
  return "board" in topic;
}

/** Refuses the mistakes that a node wouldn't notice among other topics. */
export function checkTopic(topic: Topic): void {
  const names = isBoard(topic) ? [topic.board] : (topic.feed ?? [topic.timeline]);
  if (names.length === 0 || names.some((it) => it === undefined || /\p{Surrogate}/u.test(it)))
    throw invalid("a live view needs a name that is valid Unicode text");
  if (isBoard(topic) && topic.kind !== "top" && topic.member === undefined)
    throw invalid("this live view needs a member");
  if (isBoard(topic) && topic.kind === "top" && !/^[1-9]\d*$/.test(String(topic.size)))
    throw invalid(`\`top\` must be a positive integer, not ${topic.size}`);
}

/** Returns whether a stream of `others` can also follow `topic`. */
export function fits(topic: Topic, others: Topic[]): boolean {
  return (
    others.length < TOPICS_MAX &&
    others.every((other) => areCompatible(topic, other)) &&
    String(searchParams(queryOf([...others, topic]))).length <= QUERY_LENGTH_MAX
  );
}

/** A stream has either feeds or one timeline, one member, and one list of friends. */
function areCompatible(a: Topic, b: Topic): boolean {
  if (!isBoard(a)) return isBoard(b) || a.timeline === b.timeline;
  if (!isBoard(b)) return true;
  if (differ(a.member, b.member) || differ(JSON.stringify(a.friends), JSON.stringify(b.friends))) return false;
  if (a.kind !== b.kind || a.board !== b.board) return true;
  // Only the period's id tells such events apart. A shorter top is a part of a longer one.
  return a.period === b.period ? a.kind === "top" || a.size === b.size : differ(cycle(a.period), cycle(b.period));
}

/** Returns the query of a stream that follows compatible topics. */
export function queryOf(topics: Topic[]): Query<"stream_events"> {
  const feeds = topics.flatMap((it) => (isBoard(it) ? [] : [it]));
  const bySize = topics.filter(isBoard).sort((a, b) => (a.size ?? 0) - (b.size ?? 0));
  const largest = [...new Map(bySize.map((it) => [JSON.stringify([it.kind, it.board, it.period]), it])).values()];
  const of = (kind: BoardTopic["kind"]): BoardTopic[] => largest.filter((it) => it.kind === kind);
  return {
    feed: [...new Set(feeds.flatMap((it) => it.feed ?? []))],
    timeline: feeds[0]?.timeline,
    board: of("top").map((it) => it.board),
    top: of("top").flatMap((it) => it.size ?? []),
    around: of("around").map((it) => it.board),
    neighbours: of("around").flatMap((it) => it.size ?? []),
    among: of("among").map((it) => it.board),
    friend: of("among")[0]?.friends,
    cohort: of("cohort").map((it) => it.board),
    member: largest.find((it) => it.kind !== "top")?.member,
    period: KINDS.flatMap(of).map((it) => it.period ?? ""),
  };
}

/** Returns whether an event of a shared stream belongs to `topic`. */
export function matches(topic: Topic, { event, data }: ServerEvent): boolean {
  const { feed, board, period } = data as Origin;
  if (isBoard(topic))
    return event === topic.kind && board === String(topic.board) && !differ(cycle(topic.period), cycle(period?.id));
  return board === undefined && (feed === undefined || (topic.feed?.some((it) => String(it) === feed) ?? true));
}

/** Returns the kind of a period, such as `week` for `week:-1`. */
function cycle(period: string | undefined): string | undefined {
  return period?.match(/^(all|hour|day|week|month|year|season)\b/)?.[0];
}

/** Returns whether both values are known, and differ. */
function differ(a: string | undefined, b: string | undefined): boolean {
  return a !== undefined && b !== undefined && a !== b;
}
