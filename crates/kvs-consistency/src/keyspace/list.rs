//! Listing and counting entities.

use std::iter;
use std::sync::Arc;

use futures_util::TryStreamExt;
use futures_util::future::join_all;
use futures_util::stream::try_unfold;
use kvs_core::codec::Bytes;
use kvs_core::entity::{EntityName, KeyCount, Names, Place};
use kvs_core::{BoxStream, Database, Result, stream};
use kvs_macros::boxed;

use crate::executor::Executor;
use crate::registry::{Command, NO_PART};

/// The name that listing commands are addressed to. The entity need not exist.
pub(super) const ANY: &[u8] = b"names";
/// The number of names per request.
const PAGE: u32 = 1_024;
/// The maximum number of buckets that are queried concurrently.
const PARTS_MAX: u32 = 32;

impl Executor {
    /// Streams the name and type of each entity whose name starts with `prefix`: in order in an embedded store, and
    /// bucket by bucket on a cluster.
    ///
    /// An entity that exists throughout the scan appears exactly once.
    ///
    /// ```
    /// use std::sync::Arc;
    /// use futures_util::TryStreamExt;
    /// use kvs_consistency::Executor;
    /// use kvs_core::entity::LocalEntities;
    /// use kvs_core::env::Env;
    /// use kvs_core::{RowKind, Store};
    ///
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let rows = Arc::new(Store::memory().rows(RowKind::Entity));
    /// let entities = Executor::local(Arc::new(LocalEntities::new(rows)), Env::system());
    /// entities.feed::<String>("posts/ada").add(&"first post".to_owned()).await?;
    /// entities.register::<u64>("visitors").set(&7).await?;
    ///
    /// let names: Vec<_> = entities.names("posts/").try_collect().await?;
    /// assert_eq!((names[0].name.as_slice(), names[0].kind.as_str()), (&b"posts/ada"[..], "feed"));
    /// assert_eq!(names.len(), 1);
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// In database 0, the stream ends with an error if the keys are moving to another database, or if they have moved and the scan has
    /// found nothing.
    pub fn names(&self, prefix: impl AsRef<[u8]>) -> BoxStream<'static, EntityName> {
        let prefix = prefix.as_ref();
        checked_listing(self, prefix, remaining_names(self, prefix))
    }

    /// Like [`names`](Self::names), but fails in a database that has moved even if some files have stayed there.
    pub(crate) async fn names_unless_moved(
        &self,
        prefix: Vec<u8>,
    ) -> Result<BoxStream<'static, EntityName>> {
        check_listing(self, &prefix, true).await?;
        Ok(self.names(prefix))
    }

    /// Counts the entities of the executor's database, and those with a TTL. Reads every entity's header, but transfers no names.
    /// Like [`names`](Self::names), it fails if a move of database 0 makes the result misleading.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let entities = Executor::local(Arc::new(store), Env::system());
    /// entities.register::<u64>("visitors").set(&7).await?;
    /// let count = entities.count().await?;
    /// assert_eq!((count.keys, count.expiring), (1, 0));
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    #[boxed]
    pub async fn count(&self) -> Result<KeyCount> {
        let entity = self.entity(ANY);
        let mut pages = walk(move |place| {
            let entity = entity.clone();
            async move {
                let page: KeyCount = entity.run(Command::Count { place }).await?;
                Ok((vec![(page.keys, page.expiring)], page.next))
            }
        });
        let mut total = KeyCount::default();
        while let Some((keys, expiring)) = pages.try_next().await? {
            total.keys += keys;
            total.expiring += expiring;
        }
        check_listing(self, b"", total.keys == 0).await?;
        Ok(total)
    }

    /// Returns one page of [`names`](Self::names): at most `limit` of them, starting at the cursor `place`. A page has only
    /// the names that a move of database 0 has left, and reports no error for the others.
    #[boxed]
    pub async fn names_from(&self, prefix: &[u8], place: Place, limit: u32) -> Result<Names> {
        let command = Command::Names { prefix: Bytes(prefix.to_vec()), place, limit };
        let mut page: Names = self.entity(ANY).run(command).await?;
        if self.hides_databases() {
            page.names.retain(|found| !Database::is_reserved(&found.name));
            page.next = page.next.map(Place::skip_databases);
        }
        Ok(page)
    }
}

/// Like [`Executor::names`], but lists what a move of database 0 has left there, even if that is nothing.
pub fn remaining_names(entities: &Executor, prefix: &[u8]) -> BoxStream<'static, EntityName> {
    let (this, prefix) = (entities.clone(), Arc::<[u8]>::from(prefix));
    walk(move |place| {
        let (this, prefix) = (this.clone(), prefix.clone());
        async move { this.names_from(&prefix, place, PAGE).await.map(|page| (page.names, page.next)) }
    })
}

/// Streams `names`, a listing of `prefix`, and then the error of [`check_listing`], if any.
pub fn checked_listing(
    entities: &Executor,
    prefix: &[u8],
    names: BoxStream<'static, EntityName>,
) -> BoxStream<'static, EntityName> {
    let first = (names, entities.clone(), prefix.to_vec(), true);
    Box::pin(try_unfold(first, |(mut names, entities, prefix, is_empty)| async move {
        match stream::next(&mut names).await {
            Some(found) => found.map(|found| Some((found, (names, entities, prefix, false)))),
            None => check_listing(&entities, &prefix, is_empty).await.map(|()| None),
        }
    }))
}

/// Fails if a move of database 0 makes a finished listing of `prefix` misleading. Jobs and listings of all databases always pass.
///
/// Only a node knows the state, so this lists `NO_PART`. That needs no other right than the listing.
pub async fn check_listing(entities: &Executor, prefix: &[u8], is_empty: bool) -> Result<()> {
    if entities.hides_databases() {
        let after = if is_empty { Vec::new() } else { vec![0] };
        entities.names_from(prefix, Place { part: NO_PART, after }, 1).await?;
    }
    Ok(())
}

/// Streams the items of all pages of a listing. `fetch` returns the page at a cursor, and the next cursor. While buckets fit in
/// one page, several are queried concurrently.
pub(super) fn walk<T, F>(
    fetch: impl Fn(Place) -> F + Send + Sync + 'static,
) -> BoxStream<'static, T>
where
    T: Send + 'static,
    F: Future<Output = Result<(Vec<T>, Option<Place>)>> + Send + 'static,
{
    stream::pages((Place::default(), 1), move |(place, parts): (Place, u32)| {
        let others = (1..parts).map(|n| Place::part(place.part.saturating_add(n)));
        let places: Vec<_> = iter::once(place.clone()).chain(others).collect();
        let pages = join_all(places.iter().cloned().map(&fetch));
        Box::pin(async move {
            let (mut items, mut next, mut read) = (Vec::new(), Some(place), 0);
            for (asked, page) in places.into_iter().zip(pages.await) {
                // An empty bucket returns the page of the next non-empty one, which was queried as well.
                if next == Some(asked) {
                    let (found, after) = page?;
                    items.extend(found);
                    (next, read) = (after, read + 1);
                }
            }
            // Concurrent requests are wasted if many buckets are empty.
            let parts = if read == parts { (parts * 2).min(PARTS_MAX) } else { read };
            let next =
                next.map(|next| if next.after.is_empty() { (next, parts) } else { (next, 1) });
            Ok((items, next))
        })
    })
}
