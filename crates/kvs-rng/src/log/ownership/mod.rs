//! Finding a bucket's owner, and taking a bucket over.

mod cache;
mod lost_buckets;
mod misplaced;
mod owners;
mod pre_vote;
mod spread;
mod take_over;
mod unavailable;

use cache::OwnerCache;
use lost_buckets::LostBuckets;
use misplaced::MisplacedBuckets;
use unavailable::UnavailableBuckets;

pub(crate) use owners::Regions;
pub use owners::{
    BODY_MAX, FORWARDED_CALLS_MAX, Owner, OwnerCallError, Owners, REGION_NAME_MAX, RegionHandler,
};

/// This node's knowledge of ownership, beyond the state of its logs.
#[derive(Default)]
pub(crate) struct Ownership {
    pub(crate) cache: OwnerCache,
    pub(crate) lost: LostBuckets,
    pub(crate) misplaced: MisplacedBuckets,
    unserved: UnavailableBuckets,
}
