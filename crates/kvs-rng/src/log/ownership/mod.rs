//! Who owns which bucket.

mod cache;
mod lost;
mod owners;
mod pre_vote;
mod take_over;
mod unserved;

use cache::OwnerCache;
use lost::Lost;
use unserved::Unserved;

pub(crate) use owners::Regions;
pub use owners::{BODY_MAX, Owner, OwnerCallError, Owners, REGION_NAME_MAX, RegionHandler};

/// What this node knows of owners, beside what the logs say.
#[derive(Default)]
pub(crate) struct Ownership {
    pub(crate) cache: OwnerCache,
    pub(crate) lost: Lost,
    unserved: Unserved,
}
