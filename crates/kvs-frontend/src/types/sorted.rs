//! Sorted sets with elements as text, for the command line, the Redis port and HTTP.

use std::ops::Bound::{self, Excluded, Unbounded};

use futures_util::StreamExt;
use kvs::{BoxStream, DbaError, Order, OrderedBytes};
use serde_json::Value;

use super::codec::Codec;
use super::limits;

type Result<T> = std::result::Result<T, DbaError>;

/// A sorted set of any element type.
pub struct SortedSet(pub Codec);

impl SortedSet {
    /// Adds an element and returns whether it is new.
    pub async fn insert(&self, element: &str) -> Result<bool> {
        let insert =
            |codec: Codec| async move { codec.sorted().insert(&codec.member(element)?).await };
        self.0.run(insert).await.map_err(limits::for_string(element.len()))
    }

    /// Removes an element and returns whether it existed.
    pub async fn remove(&self, element: &str) -> Result<bool> {
        self.0
            .run(|codec| async move { codec.sorted().remove(&codec.member(element)?).await })
            .await
    }

    /// Streams the elements that follow `after` in this order.
    pub async fn list(
        &self,
        after: Option<&str>,
        order: Order,
    ) -> Result<BoxStream<'static, Value>> {
        let open = |codec: Codec| {
            let bounds = bounds(&codec, after, order)?;
            let elements = match order {
                Order::Ascending => codec.sorted().range(bounds),
                Order::Descending => codec.sorted().range_descending(bounds),
            };
            Ok(elements.map(move |element| codec.member_to_json(&element?)).boxed())
        };
        self.0.stream(open).await
    }

    /// Like [`list`](Self::list), for up to `limit` elements from one snapshot.
    pub async fn page(
        &self,
        after: Option<&str>,
        order: Order,
        limit: usize,
    ) -> Result<Vec<Value>> {
        let page = |codec: Codec| async move {
            let page = codec.sorted().page(bounds(&codec, after, order)?, order, limit).await?;
            page.iter().map(|element| codec.member_to_json(element)).collect::<Result<_>>()
        };
        self.0.run(page).await
    }
}

fn bounds(
    codec: &Codec,
    after: Option<&str>,
    order: Order,
) -> Result<(Bound<OrderedBytes>, Bound<OrderedBytes>)> {
    let after = after.map(|after| codec.member(after)).transpose()?.map_or(Unbounded, Excluded);
    Ok(if order == Order::Ascending { (after, Unbounded) } else { (Unbounded, after) })
}
