// The client of kvs for Node and browsers. Start with `Kvs`.

export type * from "./board.js";
export type * from "./boards.js";
export type { ChangesOptions, FeedChange, FeedEntry, LiveFeed, LiveFeedOptions } from "./changes.js";
export { parseJson, stringifyJson } from "./encoding.js";
export { ConditionFailedError, type ErrorCode, KvsError, NotUniqueError, type Outcome } from "./error.js";
export type * from "./feed.js";
export type * from "./files.js";
export type * from "./hash.js";
export { Kvs } from "./kvs.js";
export type { Live, LiveOptions } from "./live.js";
export type { Pages } from "./pages.js";
export type { Ranking } from "./ranking.js";
export type { Content } from "./request.js";
export type * from "./search.js";
export type * from "./set.js";
export type { Condition, Read, Results, Step, Versioned } from "./step.js";
export type * from "./strings.js";
export type * from "./table.js";
export type * from "./timeline.js";
export { issueToken, type TokenOptions } from "./token.js";
export type * from "./tx.js";
export { tx } from "./tx.js";
export type {
  CallOptions,
  KvsOptions,
  Numeric,
  PageOptions,
  ReadOptions,
  ReplyTypes,
  Schemas,
  TextOrBytes,
  WriteOptions,
} from "./types.js";
export type { UpdateOptions } from "./update.js";
