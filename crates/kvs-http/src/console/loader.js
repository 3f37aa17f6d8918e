// A container whose content is loaded from the node.

import { errorBox, make } from "./dom.js";

/**
 * `read` returns the elements to show, if any, and `what` names them in errors. After a transient error, each `refresh`
 * retries. If loads overlap, the one started last wins.
 */
export function loader(what, read) {
  const element = make("div", {});
  let last = 0;
  let last_error = null;
  let retry = async () => {};
  const self = {
    element,
    load(...args) {
      // Disable the old content, which belongs to the previous request.
      element.inert = true;
      last_error = null;
      return run(args);
    },
    refresh: () => retry(),
  };
  async function run(args) {
    const sequence = ++last;
    retry = async () => {};
    try {
      const parts = [await read(...args)].flat(Infinity).filter(Boolean);
      if (sequence !== last) return;
      element.replaceChildren(...parts);
    } catch (error) {
      if (sequence !== last) return;
      if (last_error !== error.message) element.replaceChildren(errorBox(error, what));
      last_error = error.message;
      if (error.is_transient) retry = () => run(args);
    }
    element.inert = false;
  }
  return self;
}
