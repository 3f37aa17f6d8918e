//! Lists the keys that a user may read. Only the ranges under the user's own prefixes are read.

use std::future::ready;
use std::sync::Arc;

use futures_util::{StreamExt, TryStreamExt, stream};
use kvs::entities::{Executor, Names, Place};
use kvs::internal::remaining_names;
use kvs::{BoxStream, DbaError, EntityName};
use kvs_macros::boxed;

use super::{may_read, sees_everything};
use crate::access::users::User;

/// Returns sorted, disjoint prefixes that cover the readable keys that start with `prefix`.
pub fn prefixes(user: &User, prefix: &[u8]) -> Vec<Vec<u8>> {
    let mut readable = user.read_prefixes();
    if readable.iter().any(|readable| prefix.starts_with(readable)) {
        return vec![prefix.to_vec()];
    }
    readable.retain(|readable| readable.starts_with(prefix));
    readable
}

/// Like [`remaining_names`], for the names that the user may read.
pub fn names(
    entities: &Executor,
    user: &Arc<User>,
    prefix: &[u8],
) -> BoxStream<'static, EntityName> {
    if sees_everything(user) {
        return remaining_names(entities, prefix);
    }
    let (entities, user, database) = (entities.clone(), user.clone(), entities.selected());
    let names =
        stream::iter(prefixes(&user, prefix)).flat_map(move |it| remaining_names(&entities, &it));
    Box::pin(names.try_filter(move |found| ready(may_read(&user, database, &found.name))))
}

/// Like [`Executor::names_from`], for the names that the user may read. The next cursor contains no other name.
#[boxed]
pub async fn names_from(
    entities: &Executor,
    user: &User,
    prefix: &[u8],
    mut place: Place,
    limit: u32,
) -> Result<Names, DbaError> {
    if sees_everything(user) {
        return entities.names_from(prefix, place, limit).await;
    }
    let (database, prefixes) = (entities.selected(), prefixes(user, prefix));
    // Skips the prefixes before the cursor. The last one is always read, because its page names the next part.
    let passed = |it: &Vec<u8>| *it < place.after && !place.after.starts_with(it);
    let mut index = prefixes.partition_point(passed).min(prefixes.len().saturating_sub(1));
    while let Some(prefix) = prefixes.get(index) {
        let mut page = entities.names_from(prefix, place.clone(), limit).await?;
        if page.part < place.part {
            // No part is left.
            break;
        }
        if page.part > place.part {
            // Empty parts were skipped.
            place = Place::part(page.part);
            if index > 0 {
                index = 0;
                continue;
            }
        }
        page.names.retain(|found| may_read(user, database, &found.name));
        let rest = page.next.clone().filter(|next| next.part == page.part);
        if rest.is_none() && index + 1 == prefixes.len() {
            return Ok(page);
        }
        if let Some(last) = page.names.last() {
            page.next = Some(Place { part: page.part, after: last.name.clone() });
            return Ok(page);
        }
        match rest {
            Some(rest) => place = rest,
            None => index += 1,
        }
    }
    Ok(Names::default())
}

#[cfg(test)]
mod tests {
    use kvs::Kvs;

    use super::*;

    #[tokio::test]
    async fn pages_and_their_cursors_contain_only_readable_names() {
        let kvs = Kvs::memory();
        for name in ["a", "b:1:open", "b:2:shut", "b:3:shut", "b:4:open", "c", "e:1", "e:2", "f"] {
            kvs.register::<u8>(name).set(&1).await.unwrap();
        }
        let user = User::with_rules("app", "on ~b:*:open ~d:* ~e:* %W~f +@all");
        let readable = ["b:1:open", "b:4:open", "e:1", "e:2"].map(Vec::from);
        for (prefix, expected) in [("", &readable[..]), ("e:2", &readable[3..]), ("c", &[][..])] {
            let listed = names(kvs.entities(), &user, prefix.as_bytes()).map_ok(|it| it.name);
            assert_eq!(listed.try_collect::<Vec<_>>().await.unwrap(), expected);
            for limit in [1, 2, 100] {
                let (mut found, mut next) = (Vec::new(), Some(Place::default()));
                while let Some(place) = next {
                    assert!(place.after.is_empty() || readable.contains(&place.after));
                    let page = names_from(kvs.entities(), &user, prefix.as_bytes(), place, limit);
                    let page = page.await.unwrap();
                    found.extend(page.names.into_iter().map(|it| it.name));
                    next = page.next;
                }
                assert_eq!(found, expected, "{prefix:?} in pages of {limit}");
            }
        }
    }
}
