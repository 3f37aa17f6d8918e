//! The form in which a hub's readers get events.

use std::marker::PhantomData;
use std::sync::Arc;

use kvs_core::codec::Raw;
use kvs_core::{Result, Value};
use kvs_feed::{FeedChange, FeedEvent};

use super::budget::Charge;

/// Converts changes into what readers need, such as the messages of a protocol. A [`Hub`](super::Hub) calls it once for
/// all readers that are up to date.
pub trait Encoder: Send + Sync + 'static {
    /// An encoded change.
    type Event: Send + Sync + 'static;

    /// Returns one event for each of the changes of `feed`, with its approximate size in bytes.
    ///
    /// # Errors
    /// An error ends the subscriptions that reach these changes, unless it is retryable.
    fn encode(
        &self,
        feed: &[u8],
        changes: Vec<FeedChange<Raw>>,
    ) -> impl Future<Output = Result<Vec<(Self::Event, usize)>>> + Send;
}

/// The encoder of [`Executor::hub`](crate::Executor::hub), which decodes entries as values of type `T`.
pub struct Decoder<T>(pub(super) PhantomData<fn() -> T>);

impl<T: Value> Encoder for Decoder<T> {
    type Event = FeedEvent<T>;

    async fn encode(
        &self,
        _: &[u8],
        changes: Vec<FeedChange<Raw>>,
    ) -> Result<Vec<(FeedEvent<T>, usize)>> {
        let decode = |change: FeedChange<Raw>| {
            let mut size = 0;
            let change = change.try_map(|Raw(bytes)| {
                size = bytes.len();
                T::from_bytes(&bytes)
            })?;
            Ok((change.event, size))
        };
        changes.into_iter().map(decode).collect()
    }
}

/// An event that readers share. It counts against its hub's memory budget until all of them have dropped it.
#[derive(Debug)]
pub struct SharedEvent<T> {
    /// The feed's name.
    pub feed: Arc<[u8]>,
    /// What happened.
    pub event: T,
    /// The time of an added entry, and otherwise 0.
    pub(super) time_ms: u64,
    pub(super) charge: Charge,
}
