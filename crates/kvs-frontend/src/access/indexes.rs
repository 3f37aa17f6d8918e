//! Access to full-text indexes.
//!
//! Totals, facets and scores reveal every document of an index, so a user may search it only if it may read all that the
//! index can contain. An index that follows no table or hashes counts as a key with the index's name.

use kvs::search::{IndexSource, SearchError};
use kvs::{Database, Kvs};
use kvs_macros::boxed;

use super::check_key;
use crate::access::users::{Denied, Right, User};

/// Checks that the user may search the index `name`, or with [`Right::Write`], change or drop it.
///
/// # Errors
/// The outer error means that the index's definition couldn't be read.
#[boxed]
pub async fn check_index(
    kvs: &Kvs,
    user: &User,
    right: Right,
    name: &str,
) -> Result<Result<(), Denied>, SearchError> {
    let database = kvs.selected_database();
    if user.may_all(Right::Read, database) && user.may_all(right, database) {
        return Ok(Ok(()));
    }
    if let Err(denied) = user.check_database(database) {
        return Ok(Err(denied));
    }
    Ok(match kvs.index_source(name).await {
        // Typed clients reach an index through its key, so the rights to a name must not extend to other data there.
        Err(SearchError::KeyTaken { key }) => [Right::Read, right]
            .into_iter()
            .try_for_each(|right| check_key(user, right, database, key.as_bytes())),
        source => check_index_source(user, right, database, name, &source?),
    })
}

/// Like [`check_index`], for an index whose source is known. Creating or dropping an index that follows a source needs the
/// right to write that source, or the key with the index's name.
pub fn check_index_source(
    user: &User,
    right: Right,
    database: Database,
    name: &str,
    source: &IndexSource,
) -> Result<(), Denied> {
    let on_name = |right| check_key(user, right, database, name.as_bytes());
    let on_source = |right| match source {
        IndexSource::Documents => on_name(right),
        IndexSource::Table(table) => check_key(user, right, database, table.as_bytes()),
        IndexSource::Hashes(prefixes) => {
            let covers = |it: &String| user.may_all_with_prefix(right, database, it.as_bytes());
            if prefixes.iter().all(covers) { Ok(()) } else { Err(Denied::Key) }
        }
    };
    if *source != IndexSource::Documents {
        on_source(Right::Read)?;
    }
    on_source(right).or_else(|_| on_name(right))
}

/// Returns the names of the indexes that the user may search, in order.
#[boxed]
pub async fn readable_indexes(kvs: &Kvs, user: &User) -> kvs::Result<Vec<String>> {
    let mut readable = Vec::new();
    for name in kvs.indexes().await? {
        match check_index(kvs, user, Right::Read, &name).await {
            Ok(Ok(())) => readable.push(name),
            Err(error) if error.is_retryable() => return Err(error.into()),
            // The source of a damaged index is unknown.
            Ok(Err(_)) | Err(_) => {}
        }
    }
    Ok(readable)
}
