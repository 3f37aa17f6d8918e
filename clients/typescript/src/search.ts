import { type Pages, pages } from "./pages.js";
import type { Transport } from "./transport.js";
import type { CallOptions, Optional, PageOptions, Schemas, With, WriteOptions } from "./types.js";

/** A node returns no hits beyond this offset. */
const HITS_MAX = 10_000;

export type SearchHit<T> = With<Schemas["SearchHit"], { document: T }>;

export type SearchOptions = CallOptions &
  Optional<{
    /** Text from a search box. It has no syntax, and typos are tolerated. */
    text: string;
    /** A query such as `salzburg AND goals:[5 TO *]`. With `text`, it filters the hits. */
    query: string;
    /** With `text`: the weights of text fields. */
    weights: Record<string, number>;
    /** With `text`: a numeric field that orders equally good hits. */
    tieBreak: string;
    /** Waits until all earlier writes are searchable. */
    fresh: boolean;
    sort: string;
    descending: boolean;
    /** Returns HTML snippets with the matched words marked. */
    highlight: boolean;
  }>;

/** A full-text index of documents, or of a table's records. */
export class Index<T extends object = Record<string, unknown>> {
  readonly name: string;
  readonly #transport: Transport;

  constructor(transport: Transport, name: string) {
    this.name = name;
    this.#transport = transport;
  }

  /** Creates the index, unless it exists. */
  async create(declaration: Schemas["IndexDeclaration"], options?: WriteOptions): Promise<void> {
    await this.#transport.call("create_index", { path: [this.name], json: declaration }, options);
  }

  /** Returns the document count and the fields. */
  info(options?: CallOptions): Promise<Schemas["IndexInfo"]> {
    return this.#transport.call("get_index", { path: [this.name] }, options);
  }

  /** Adds or replaces a document. */
  async put(key: string, document: T, options?: WriteOptions): Promise<void> {
    await this.#transport.call("put_document", { path: [this.name, key], json: document }, options);
  }

  /** Deletes a document if it exists. */
  async delete(key: string, options?: WriteOptions): Promise<void> {
    await this.#transport.call("delete_document", { path: [this.name, key] }, options);
  }

  /** Returns one page of hits, best first, and the number of all matches. */
  async search(
    options: SearchOptions & Optional<{ offset: number; limit: number }> = {},
  ): Promise<{ hits: SearchHit<T>[]; total: number }> {
    const { text, fresh, sort, descending, highlight, offset, limit, tieBreak: tie_break } = options;
    const weights =
      options.weights &&
      Object.entries(options.weights)
        .map((pair) => pair.join(":"))
        .join();
    const query = { query: options.query, text, weights, tie_break, fresh, sort, descending, highlight, offset, limit };
    const { hits, total } = await this.#transport.call("search_index", { path: [this.name], query }, options);
    return { hits: hits as SearchHit<T>[], total };
  }

  /** Lists the best 10,000 hits. */
  hits(options: SearchOptions & PageOptions = {}): Pages<SearchHit<T>> {
    return pages(async (offset: number = 0) => {
      const limit = Math.min(options.pageSize ?? 100, HITS_MAX - offset);
      const { hits, total } = await this.search({ ...options, offset, limit });
      return [hits, hits.length > 0 && offset + limit < Math.min(total, HITS_MAX) ? offset + limit : null];
    });
  }
}
