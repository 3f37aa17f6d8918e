//! Changes the ring's state of [log shipping](Shipping).

use std::time::Duration;

use kvs_macros::boxed;
use tokio::time::{Instant, timeout};

use super::read_only::writes_ended;
use super::{CHANGE_TIMEOUT, ENTER_MAX, Node, refused};
use crate::consensus::ProposeError;
use crate::layout::Shipping;

/// How long to wait for the other members to apply the change. Some may be down.
const MEMBERS_MAX: Duration = Duration::from_secs(1);

#[doc(hidden)]
impl Node {
    /// Replaces the state `expected` with `next`.
    ///
    /// # Errors
    /// [`ProposeError::Refused`] if the ring has another state.
    #[boxed]
    pub async fn set_shipping(
        &self,
        expected: Shipping,
        next: Shipping,
    ) -> Result<(), ProposeError> {
        let layout = self.consensus.set_shipping(&(expected, next), CHANGE_TIMEOUT).await?;
        let _ = timeout(ENTER_MAX, self.layouts.reach(layout.version())).await;
        self.await_members(Instant::now() + MEMBERS_MAX).await;
        Ok(())
    }

    /// Drops the keys of this node's records that wait for a copy in the logs, as if there were too many. For fault injection.
    #[boxed]
    pub async fn give_up_dirty_keys(&self) -> kvs_core::Result<()> {
        let Some(chain) = self.layout().and_then(|it| it.record_chain()) else { return Ok(()) };
        self.replica.dirty_keys().give_up(chain, "on request").await
    }

    /// Waits until the live members enforce this node's state, and have finished the writes that they accepted before.
    #[boxed]
    pub async fn await_shipping_state(&self) -> Result<(), ProposeError> {
        let layout = self.layout().ok_or_else(|| refused("this node has not joined a ring"))?;
        let late = |name: &str| ProposeError::NotNow(format!("{name} did not stop writes in time"));
        self.await_owners(&layout).await.map_err(|name| late(&name))?;
        let ended = timeout(ENTER_MAX, writes_ended(&self.bucket_stores)).await;
        ended.map_err(|_elapsed| late("this node"))
    }
}
