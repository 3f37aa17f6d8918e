// Keeps a view up to date through server-sent events.

import { inDatabase } from "./api.js";
import { make } from "./dom.js";

const EVENTS = ["ready", "reset", "add", "edit", "remove", "trim", "top"];
/** The minimum time between two reloads, and the time before a retry, in ms. */
const [PAUSE, RETRY] = [200, 3000];

/**
 * A badge that calls `reload` after each event. It has a stream only while it is on a visible page, because a browser
 * opens at most six connections to a server.
 */
class LiveBadge extends HTMLElement {
  #query;
  #source = null;
  #retry;
  #is_stale = false;
  #is_reloading = false;

  connectedCallback() {
    document.addEventListener("visibilitychange", this.#connect);
    this.#connect();
  }

  disconnectedCallback() {
    document.removeEventListener("visibilitychange", this.#connect);
    this.#connect();
  }

  /** Selects what to follow, by the parameters of `/v1/events`. */
  follow(parameters) {
    const query = String(new URLSearchParams(parameters));
    if (query === this.#query) return;
    this.#query = query;
    this.#connect();
  }

  /** Closes the stream, and opens a new one if the badge is visible. */
  #connect = () => {
    clearTimeout(this.#retry);
    this.#source?.close();
    this.#show(false);
    if (!this.isConnected || document.hidden) return;
    this.#source = new EventSource(inDatabase(`/v1/events?${this.#query}`));
    this.#source.onopen = () => this.#show(true);
    this.#source.onerror = this.#fail;
    for (const name of EVENTS) this.#source.addEventListener(name, this.#changed);
  };

  /** Starts again later. The first event of the new stream reloads the view, so nothing is missed. */
  #fail = () => {
    clearTimeout(this.#retry);
    this.#source.close();
    this.#show(false);
    this.#retry = setTimeout(this.#connect, RETRY);
  };

  /** Reloads the view. A burst of events causes one reload per pause. */
  #changed = async () => {
    this.#is_stale = true;
    if (this.#is_reloading) return;
    this.#is_reloading = true;
    while (this.#is_stale && this.isConnected) {
      this.#is_stale = false;
      await this.reload().catch(this.#fail);
      await new Promise((done) => setTimeout(done, PAUSE));
    }
    this.#is_reloading = false;
  };

  #show(is_live) {
    [this.textContent, this.className] = is_live ? ["live", "badge good"] : ["not live", "badge quiet"];
  }
}

customElements.define("live-badge", LiveBadge);

/** Creates a badge that calls `reload` whenever the feed or board in `parameters` changes. */
export function live(parameters, reload) {
  const badge = Object.assign(make("live-badge"), { reload });
  badge.follow(parameters);
  return badge;
}
