//! Executes a core's actions: sends messages, queues disk writes and completes waiting callers.

use std::sync::Arc;

use kvs_core::StoredRow;
use kvs_core::internal::simulated::Safeguard;
use tokio::time::Instant;

use super::Driver;
use super::snapshots::PageRequest;
use crate::log::bucket::{BucketLog, Checkpoint, Completion, Role, State};
use crate::log::core::{self, Action, Message};
use crate::log::disk::Changes;
use crate::log::disk::writes::Writes;
use crate::log::network::{Item, Urgency};

impl Driver {
    pub(crate) fn execute(
        self: &Arc<Self>,
        bucket: &Arc<BucketLog>,
        state: &mut State,
        action: Action<Writes>,
        page: &mut Vec<StoredRow>,
    ) {
        match action {
            // An earlier action has broken an invariant.
            _ if bucket.is_dead() => {}
            Action::Send { to, mut message } => {
                let (now, mut urgency) = (Instant::now(), Urgency::Immediate);
                if let Message::Append { floor, .. } = &mut message {
                    *floor = state.shared_floor();
                    if state.core.may_lag(to, |node| self.outbox.round_trip(bucket.id, node, now)) {
                        urgency = Urgency::Deferrable;
                    }
                }
                if let Message::Lease { .. } = message {
                    // A lease request must not extend the timeout of an earlier request.
                    state.asked.entry(to).or_insert(now);
                } else if message.is_request() {
                    state.asked.insert(to, now);
                }
                self.send_item(to, Item::new(bucket.id, message, Vec::new()), urgency);
            }
            Action::Persist { number, changes, sync } => {
                let rows =
                    if changes.install.is_some() { std::mem::take(page) } else { Vec::new() };
                if let Some(install) = changes.install {
                    let bytes = rows.iter().map(|row| row.key.len() + row.value.len()).sum();
                    self.counters.received(bytes);
                    state.spare = state.spare.after(install, bytes);
                }
                self.persist(bucket, state, number, changes, sync, rows);
            }
            Action::Commit { upto } => self.commit(bucket, state, upto),
            Action::Page { to, epoch, layout, position, page, .. } => {
                let asked = PageRequest { to, epoch, layout, position, page };
                self.send_page(bucket, state, asked);
            }
            Action::Serving { epoch } => {
                state.holder = None;
                self.lag.note(bucket.id, true);
                // Committed entries have left `pending`, so the overlay won't cover them.
                self.checkpoint(bucket, state);
                if let Err(error) = state.fill_overlay() {
                    return self.violated(bucket, state, &error);
                }
                bucket.set_role(Role::Serving { epoch, ready: state.head.commit });
                self.ownership.misplaced.add(bucket.id);
                tracing::debug!(node = %self.id, bucket = %bucket.id, %epoch, "became the owner");
            }
            Action::Deposed { by } => {
                if by.is_none() {
                    // No successor is known, so no other node will update lagging replicas.
                    self.lag.note(bucket.id, false);
                }
                state.asked.clear();
                state.overlay.clear();
                bucket.set_role(Role::Replica { refused_by: by });
                self.ownership.lost.send(bucket.id);
                tracing::debug!(node = %self.id, bucket = %bucket.id, ?by, "no longer the owner");
            }
            Action::Behind { holder } => {
                state.holder = Some(holder);
                self.ownership.cache.note(bucket.id, Some(holder));
                tracing::debug!(node = %self.id, bucket = %bucket.id, %holder,
                    "this node is too far behind to own the bucket");
            }
            Action::Outdated { .. } => {}
            Action::Done { ticket, position } => {
                self.counters.committed(state.answer(ticket, Ok(Completion::Done(position))));
            }
            Action::Lost { ticket, outcome } => {
                state.answer(ticket, Err(outcome));
            }
            Action::Confirmed { ticket, .. } => {
                state.answer(ticket, Ok(Completion::Confirmed));
            }
        }
    }

    fn persist(
        self: &Arc<Self>,
        bucket: &Arc<BucketLog>,
        state: &mut State,
        number: u64,
        changes: core::Changes<Writes>,
        mut sync: bool,
        page: Vec<StoredRow>,
    ) {
        if changes.trim.is_some() {
            self.checkpoint(bucket, state);
        }
        if changes.promised.is_some_and(|epoch| epoch.node != self.id) {
            state.holder = None;
        }
        if let Some(install) = changes.install {
            // A take-over by this node would fail, and would make the sender restart the snapshot.
            state.holder = (!install.last).then_some(state.core.log().promised.node);
            self.lag.note(bucket.id, false);
        }
        let is_head_new = !changes.keep_head();
        let cache = &self.buckets.cache;
        let head = &mut state.head;
        head.promised = changes.promised.unwrap_or(head.promised);
        head.layout = changes.layout.unwrap_or(head.layout);
        head.doubt = changes.doubt.unwrap_or(head.doubt);
        let mut cut = None;
        if let Some(install) = changes.install.filter(|install| install.last) {
            cut = Some((head.floor.seq, state.last));
            head.floor = install.position;
            head.commit = install.position.seq;
            head.generation = head.spare_generation();
            state.last = install.position.seq;
            cache.forget_all();
            state.pending.clear();
            state.mirror = None;
            state.retained.release(install.position.seq);
            state.checkpoint = Checkpoint::default();
            state.usage.trim(&self.buckets.usage, u64::MAX);
            // The snapshot may have intents and decisions.
            sync |= self.enforces_intents();
        }
        if let Some(after) = changes.cut_after {
            cut = Some((after, state.last.max(cut.map_or(0, |(_, last)| last))));
            state.last = state.last.min(after);
            state.usage.cut(&self.buckets.usage, after);
            while state.pending.pop_back_if(|(seq, _)| *seq > after).is_some() {}
        }
        let at_once = state.apply_at_once(&changes.append);
        let is_serving = matches!(bucket.now().role, Role::Serving { .. });
        for entry in &changes.append {
            let seq = entry.position.seq;
            for part in entry.payload.iter().flat_map(Writes::parts) {
                let name = part.entity().inspect_err(|_| cache.forget_all()).unwrap_or_default();
                cache.forget(name);
                sync |= part.needs_sync(name) && Safeguard::SyncedSteps.is_on();
            }
            // An owner's first entry decides the fate of its predecessor's intents and decisions.
            sync |= entry.payload.is_none() && self.enforces_intents();
            if let Some(stamp_ms) = entry.payload.as_ref().and_then(Writes::stamp_ms) {
                self.stamps.observe(stamp_ms);
            }
            state.last = seq;
            state.usage.add(&self.buckets.usage, entry);
            state.pending.push_back((seq, entry.payload.clone()));
            if is_serving
                && let Some(writes) = &entry.payload
                && let Err(error) = state.overlay.add(seq, writes)
            {
                return self.violated(bucket, state, &error);
            }
        }
        let trim = changes.trim.and_then(|floor| {
            let deleted = state.trim(floor, self.retention.limit());
            state.usage.trim(&self.buckets.usage, floor.seq);
            self.watch_retention(state);
            deleted
        });
        state.issued = number;
        let changes = Changes {
            number,
            sync: sync || self.is_following() && !changes.append.is_empty(),
            is_head_new: is_head_new || at_once.is_some(),
            is_head_stored: is_head_new,
            cut,
            append: if at_once.is_some() { Vec::new() } else { changes.append },
            apply: at_once.unwrap_or_default(),
            trim,
            install: changes.install.map(|install| (install, page)),
            ..Changes::new(bucket, state.head)
        };
        self.write_changes(state, changes);
        self.trim_all_if_due();
    }
}
