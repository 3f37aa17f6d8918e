//! What the owner of a branch does with home's requests.

use super::World;
use super::bucket::{Intent, Lease, Lock};
use super::message::{Body, Grant, Reply, Request, Wait};

impl World {
    /// Returns whether `request` has to wait for the lock of `branch`.
    pub(super) fn is_blocked(&self, branch: usize, request: Request) -> bool {
        matches!(request, Request::Lock | Request::LockAndPrepare)
            && self.buckets[branch].lock.is_some()
    }

    pub(super) fn serve(&mut self, id: usize, branch: usize, request: Request) {
        let bucket = &mut self.buckets[branch];
        match request {
            Request::Lock => {
                let grant = bucket.grant(id, true);
                self.send(id, branch, Body::Reply(Reply::Locked(grant)), Wait::Nothing);
            }
            Request::Prepare(grant) => {
                if bucket.holds(grant.lease) || !self.setting.rules.leased_prepares {
                    self.prepare(id, branch, grant);
                }
            }
            Request::LockAndPrepare => {
                let grant = bucket.grant(id, true);
                self.prepare(id, branch, grant);
            }
            Request::Commit(lease) => {
                self.finish(id, branch, lease, true);
                let wait = Wait::sync_if(self.setting.rules.synced_finishes);
                self.send(id, branch, Body::Reply(Reply::Finished), wait);
            }
            Request::Abort(lease) => self.finish(id, branch, lease, false),
        }
    }

    fn prepare(&mut self, id: usize, branch: usize, grant: Grant) {
        let (plan, rules) = (self.setting.plans[id], self.setting.rules);
        let (bucket, lease) = (&mut self.buckets[branch], grant.lease);
        let row = plan.writes(branch).then(|| grant.row.written_by(id));
        let has_intent = row.is_some() || rules.read_intents && !plan.is_read_only();
        if has_intent {
            bucket.submit(|state| state.intents[id] = Some(Intent { lease, row }));
            bucket.lock = Some(Lock { id, lease, expires: !rules.lasting_locks });
        } else if plan.is_read_only() {
            bucket.release(lease);
        }
        let wait = Wait::sync_if(has_intent && rules.synced_intents);
        self.send(id, branch, Body::Reply(Reply::Prepared(grant)), wait);
    }

    /// Applies or discards the intent of `lease`, if it is still there.
    fn finish(&mut self, id: usize, branch: usize, lease: Lease, is_committed: bool) {
        let bucket = &mut self.buckets[branch];
        let Some(intent) = bucket.state.intents[id].filter(|it| it.lease == lease) else { return };
        bucket.submit(|state| {
            state.intents[id] = None;
            state.row = intent.row.filter(|_| is_committed).unwrap_or(state.row);
        });
        bucket.release(lease);
    }
}
