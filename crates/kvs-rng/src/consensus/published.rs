//! Publishing layouts within a node.

use std::sync::Arc;

use tokio::sync::watch;

use crate::layout::Layout;

/// The channels on which layouts are published. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Published(Arc<Channels>);

#[derive(Default)]
struct Channels {
    /// The newest layout from any source.
    shown: watch::Sender<Option<Arc<Layout>>>,
    /// The newest layout from this node's log.
    agreed: watch::Sender<Option<Arc<Layout>>>,
}

impl Published {
    /// Records and publishes a layout from the log.
    pub(crate) fn agree(&self, layout: &Layout) {
        self.0.agreed.send_replace(Some(Arc::new(layout.clone())));
        self.show(layout);
    }

    /// Publishes `layout` if it is newer than the current one.
    pub(crate) fn show(&self, layout: &Layout) {
        self.0.shown.send_if_modified(|shown| {
            let newer = shown.as_ref().is_none_or(|shown| {
                shown.cluster() == layout.cluster() && shown.version() < layout.version()
            });
            if newer {
                *shown = Some(Arc::new(layout.clone()));
            }
            newer
        });
    }

    /// Returns the newest layout.
    pub(crate) fn layout(&self) -> Option<Arc<Layout>> {
        self.0.shown.borrow().clone()
    }

    /// Subscribes to the newest layout.
    pub(crate) fn watch(&self) -> watch::Receiver<Option<Arc<Layout>>> {
        self.0.shown.subscribe()
    }

    /// Returns the newest layout from the log, which is the base for the next proposal.
    pub(crate) fn agreed(&self) -> Option<Arc<Layout>> {
        self.0.agreed.borrow().clone()
    }
}
