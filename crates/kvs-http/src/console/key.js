// Key names. The console holds them in the escaped form of `/v1/keys`, with `\xNN` for a byte and `\\` for a backslash.

/** Returns the address of the Data view for an escaped key or prefix. */
export const keyHash = (key) => key ? `#data/${encodeURIComponent(key)}` : "#data";

/** Escapes a name that another route has returned. */
export const escaped = (name) => name.replaceAll("\\", "\\\\");

/** Returns the name of a key for use in a URL path, or null if it isn't UTF-8 or a browser would normalize it away. */
export function pathName(key) {
  const encoded = encodeURIComponent(key).replace(/%5C(?:%5C|x([0-9a-f]{2}))/g, (_, byte = "5C") => `%${byte}`);
  try {
    return /^\.{0,2}$/.test(key) ? null : decodeURIComponent(encoded);
  } catch {
    return null;
  }
}

/** Quotes a key for the command line. */
export const quoted = (key) => `"${key.replaceAll('"', '\\"')}"`;

/** Returns whether a search is a glob pattern instead of a prefix. */
export const isPattern = (search) => /[*?[]/.test(search);

/** Returns the search that lists the keys under `prefix`, even if the prefix contains wildcards. */
export const searchUnder = (prefix) => isPattern(prefix) ? `${prefix.replace(/[*?[]/g, "\\$&")}*` : prefix;
