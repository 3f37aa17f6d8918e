// The panel for ring changes. Each action asks for confirmation and says how much data it will move.

import { get, path, put, remove } from "./api.js";
import { button, bytes, field, form, make, panel } from "./dom.js";

/** Returns a member's name, with its address if the name is not unique. */
function displayName({ id, name }, { members }) {
  const same = members.filter((member) => member.name === name);
  return same.length > 1 ? `${name} (${same.find((member) => member.id === id)?.address ?? id})` : name;
}

/** Describes the rebalance that a change would cause. */
async function describePlan(ring, change) {
  const plan = await get(`/v1/ring/plan?${new URLSearchParams(change)}`);
  if (!plan.copies) return "No data needs to move.";
  const size = plan.bytes === undefined ? "" : ` (about ${bytes(plan.bytes)})`;
  const members = plan.members.filter((member) => member.gets)
    .map((member) => `${displayName(member, ring)} receives ${member.gets} buckets and will hold ${member.then}.`).sort();
  return [`${plan.copies} bucket replicas${size} will move while the ring keeps serving.`, ...members].join("\n");
}

const confirmed = (...lines) => confirm(lines.join("\n\n"));

/** Returns the panel, and a function that updates it from a ring status. */
export function changes() {
  let ring = null;
  const member = make("select", { name: "member", required: true });
  const chosen = () => ring.members.find(({ id }) => id === member.value) ?? {};
  /** The fingerprint of the selected member when the form was last filled in. */
  let shown = null;
  const fingerprint = () => JSON.stringify(["id", "state", "leaving", "weight", "zone"].map((name) => chosen()[name]));
  const gone = make("input", { type: "checkbox", name: "gone" });
  const gone_label = make("label", {}, gone, " Permanently lost");
  const leave = async () => {
    // Read the selection now, because it may change while the plan is fetched.
    const { id, state, leaving } = chosen();
    const [name, url] = [displayName(chosen(), ring), path("ring", "members", id)];
    if (state === "down" && gone.checked) {
      const copies = ring.quorum.n > 1 ? ", and its replicas are rebuilt from the other nodes" : "";
      if (!confirmed(`Remove ${name} as permanently lost?`, `It stops counting towards quorums immediately${copies}.`, "Never restart it with its old data directory.")) return;
      try {
        await remove(`${url}?gone`);
      } catch (error) {
        if (!/accept/.test(error.message) || !confirmed(error.message, `Remove ${name} anyway?`)) throw error;
        await remove(`${url}?gone&accept_loss`);
      }
      return;
    }
    if (leaving) throw new Error(`${name} is already leaving. To remove it now, tick “Permanently lost”.`);
    const moves = await describePlan(ring, { leave: id });
    if (confirmed(`Decommission ${name}?`, moves, `Stop ${name} only after it has left the ring.`)) {
      await remove(url);
    }
  };

  const quorum = make("input", { name: "quorum", required: true, size: 6, pattern: "auto|\\s*\\d\\s*,\\s*\\d\\s*,\\s*\\d\\s*", title: "Three numbers, e.g. 3,2,2, or auto" });
  const change = async () => {
    const wanted = { quorum: quorum.value };
    const [n, w, r] = wanted.quorum.split(",").map(Number);
    const moves = await describePlan(ring, wanted);
    const [question, effect] = wanted.quorum === "auto"
      ? ["Let the quorum follow the members?", "Each key will have three replicas, or one on each member of a smaller cluster."]
      : [`Change the quorum to ${n},${w},${r}?`, `Each key will have ${n} replicas. A write will need ${w} of them and a read ${r}.`];
    if (confirmed(question, effect, moves)) {
      await put("/v1/ring/quorum", JSON.stringify(wanted));
    }
  };

  const weight = make("input", { name: "weight", type: "number", min: 1, max: 1000, required: true });
  const zone = make("input", { name: "zone", maxLength: 255, placeholder: "none" });
  const move = async () => {
    const { id } = chosen();
    const name = displayName(chosen(), ring);
    const wanted = { weight: Number(weight.value), zone: zone.value };
    const moves = await describePlan(ring, { place: id, ...wanted });
    if (confirmed(`Give ${name} the weight ${wanted.weight} and ${wanted.zone ? `the zone “${wanted.zone}”` : "no zone"}?`, moves)) {
      await put(path("ring", "members", id), JSON.stringify(wanted));
    }
  };
  const placing = form(move, field("Weight", weight, false), field("Zone", zone, false), make("button", {}, "Change weight or zone"));
  const show = () => {
    const { id, state, weight: has, zone: is_in } = chosen();
    shown = fingerprint();
    gone_label.hidden = state !== "down";
    gone.checked = false;
    placing.hidden = !id;
    [weight.value, zone.value] = [has ?? 100, is_in ?? ""];
  };
  member.onchange = show;

  const cancel = button("Cancel rebalance", async () => {
    if (confirmed("Cancel the rebalance?", "Buckets that have moved stay on their new nodes, and the rest stay where they are. A leaving node remains a member.")) {
      await remove("/v1/ring/moving");
    }
  });

  const element = panel("Change the ring",
    form(leave, field("Member", member, false), gone_label, make("button", { class: "danger" }, "Remove from the ring")),
    placing,
    form(change, field("Quorum N,W,R", quorum, false), make("button", {}, "Change the quorum")),
    cancel);
  element.hidden = true;

  const update = (now) => {
    element.hidden = !now;
    if (!now) return;
    const quorum_of = (it) => it && `${it.quorum.n},${it.quorum.w},${it.quorum.r}`;
    // Keep the user's input unless the ring itself has changed.
    if (quorum_of(now) !== quorum_of(ring)) quorum.value = quorum_of(now);
    const choices = now.members.filter(({ leaving, state }) => !leaving || state === "down")
      .map((it) => [it.id, `${displayName(it, now)}${it.state === "down" ? " (down)" : ""}`]);
    // No member is selected until the user picks one, nor after the selected one has left.
    choices.unshift(["", "Choose a node"]);
    if (choices.join() !== [...member.options].map(({ value, textContent }) => [value, textContent]).join()) {
      const before = member.value;
      member.replaceChildren(...choices.map(([value, label]) => make("option", { value, selected: value === before }, label)));
    }
    cancel.hidden = !now.moving;
    ring = now;
    if (fingerprint() !== shown) show();
  };
  return { element, update };
}
