// The Command line view: runs commands of the Redis port as the logged-in user.

import { get, post } from "./api.js";
import { make, panel } from "./dom.js";
import { database, databases, selectDatabase, user } from "./session.js";

/** The number of commands in the history and in the transcript. */
const [HISTORY_MAX, TRANSCRIPT_MAX] = [200, 100];
/** The request timeout in ms, a little above the node's own. */
const TIMEOUT = 65_000;
const HELP = `Type a command as in redis-cli. Up and Down recall earlier commands, and Tab completes a command's name.
HELP command shows its syntax, SELECT n switches the database, and CLEAR clears the screen.`;

/** The commands that need a confirmation, with what they do. */
const DESTRUCTIVE = [
  [/^FLUSHALL\b/, "This deletes all keys of all databases."],
  [/^FLUSHDB\b/, "This deletes all keys of this database."],
  [/^SWAPDB\b/, "This swaps all keys of two databases."],
  [/^RING\.(LEAVE|REMOVE|PLACE|QUORUM|CANCEL|UPGRADE)\b/, "This changes the ring."],
  [/^RING\.WRITES STOP\b/, "This blocks all writes in the cluster."],
  [/^RING\.SWITCH\b/, "This stops all writes in the cluster, in favour of a standby."],
  [/^RING\.PROMOTE\b/, "This makes a standby accept writes, and can't be undone."],
  [/^RING\.RESUME FORCE\b/, "This accepts writes again, although another cluster may have replaced this one."],
  [/^BOARD\.ERASEALL\b/, "This erases a member from all boards and leaderboards under the prefix."],
  [/^ACL DELUSER\b/, "This removes users."],
  [/^CLIENT KILL\b/, "This disconnects clients."],
  [/^SCRIPT FLUSH\b/, "This deletes all stored scripts."],
  [/^(FT|SEARCH)\.DROP/, "This deletes a search index."],
];
/** Matches a line up to where a password may follow, even if the command is mistyped. */
const BEFORE_SECRET = /^\W*(AUTH|HELLO|MIGRATE|CONFIG\W+SET)\b|^.*?\bSETUSER\b|^\W*ACL\b.*?(?=[<>#!])/i;

/** Returns the address of this view, with `command` typed in but not run. */
export const cliHash = (command) => `#cli/${encodeURIComponent(command)}`;

/** Returns a line's words in upper case, without quotes. */
const words = (line) => line.toUpperCase().replace(/["']/g, "").trim().split(/\s+/);

/** The transcript, which is kept while other views are open. */
const transcript = make("div", { class: "terminal", role: "log", "aria-label": "Output", tabindex: 0 }, make("pre", { class: "quiet" }, HELP));
/** The commands that the node offers, by name. */
let catalog = new Map();

/** Returns the user's history. It is kept for as long as the browser tab is open. */
function history() {
  const name = `history of ${user.name}`;
  let lines = [];
  try { lines = JSON.parse(sessionStorage.getItem(name)) ?? []; } catch { /* Storage is disabled. */ }
  let [at, draft] = [lines.length, ""];
  return {
    add(line) {
      if (line && lines.at(-1) !== line) lines = [...lines, line].slice(-HISTORY_MAX);
      at = lines.length;
      try { sessionStorage.setItem(name, JSON.stringify(lines)); } catch { /* Storage is disabled or full. */ }
    },
    /** Moves by `step` lines from the text `current`, and returns the line there. */
    move(step, current) {
      if (at === lines.length) draft = current;
      at = Math.min(Math.max(at + step, 0), lines.length);
      return lines[at] ?? draft;
    },
  };
}

const usage = ({ name, syntax, summary }) => `${name} ${syntax}`.trim() + `\n${summary}`;
const completions = (start) => [...catalog.keys()].filter((name) => name.startsWith(start.toUpperCase()));

/** Runs a line, and returns its `output` and `is_error`. */
async function execute(line) {
  const [name, argument] = words(line);
  if (name === "HELP") return { output: !argument ? HELP : completions(argument).map((it) => usage(catalog.get(it))).join("\n\n") || "No such command." };
  if (name === "SELECT") {
    if (!databases().map(String).includes(argument)) return { output: `(error) Select one of the databases ${databases().join(", ")}.`, is_error: true };
    selectDatabase(argument);
    return { output: "OK" };
  }
  const [, warning] = DESTRUCTIVE.find(([pattern]) => pattern.test(words(line).join(" "))) ?? [];
  if (warning && !confirm(`Run ${line}?\n\n${warning}`)) return { output: "Cancelled." };
  try {
    return await post("/v1/commands", JSON.stringify({ command: line }), { timeout: TIMEOUT });
  } catch (error) {
    return { output: `(error) ${error.message}${error.changed === "unknown" ? " The command may or may not have been applied." : ""}`, is_error: true };
  }
}

export function show(view) {
  const lines = history();
  const prompt = `db${database()}>`;
  const hint = make("pre", { class: "quiet hint", id: "hint" });
  const input = make("input", { name: "command", "aria-label": "Command", "aria-describedby": "hint", autocomplete: "off", autocapitalize: "off", spellcheck: "false" });
  /** The last command. Each one waits for its predecessor, so that they run in the order typed. */
  let running = Promise.resolve();

  const showHint = () => {
    const [name] = words(input.value);
    hint.textContent = catalog.has(name) ? usage(catalog.get(name)) : name ? completions(name).slice(0, 12).join("  ") : "";
  };
  const type = (text) => {
    input.value = text;
    showHint();
  };
  const scroll = () => { transcript.scrollTop = transcript.scrollHeight; };

  const submit = (event) => {
    event.preventDefault();
    const line = input.value.trim();
    const [public_part] = BEFORE_SECRET.exec(line) ?? [];
    type("");
    lines.add(public_part ? "" : line);
    if (!line) return;
    if (words(line).join() === "CLEAR") return transcript.replaceChildren();
    const reply = make("pre", { class: "quiet" }, "…");
    transcript.append(make("div", {}, make("pre", { class: "sent" }, `${prompt} ${public_part ? `${public_part.trim()} (hidden)` : line}`), reply));
    while (transcript.children.length > TRANSCRIPT_MAX) transcript.firstChild.remove();
    scroll();
    running = running.then(async () => {
      const { output, is_error } = await execute(line);
      [reply.textContent, reply.className] = [output, is_error ? "bad" : ""];
      scroll();
    });
  };

  input.oninput = showHint;
  input.onkeydown = (event) => {
    const step = { ArrowUp: -1, ArrowDown: 1 }[event.key];
    // Tab moves the focus as usual unless there is something to complete.
    const is_partial = event.key === "Tab" && !event.shiftKey && /^\S+$/.test(input.value);
    const [completion] = is_partial ? completions(input.value) : [];
    if (!step && !completion) return;
    event.preventDefault();
    type(step ? lines.move(step, input.value) : `${completion} `);
  };

  view.replaceChildren(panel("Command line", transcript,
    make("form", { class: "prompt", onsubmit: submit }, make("code", {}, prompt), input, make("button", { class: "main" }, "Run")), hint));
  scroll();
  return {
    open(command) {
      if (command) type(command);
      input.focus();
    },
    async refresh() {
      if (!catalog.size) catalog = new Map((await get("/v1/commands/usage")).commands.map((it) => [it.name, it]));
    },
  };
}
