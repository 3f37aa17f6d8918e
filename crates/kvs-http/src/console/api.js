// The client for the node's HTTP API.

/** The request timeout in ms. A hung node still accepts connections but never responds. */
const TIMEOUT = 30_000;

/** Shows the node that a request is the console's own, even if a reverse proxy has rewritten its `Host`. */
const HEADERS = { "Kvs-Console": "1" };

/** The selected database, from the page's `db` parameter. */
export const DATABASE = Number(new URLSearchParams(location.search).get("db")) || 0;

/** Adds the selected database to the URL of a route that takes one. */
export function inDatabase(url) {
  if (!DATABASE || !/^\/console\/api\/keys|^\/v1\/(?!(archives|backups|commands\/usage|jobs|nodes|records|ring|slowlog|top|users|whoami)\b)/.test(url)) return url;
  return `${url}${url.includes("?") ? "&" : "?"}db=${DATABASE}`;
}

/** A failed request. Status 0 means that there was no response. */
export class ApiError extends Error {
  constructor(status, message, { changed, retry = false } = {}) {
    super(message);
    this.status = status;
    /** "unknown" if the request may have been applied despite the error. */
    this.changed = changed;
    /** Whether a retry may succeed. */
    this.is_transient = retry || status === 0 || status === 503;
  }
}

function responseError(method, status, text) {
  let body = null;
  try { body = JSON.parse(text); } catch { /* The body is not JSON. */ }
  // The node's errors are JSON. A reverse proxy sends its own as HTML pages.
  if (!body && (status === 502 || status === 504)) return networkError(method);
  if (!body && status === 413) return new ApiError(status, "The request is too large for the proxy in front of the node.");
  const plain = text.startsWith("<") ? "" : text;
  return new ApiError(status, body?.error ?? (plain || `The request failed with status ${status}.`), body ?? {});
}

const networkError = (method, why = "The node is not responding.") =>
  new ApiError(0, why, { changed: method === "GET" ? "no" : "unknown" });

/** Rejects empty, "." and ".." path segments, which the browser would normalize into a different URL. */
function check(path) {
  if (/\/(\.\.?)?(\/|$)/.test(path.split("?")[0])) {
    throw new Error("A browser cannot request a name that is empty, “.” or “..”. Use the command line instead.");
  }
}

async function send(method, path, read, { body, timeout = TIMEOUT } = {}) {
  check(path);
  let response, text;
  try {
    response = await fetch(inDatabase(path), { method, body, headers: HEADERS, signal: AbortSignal.timeout(timeout) });
    if (response.ok) return await read(response);
    text = await response.text();
  } catch (error) {
    throw networkError(method, error.name === "TimeoutError" ? `The node did not respond within ${timeout / 1000} s.` : undefined);
  }
  throw responseError(method, response.status, text);
}

/** Parses JSON. A number that JavaScript would alter, such as an integer above 2^53, keeps its text. */
export const parseExact = (text) => JSON.parse(text, (_, value, context) => {
  if (typeof value !== "number") return value;
  if (context) return String(value) === context.source ? value : JSON.rawJSON(context.source);
  if (Math.abs(value) > Number.MAX_SAFE_INTEGER) throw new Error("This browser would round a large number. Update the browser, or use the command line.");
  return value;
});

const json = (response) => response.json();
const nothing = () => {};

export const get = (path, options) => send("GET", path, json, options);
export const getText = (path, options) => send("GET", path, (response) => response.text(), options);
/** Like `get`, for a response with stored JSON, whose numbers must keep every digit. */
export const getExact = (path) => getText(path).then(parseExact);
export const put = (path, body = "") => send("PUT", path, nothing, { body });
export const post = (path, body, options) => send("POST", path, json, { body, ...options });
export const remove = (path) => send("DELETE", path, nothing);

/** Runs a command of the Redis port, and throws its error reply. Each word is one argument, whatever it contains. */
export async function command(...words) {
  const quote = (word) => `"${word.replace(/["\\\0-\x1f]/g, (it) => `\\x${it.charCodeAt(0).toString(16).padStart(2, "0")}`)}"`;
  await post("/v1/commands", JSON.stringify({ command: words.map(quote).join(" ") })).catch((error) => {
    error.message = error.message.replace(/^ERR /, "");
    throw error;
  });
}

/** Returns a value's bytes and its TTL in seconds, or null if it has no TTL. */
export const getValue = (path) => send("GET", path, async (response) => {
  const seconds = response.headers.get("kvs-expires-in");
  const is_text = response.headers.get("content-type")?.startsWith("text/") ?? false;
  return { bytes: new Uint8Array(await response.arrayBuffer()), is_text, seconds: seconds === null ? null : Number(seconds) };
  // The value may be several MiB, so allow more time.
}, { timeout: 4 * TIMEOUT });

/** Uploads a file without a timeout, reporting the bytes sent to `onProgress`. */
export function upload(path, file, onProgress) {
  check(path);
  return new Promise((done, fail) => {
    const request = new XMLHttpRequest();
    request.open("PUT", inDatabase(path));
    for (const header of Object.entries(HEADERS)) request.setRequestHeader(...header);
    request.upload.onprogress = ({ loaded }) => onProgress(loaded);
    request.onload = () => request.status < 300 ? done() : fail(responseError("PUT", request.status, request.responseText));
    request.onerror = () => fail(networkError("PUT"));
    request.send(file);
  });
}

/** Returns the result of `work`, or null if it fails with `status`. */
export async function orNull(work, status = 404) {
  try {
    return await work;
  } catch (error) {
    if (error.status === status) return null;
    throw error;
  }
}

/** Builds a `/v1` URL with each name encoded as one path segment. */
export const path = (...names) => "/v1/" + names.map(encodeURIComponent).join("/");

/** Fetches the Prometheus metrics as a list of { name, labels, value }. */
export async function metrics() {
  const lines = (await getText("/metrics")).split("\n");
  return lines.filter((line) => line && line[0] !== "#").map((line) => {
    const space = line.lastIndexOf(" ");
    const [, name, pairs = ""] = /^([^{]+)(?:\{(.*)\})?$/.exec(line.slice(0, space)) ?? [null, line];
    const labels = Object.fromEntries([...pairs.matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g)].map(([, key, value]) => [key, value]));
    return { name, labels, value: Number(line.slice(space + 1)) };
  });
}
