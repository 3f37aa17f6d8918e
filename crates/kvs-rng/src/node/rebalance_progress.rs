//! What each node says of the buckets that move: which of them may go on, as far as it can tell.

use super::methods::not_ready;
use super::service::{Inbox, part};
use crate::layout::Arrivals;
use crate::log::Arrived;
use crate::transport::Fault;

impl Arrivals {
    /// Those of the node that `inbox` belongs to.
    pub(super) async fn of(inbox: &Inbox) -> Result<Self, Fault> {
        let (coordinator, logs) = (part(&inbox.coordinator)?, part(&inbox.logs)?);
        let Some(layout) = coordinator.layout() else { return Ok(Self::default()) };
        if layout.progress().is_none() {
            return Ok(Self { layout: layout.version(), ..Self::default() });
        }
        let read = coordinator.received(&layout).into_iter().collect();
        let Arrived { owned, unused } = logs.arrived(&layout).await.map_err(not_ready)?;
        // Of another layout it would say something else.
        let version = coordinator.layout().filter(|it| it.version() == layout.version());
        Ok(Self {
            layout: version.map_or(0, |layout| layout.version()),
            read,
            owned: owned.into_iter().collect(),
            unused: unused.into_iter().collect(),
        })
    }
}
