/** A listing that fetches its pages on demand. Each iteration starts again, and is not a snapshot across pages. */
export interface Pages<T> extends AsyncIterable<T> {
  /** Returns the first `limit` items, or all. */
  toArray(limit?: number): Promise<T[]>;
}

/** Creates a listing from a function that returns a page and the cursor of the next one. */
export function pages<T, Cursor>(read: (cursor?: Cursor) => Promise<[T[], Cursor | null | undefined]>): Pages<T> {
  return {
    async *[Symbol.asyncIterator](): AsyncGenerator<T, void> {
      let cursor: Cursor | undefined;
      do {
        const [items, next] = await read(cursor);
        yield* items;
        cursor = next ?? undefined;
      } while (cursor !== undefined);
    },
    async toArray(limit: number = Infinity): Promise<T[]> {
      const items: T[] = [];
      if (limit <= 0) return items;
      for await (const item of this) if (items.push(item) >= limit) break;
      return items;
    },
  };
}
