//! Lists, dumps and restores stored replies, at their owner.

use kvs_core::codec::Bytes;
use kvs_core::entity::{Names, Place, Rows};
use kvs_core::env::Env;
use kvs_core::internal::replies;
use kvs_core::{CallOptions, EntityStore, Result, RowRef};

use crate::protocol::{EntityRows, ReplyCommand};
use crate::registry::Failure;
use crate::reply::Answer;

/// The maximum number of rows in a page.
const PAGE_ROWS: usize = 1_000;
/// The number of entities that one page of a listing examines.
const PAGE_NAMES: usize = 256;

impl ReplyCommand {
    pub(crate) async fn apply(self, rows: Rows, env: &Env) -> Result<Answer, Failure> {
        Ok(match self {
            Self::Names { .. } => {
                return Err(Failure::invalid_command("it doesn't operate on one entity's rows"));
            }
            Self::Read { after } => {
                let scan = replies::scan(after.map(|key| key.0)).limit(PAGE_ROWS);
                let page = rows.scan(&scan).await?;
                let row =
                    |it: RowRef<'_>| (Bytes(it.clustering.to_vec()), Bytes(it.value.to_vec()));
                let rows = page.rows().map(row).collect();
                Answer::value(EntityRows { rows, more: page.resume.is_some() })
            }
            Self::Clear { after, token } => {
                let token = token.unwrap_or_else(|| env.random.next_u64().to_be_bytes());
                let next = replies::clear(&rows, after.map(|key| key.0), token).await?;
                Answer::value((next.map(Bytes), token))
            }
            Self::Add { rows: new } => {
                let new = new.into_iter().map(|(key, value)| (key.0, value.0)).collect();
                Answer::value(replies::add(&rows, new).await?)
            }
            Self::Uncopied { target } => {
                Answer::value(replies::uncopied(&rows, target).await?.map(Bytes))
            }
            Self::MarkCopied { last, target } => {
                Answer::value(replies::mark_copied(&rows, last.0, target).await?)
            }
        })
    }

    /// Runs [`Names`](Self::Names).
    pub(crate) async fn list(
        store: &dyn EntityStore,
        prefix: &[u8],
        place: &Place,
        options: &CallOptions,
    ) -> Result<Names> {
        let mut page = store.catalog().partitions(prefix, place, PAGE_NAMES, options).await?;
        let (rows, first) = (store.rows(), replies::scan(None).limit(1));
        for found in std::mem::take(&mut page.names) {
            if replies::are_carried(&found.name)
                && !rows.scan(&found.name, &first).await?.is_empty()
            {
                page.names.push(found);
            }
        }
        Ok(page)
    }
}

#[cfg(test)]
mod tests {
    use kvs_core::Database;

    use super::*;
    use crate::registry::Command;

    #[test]
    fn the_encoding_is_pinned() {
        let (a, target) = (|| Bytes(vec![7]), Database::new(2).unwrap());
        for (command, body) in [
            (ReplyCommand::Names { prefix: a(), place: Place::part(3) }, vec![0, 1, 7, 3, 0]),
            (ReplyCommand::Read { after: Some(a()) }, vec![1, 1, 1, 7]),
            (
                ReplyCommand::Clear { after: None, token: Some([9; 8]) },
                [vec![2, 0, 1], vec![9; 8]].concat(),
            ),
            (ReplyCommand::Add { rows: vec![(a(), a())] }, vec![3, 1, 1, 7, 1, 7]),
            (ReplyCommand::Uncopied { target }, vec![4, 2]),
            (ReplyCommand::MarkCopied { last: a(), target }, vec![5, 1, 7, 2]),
        ] {
            let (command, bytes) = (Command::Replies(command), [vec![1_u8, 29], body].concat());
            assert_eq!(command.to_bytes().unwrap(), bytes);
            assert_eq!(Command::from_bytes(&bytes).unwrap(), command);
            assert_eq!(Command::is_listing(&bytes), !command.is_rows_only());
        }
    }
}
