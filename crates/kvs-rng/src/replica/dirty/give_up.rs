//! A replica that can't keep its dirty keys gives them up. It then no longer counts when the time of the records is determined,
//! until the other replicas have shown that those keys have copies.

use kvs_core::Result;
use kvs_core::engine::WriteSet;
use tokio::time::Instant;

use super::{DirtyKeys, format};
use crate::replica::rows;

impl DirtyKeys {
    /// Returns whether this replica has all its dirty keys of `chain`, or `None` if it doesn't track that chain.
    pub(crate) fn is_complete(&self, chain: u64) -> Option<bool> {
        let state = self.state.lock();
        (state.chain == Some(chain)).then_some(state.given_up.is_none_or(|(it, _)| it != chain))
    }

    /// Returns when this replica last gave up dirty keys of the current chain, unless it has resumed since.
    pub(crate) fn given_up_at(&self) -> Option<Instant> {
        let state = self.state.lock();
        state.given_up.filter(|(chain, _)| state.chain == Some(*chain)).map(|(_, time)| time)
    }

    /// Durably records that this replica lacks dirty keys of `chain`, and drops the ones that it has.
    pub(crate) async fn give_up(&self, chain: u64, reason: &str) -> Result<()> {
        let _giving_up = self.giving_up.lock().await;
        let mut writes = WriteSet::default();
        writes.stored(&format::given_up_key(), Some(&rows::number(chain)));
        self.store.vital().raw().write(writes).await?;
        if self.given_up_at().is_none() {
            tracing::error!(node = %self.node, reason, "gave up the records that wait for the continuous backup");
        }
        let mut state = self.state.lock();
        state.given_up = state.given_up.max(Some((chain, Instant::now())));
        // The keys of a later chain must stay.
        if state.chain == Some(chain) {
            state.discard(|_| true);
        }
        Ok(())
    }

    /// Makes this replica complete again, unless it has given up more keys after `given_up_at`.
    pub(crate) async fn resume(&self, given_up_at: Instant) -> Result<()> {
        let _giving_up = self.giving_up.lock().await;
        if self.given_up_at() == Some(given_up_at) {
            let mut writes = WriteSet::default();
            writes.stored(&format::given_up_key(), None);
            self.store.vital().raw().write(writes).await?;
            self.state.lock().given_up = None;
            tracing::info!(node = %self.node, "the other replicas have copied the records that this node gave up");
        }
        Ok(())
    }
}
