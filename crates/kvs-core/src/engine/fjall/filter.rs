//! The compaction filter that drops expired rows.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use fjall::compaction::filter::{
    CompactionFilter, CompactionFilterResult, Context, Factory, ItemAccessor, Verdict,
};

use crate::engine::{ExpiryHorizon, expiry};

/// Assigns the filter to the keyspaces whose rows can expire.
pub(super) fn by_keyspace(
    horizon: ExpiryHorizon,
) -> impl Fn(&str) -> Option<Arc<dyn Factory>> + Send + Sync {
    move |name| {
        let expires = expiry::KINDS.iter().any(|kind| kind.name() == name);
        expires.then(|| Arc::new(Expired(AssertUnwindSafe(horizon.clone()))) as Arc<dyn Factory>)
    }
}

/// The filter. A horizon is only a clock and an atomic, so a panic can't leave it inconsistent.
struct Expired(AssertUnwindSafe<ExpiryHorizon>);

impl Factory for Expired {
    fn name(&self) -> &str {
        "expired"
    }

    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        Box::new(Self(AssertUnwindSafe(self.0.clone())))
    }
}

impl CompactionFilter for Expired {
    fn filter_item(&mut self, item: ItemAccessor<'_>, _: &Context) -> CompactionFilterResult {
        let may_drop = self.0.may_drop(item.key(), &item.value()?);
        Ok(if may_drop { Verdict::Remove } else { Verdict::Keep })
    }
}
