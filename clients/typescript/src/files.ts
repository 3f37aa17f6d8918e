import { invalid, KvsError } from "./error.js";
import { type Pages, pages } from "./pages.js";
import type { Content } from "./request.js";
import type { Transport } from "./transport.js";
import type { CallOptions, Optional, PageOptions, Schemas, WriteOptions } from "./types.js";

const SILENCE_MS_MAX = 20_000;
/** A download fails after this many responses in a row that break before their first byte. */
const STALLS_MAX = 5;

/** A range of bytes, from `start` up to but excluding `end`. */
export type DownloadOptions = CallOptions & Optional<{ start: number; end: number }>;

/** A directory of files of any size. */
export class Files {
  readonly directory: string;
  readonly #transport: Transport;

  constructor(transport: Transport, directory: string) {
    this.directory = directory;
    this.#transport = transport;
  }

  /** Writes a file, and returns its size. With `ifAbsent`, an existing file causes `precondition_failed`. */
  async put(name: string, content: Content, options: WriteOptions & { ifAbsent?: boolean } = {}): Promise<number> {
    const headers = { "if-none-match": options.ifAbsent ? "*" : undefined };
    return (await this.#transport.call("put_file", { path: [this.directory, name], content, headers }, options)).size;
  }

  /** Appends to a file, and returns its size. If the node dies during the call, the outcome stays unknown: check the size. */
  async append(name: string, content: Content, options?: WriteOptions): Promise<number> {
    return (await this.#transport.call("append_file", { path: [this.directory, name], content }, options)).size;
  }

  /** Copies a file within the directory, and returns its size. */
  async copy(from: string, to: string, options?: WriteOptions): Promise<number> {
    return (
      await this.#transport.call("put_file", { path: [this.directory, to], query: { copy: String(from) } }, options)
    ).size;
  }

  /** Deletes a file, and returns whether it existed. */
  delete(name: string, options?: WriteOptions): Promise<boolean> {
    return this.#transport.remove("delete_file", { path: [this.directory, name] }, options);
  }

  /** Downloads a file into memory. Fails with `not_found` if it doesn't exist. */
  async read(name: string, options?: DownloadOptions): Promise<Blob> {
    const chunks: BlobPart[] = [];
    for await (const chunk of this.stream(name, options)) chunks.push(chunk as BlobPart);
    return new Blob(chunks);
  }

  /** Streams a file. After a failure it resumes at another node, or fails with `precondition_failed` if the file has changed. */
  async *stream(name: string, options: DownloadOptions = {}): AsyncGenerator<Uint8Array, void> {
    let { start = 0, end = Infinity } = options;
    if (!Number.isSafeInteger(start) || start < 0 || end < start || Math.floor(end) !== end)
      throw invalid(`${start} to ${end} is not a range of bytes`);
    let etag: string | undefined;
    for (let stalls = 1; start < end; stalls++) {
      const range = `bytes=${start}-${end === Infinity ? "" : end - 1}`;
      const args = {
        path: [this.directory, name],
        headers: { range: range === "bytes=0-" ? undefined : range, "if-match": etag },
      };
      const [attempt, response] = await this.#transport.send("get_file", args, options, async (...opened) => opened);
      try {
        if (start > 0 && response.status !== 206)
          throw new KvsError("unsupported", `${attempt.node} ignored the range of bytes`);
        etag ??= response.headers.get("etag") ?? undefined;
        for await (const chunk of attempt.chunks(response, SILENCE_MS_MAX)) {
          start += chunk.length;
          stalls = 0;
          yield chunk;
        }
        return;
      } catch (cause) {
        if (!(cause instanceof KvsError && cause.retryable)) throw cause;
        if (stalls >= STALLS_MAX || !etag) throw new KvsError("unavailable", cause.message, { cause });
        this.#transport.avoid(attempt.node);
      } finally {
        attempt.close();
      }
    }
  }

  /** Lists the files, sorted by name. */
  list(options: PageOptions & { prefix?: string } = {}): Pages<Schemas["FileEntry"]> {
    return pages(async (after?: string) => {
      const query = { prefix: options.prefix, after, limit: options.pageSize };
      const { files, more } = await this.#transport.call("list_files", { path: [this.directory], query }, options);
      return [files, more ? files.at(-1)?.name : null];
    });
  }
}
