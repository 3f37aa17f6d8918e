//! Joining a cluster through its seeds.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::wire::{Body, ProposeMessage, Response};
use super::{Consensus, ProposeError, outcome};
use crate::layout::{Change, Layout, Member};

/// The upper limit for a join deadline.
const JOIN_MAX: Duration = Duration::from_secs(24 * 3600);
/// The timeout for one seed.
const SEED_TIMEOUT: Duration = Duration::from_secs(5);
/// The delay after all seeds have failed.
const SEEDS_PAUSE: Duration = Duration::from_millis(500);

impl Consensus {
    /// Joins the seeds' cluster as `member`, which describes this node. See [`enter`](Self::enter).
    pub async fn join(
        &self,
        member: &Member,
        seeds: &[SocketAddr],
        deadline: Duration,
    ) -> Result<Arc<Layout>, ProposeError> {
        self.enter(&Change::Join(member.clone()), seeds, deadline).await
    }

    /// Enters the seeds' cluster with `change`, which either [adds](Change::Join) this node or
    /// [replaces](Change::Replace) a member with it.
    ///
    /// Tries the seeds in turn until `deadline` (at most a day), then waits until a layout that includes this node is
    /// on its disk. Returns immediately if the node is already a member.
    pub async fn enter(
        &self,
        change: &Change,
        seeds: &[SocketAddr],
        deadline: Duration,
    ) -> Result<Arc<Layout>, ProposeError> {
        let until = Instant::now() + deadline.min(JOIN_MAX);
        let mut last = ProposeError::Unreachable("no seeds were given".to_owned());
        let mut unknown = None;
        loop {
            for seed in seeds {
                if let Some(layout) = self.own_layout() {
                    return Ok(layout);
                }
                let left = until.saturating_duration_since(Instant::now());
                match self.ask_to_join(change, *seed, left.min(SEED_TIMEOUT)).await {
                    Ok(()) => return self.arrival(until).await,
                    Err(error @ ProposeError::Refused { .. }) => return Err(error),
                    Err(error @ ProposeError::Unknown(_)) => unknown = Some(error),
                    // Keep the leader's error, which says more than that of an unreachable seed.
                    Err(_) if matches!(last, ProposeError::NotNow(_)) => {}
                    Err(error) => last = error,
                }
            }
            if Instant::now() + SEEDS_PAUSE >= until {
                return Err(unknown.unwrap_or(last));
            }
            sleep(SEEDS_PAUSE).await;
        }
    }

    async fn ask_to_join(
        &self,
        change: &Change,
        seed: SocketAddr,
        deadline: Duration,
    ) -> Result<(), ProposeError> {
        let message = ProposeMessage::new(change, deadline, true);
        let answer = self.caller.call(None, seed, Body::Propose(message), deadline).await;
        match answer {
            Ok(Response::Propose(proposed)) => match outcome(proposed) {
                Ok(_) => Ok(()),
                // An earlier attempt already succeeded.
                Err(ProposeError::Refused { layout: Some(layout), .. })
                    if layout.member(self.id).is_some() =>
                {
                    Ok(())
                }
                Err(error) => Err(error),
            },
            Ok(_) => Err(ProposeError::Unknown(format!("unexpected response from {seed}"))),
            Err(error) if error.not_served() => {
                Err(ProposeError::Unreachable(format!("{seed}: {error}")))
            }
            Err(error) => Err(ProposeError::Unknown(format!("{seed}: {error}"))),
        }
    }

    /// Returns the layout if this node is a member of it.
    fn own_layout(&self) -> Option<Arc<Layout>> {
        self.published.layout().filter(|layout| layout.member(self.id).is_some())
    }

    async fn arrival(&self, until: Instant) -> Result<Arc<Layout>, ProposeError> {
        let mut layouts = self.published.watch();
        let here =
            layouts.wait_for(|layout| layout.as_ref().is_some_and(|l| l.member(self.id).is_some()));
        match tokio::time::timeout_at(until, here).await {
            Ok(Ok(layout)) => layout.clone().ok_or_else(|| self.gone()),
            Ok(Err(_)) => Err(self.gone()),
            Err(_) => Err(ProposeError::Unknown(
                "this node was admitted, but has not received the layout yet".to_owned(),
            )),
        }
    }

    fn gone(&self) -> ProposeError {
        ProposeError::Stopped(self.status().stopped.unwrap_or_default())
    }
}
