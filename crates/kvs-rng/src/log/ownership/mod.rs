//! Who owns which bucket.

mod cache;
mod lost_buckets;
mod owners;
mod pre_vote;
mod take_over;
mod unavailable;

use cache::OwnerCache;
use lost_buckets::Lost;
use unavailable::Unserved;

pub(crate) use owners::Regions;
pub use owners::{BODY_MAX, Owner, OwnerCallError, Owners, REGION_NAME_MAX, RegionHandler};

/// What this node knows of owners, beside what the logs say.
#[derive(Default)]
pub(crate) struct Ownership {
    pub(crate) cache: OwnerCache,
    pub(crate) lost: Lost,
    unserved: Unserved,
}
