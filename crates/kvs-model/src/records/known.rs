//! A layout as a node or a coordinator knows it.

use std::hash::{Hash, Hasher};
use std::ops::Deref;
use std::sync::Arc;

use kvs_rng::layout::Layout;

/// A shared layout that is compared by its digest.
#[derive(Clone, Debug)]
pub(super) struct KnownLayout {
    layout: Arc<Layout>,
    digest: u64,
}

impl From<Layout> for KnownLayout {
    fn from(layout: Layout) -> Self {
        let digest = layout.digest();
        Self { layout: Arc::new(layout), digest }
    }
}

impl Deref for KnownLayout {
    type Target = Layout;

    fn deref(&self) -> &Layout {
        &self.layout
    }
}

impl PartialEq for KnownLayout {
    fn eq(&self, other: &Self) -> bool {
        self.digest == other.digest
    }
}

impl Eq for KnownLayout {}

impl Hash for KnownLayout {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.digest.hash(state);
    }
}
