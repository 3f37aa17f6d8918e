//! Changes the [states of the databases](DatabaseStates).

use kvs_core::{DbaError, Outcome, Result};
use kvs_macros::boxed;
use tokio::time::timeout;

use super::{CHANGE_TIMEOUT, ENTER_MAX, Node};
use crate::layout::{DatabaseStates, Layout, Loading, StateChange};

impl Node {
    /// Replaces the states that `seen` has with `next`, and waits until the live members enforce them.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let config = kvs_rng::node::NodeConfig::new("ada", "127.0.0.1:0".parse()?);
    /// # let node = kvs_rng::node::Node::start(&kvs_core::Store::memory(), config).await?;
    /// use kvs_core::Database;
    /// use kvs_rng::layout::DatabaseState;
    ///
    /// let (seen, moved) = (node.layout().ok_or("no layout")?, DatabaseState::Moved { to: "1".parse()? });
    /// node.set_states(&seen, seen.states().with(Database::ZERO, moved)).await?;
    /// assert_eq!(node.layout().ok_or("no layout")?.states().of(Database::ZERO), moved);
    /// # node.shutdown().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// The states have changed since `seen`, there is no consensus, or a member is late. Retry with the current layout.
    #[boxed]
    pub async fn set_states(&self, seen: &Layout, next: DatabaseStates) -> Result<()> {
        let is_late = |name: String| failed(format!("{name} has not applied the state in time"));
        if *seen.states() == next {
            // An earlier attempt may have failed while it waited.
            return self.await_owners(seen).await.map_err(is_late);
        }
        let change = StateChange { expected: seen.states().clone(), next, job: seen.job() };
        let layout = self.consensus.set_states(&change, CHANGE_TIMEOUT).await.map_err(failed)?;
        let entered = timeout(ENTER_MAX, self.layouts.reach(layout.version())).await;
        entered.map_err(|_elapsed| is_late("this node".to_owned()))?;
        self.await_owners(&layout).await.map_err(is_late)
    }

    /// Sets the keys that only the restore or the standby with the id `job` may use. They open when that job finishes.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let config = kvs_rng::node::NodeConfig::new("ada", "127.0.0.1:0".parse()?);
    /// # let node = kvs_rng::node::Node::start(&kvs_core::Store::memory(), config).await?;
    /// let refused = node.set_loading(7, Some(kvs_rng::layout::Loading::All)).await;
    /// assert!(refused.is_err(), "no such job is running");
    /// # node.shutdown().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// As for [`set_states`](Self::set_states), or the job isn't running.
    #[boxed]
    pub async fn set_loading(&self, job: u64, loading: Option<Loading>) -> Result<()> {
        let layout = self.layout().filter(|it| it.job() == Some(job));
        let layout = layout.ok_or_else(|| failed("the job is no longer running"))?;
        if loading.is_none() && layout.states().loading().is_none() {
            return Ok(());
        }
        self.set_states(&layout, layout.states().with_loading(loading)).await
    }
}

fn failed(reason: impl ToString) -> DbaError {
    DbaError::Ring {
        operation: "changing the state of a database",
        reason: reason.to_string(),
        outcome: Outcome::Unknown,
        is_retryable: true,
    }
}
