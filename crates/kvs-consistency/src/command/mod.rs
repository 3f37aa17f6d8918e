//! Commands as they travel.
//!
//! ```text
//! ┌────────────┬─────────────────────┐
//! │ version 01 │ Command in postcard │
//! └────────────┴─────────────────────┘
//! ```
//!
//! The first number in the postcard says which type of entity the command is for, the second one
//! which command of it. Numbers are given in the order of the variants and never change; new commands
//! come at the end. Whether old nodes know them is agreed when nodes connect, not found out by trying.

pub(crate) mod feed;
pub(crate) mod hash;
pub(crate) mod leaderboard;
pub(crate) mod lease;
pub(crate) mod ledger;
pub(crate) mod lifecycle;
pub(crate) mod register;
pub(crate) mod several;
pub(crate) mod sorted;
pub(crate) mod table;
pub(crate) mod together;
pub(crate) mod whole;

use std::sync::Arc;

use kvs_core::codec::{Bytes, Encoded};
use kvs_core::entity::{Place, header};
use kvs_core::env::Env;
use kvs_core::file::DirectoryCommand;
use kvs_core::limits::at_most;
use kvs_core::{Batch, CallOptions, Dba, DbaError, Key, Result};
use postcard::ser_flavors;
use serde::{Deserialize, Serialize};

use crate::answer::Answer;
use crate::failure::Failure;
use crate::limits::COMMAND_BYTES_MAX;
use feed::FeedCommand;
use hash::HashCommand;
use leaderboard::LeaderboardCommand;
use lease::LeaseCommand;
use ledger::LedgerCommand;
use register::RegisterCommand;
use several::Several;
use sorted::SortedCommand;
use table::TableCommand;
use together::Together;
use whole::WholeCommand;

const VERSION: u8 = 1;
const LENGTH: &str = "command length in bytes";

/// What can be asked of an entity.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Command {
    /// The entity's type: an optional string.
    TypeOf,
    /// Of a feed.
    Feed(FeedCommand),
    /// Of a sorted set.
    Sorted(SortedCommand),
    /// Of a leaderboard.
    Leaderboard(LeaderboardCommand),
    /// Of a register.
    Register(RegisterCommand),
    /// Of a directory of files.
    Directory(DirectoryCommand),
    /// Keeps the entity as it is now, for queries to come: the number of this moment (`u64`).
    Hold,
    /// Asks what the query would have been answered at that moment.
    At {
        /// The moment's number.
        moment: u64,
        /// The query's bytes; not one of these two again.
        query: Bytes,
    },
    /// Gives the name free if the entity is of this type and has nothing left; answered with whether it did.
    Vacate {
        /// The type.
        kind: String,
    },
    /// Asks for what tells later whether the entity was changed: a [`Watched`](crate::Watched).
    Watch,
    /// Commands on several entities.
    Together(Together),
    /// Puts another entity of the same transaction, or a copy of it, in the place of this one; answered with whether
    /// there is such an entity.
    Become {
        /// The other one's name.
        other: Bytes,
        /// Whether the other one is removed.
        is_moved: bool,
    },
    /// Names of entities, whatever entity it is sent to: [`Names`](kvs_core::entity::Names).
    Names {
        /// What they begin with.
        prefix: Bytes,
        /// Where to go on.
        place: Place,
        /// How many there may be.
        limit: u32,
    },
    /// Of a table.
    Table(TableCommand),
    /// Commands on several entities, each by itself, whatever entity it is sent to.
    Several(Several),
    /// Of a hash.
    Hash(HashCommand),
    /// Of the ledger of a part of the store.
    Ledger(LedgerCommand),
    /// Of all rows of an entity, whatever it is.
    Whole(WholeCommand),
    /// A step of a remote transaction that holds its locks. Needs feature level 2.
    Lease(LeaseCommand),
    /// Counts the entities on a page of [`Names`](Self::Names): a [`KeyCount`](kvs_core::entity::KeyCount). Needs
    /// feature level 2.
    Count {
        /// Where the page starts.
        place: Place,
    },
    /// Removes all entities of the bucket that it is sent to; answered with `()`. Needs feature level 2.
    Flush,
}

impl Command {
    /// The command's bytes.
    ///
    /// # Errors
    /// A command of more than [`COMMAND_BYTES_MAX`] bytes.
    pub fn to_bytes(&self) -> Result<Vec<u8>> {
        let bytes = postcard::to_io(self, vec![VERSION]);
        let bytes = bytes.map_err(|error| DbaError::encode("command", error))?;
        at_most(LENGTH, bytes.len(), COMMAND_BYTES_MAX)?;
        Ok(bytes)
    }

    /// Reads a command. Another version, an unknown command, missing or left-over bytes, and more
    /// than [`COMMAND_BYTES_MAX`] bytes are errors.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self> {
        at_most(LENGTH, bytes.len(), COMMAND_BYTES_MAX)?;
        let wrong = |detail: String| DbaError::decode("command", detail);
        let body = match bytes {
            [] => return Err(wrong("it is empty".to_owned())),
            [VERSION, body @ ..] => body,
            [version, ..] => {
                return Err(wrong(format!("it has version {version}, this node knows {VERSION}")));
            }
        };
        match postcard::take_from_bytes(body) {
            Ok((command, [])) => Ok(command),
            Ok((_, rest)) => Err(wrong(format!("{} bytes are left over", rest.len()))),
            Err(error) => Err(wrong(error.to_string())),
        }
    }

    /// Whether these bytes encode [`Names`](Self::Names) or [`Count`](Self::Count), if they are valid.
    pub(crate) fn is_listing(bytes: &[u8]) -> bool {
        matches!(bytes, [VERSION, 12 | 19, ..])
    }

    /// Whether these bytes encode a [`Lease`](Self::Lease), if they are valid.
    pub(crate) fn is_lease(bytes: &[u8]) -> bool {
        matches!(bytes, [VERSION, 18, ..])
    }

    /// Whether it only reads: it needs no command id, and may be answered from committed rows.
    pub fn is_query(&self) -> bool {
        match self {
            Self::TypeOf | Self::Hold | Self::At { .. } | Self::Watch | Self::Names { .. } => true,
            Self::Vacate { .. } | Self::Become { .. } | Self::Flush => false,
            Self::Together(together) => !together.is_last,
            Self::Several(several) => several.is_query,
            Self::Feed(command) => command.is_query(),
            Self::Sorted(command) => command.is_query(),
            Self::Leaderboard(command) => command.is_query(),
            Self::Register(command) => command.is_query(),
            Self::Directory(command) => command.is_query(),
            Self::Table(command) => command.is_query(),
            Self::Hash(command) => command.is_query(),
            Self::Ledger(command) => command.is_query(),
            Self::Whole(command) => command.is_query(),
            Self::Lease(command) => command.is_query(),
            Self::Count { .. } => true,
        }
    }

    /// Whether the rows of its entity are all that it needs.
    pub(crate) fn is_of_rows(&self) -> bool {
        !matches!(
            self,
            Self::Hold
                | Self::At { .. }
                | Self::Watch
                | Self::Together(_)
                | Self::Names { .. }
                | Self::Several(_)
                | Self::Lease(_)
                | Self::Count { .. }
                | Self::Flush
        )
    }

    /// Whether it changes a hash, or may do so, if it changes anything.
    pub(crate) fn changes_hash(&self) -> bool {
        match self {
            Self::Hash(command) => !command.is_query(),
            Self::Whole(command) => !command.is_query(),
            _ => false,
        }
    }

    /// Whether it has to be alone with the entity: to change it, or to read many rows as of one moment.
    pub(crate) fn needs_turn(&self) -> bool {
        match self {
            Self::Feed(FeedCommand::Page { limit, .. })
            | Self::Sorted(SortedCommand::Page { limit, .. }) => *limit > 1,
            Self::Hold | Self::At { .. } | Self::Watch | Self::Together(_) | Self::Whole(_) => true,
            Self::Names { .. } | Self::Several(_) | Self::Count { .. } => true,
            Self::Hash(command) if command.is_of_many() => true,
            command => !command.is_query(),
        }
    }

    /// Checks what holds for every command on a cluster, whether it travels or not: its size, and that a
    /// feed's entry says how it is encoded.
    pub(crate) fn check(&self) -> Result<()> {
        match self {
            Self::Feed(FeedCommand::Add { entry }) => Encoded::check(&entry.0)?,
            Self::Feed(FeedCommand::AddAll { entries }) => {
                entries.iter().try_for_each(|entry| Encoded::check(&entry.0))?;
            }
            _ => {}
        }
        // Strings of bytes are not looked at, so this costs next to nothing.
        let length = postcard::serialize_with_flavor(self, ser_flavors::Size::default());
        let length = length.map_err(|error| DbaError::encode("command", error))?;
        Ok(at_most(LENGTH, 1 + length, COMMAND_BYTES_MAX)?)
    }

    /// Whether it needs the entity's header only.
    pub(crate) fn is_of_header(&self) -> bool {
        match self {
            Self::Register(_) => true,
            Self::Feed(command) => command.is_of_header(),
            _ => false,
        }
    }

    /// Runs a command [of the header](Self::is_of_header) on the entity `name`: the answer, and what it writes.
    pub(crate) fn apply_to_header(
        &self,
        name: &[u8],
        header: Option<&[u8]>,
        env: &Env,
    ) -> Result<(Answer, Batch), Failure> {
        let (answer, writes) = match self {
            Self::Register(command) => command.apply(name, header, env)?,
            Self::Feed(command) => command.apply_to_header(name, header)?,
            _ => return Err(DbaError::decode("command", "it needs more than a header").into()),
        };
        writes.check().map_err(DbaError::from)?;
        Ok((answer, writes))
    }

    /// Runs it on the entity `name`, whose rows are among `rows`. After an error what it wrote there is to
    /// be thrown away. `env` is where a new leaderboard's seed comes from.
    ///
    /// The futures of large commands have a place of their own, so that this one is small: thousands are under way.
    pub(crate) async fn apply(
        self,
        rows: Arc<dyn Dba>,
        name: &[u8],
        options: &CallOptions,
        env: &Env,
    ) -> Result<Answer, Failure> {
        if self.is_of_header() {
            let header = rows.get_with(&Key::new(name, header::CLUSTERING), options).await?;
            let (answer, writes) = self.apply_to_header(name, header.as_deref(), env)?;
            if !writes.is_empty() {
                rows.write_with(name, writes, options).await?;
            }
            return Ok(answer);
        }
        Ok(match self {
            Self::TypeOf => Answer::value(header::type_of(&*rows, name).await?),
            Self::Hold
            | Self::At { .. }
            | Self::Watch
            | Self::Together(_)
            | Self::Names { .. }
            | Self::Several(_)
            | Self::Lease(_)
            | Self::Count { .. }
            | Self::Flush => {
                return Err(DbaError::decode("command", "it is not one of an entity's rows").into());
            }
            Self::Become { .. } => {
                return Err(DbaError::decode("command", "it takes a transaction").into());
            }
            Self::Register(_) => {
                return Err(DbaError::decode("command", "it is one of the entity's header").into());
            }
            Self::Vacate { kind } => Answer::value(header::vacate(&*rows, name, &kind).await?),
            Self::Feed(command) => command.apply(rows, name, options).await?,
            Self::Sorted(command) => command.apply(rows, name, options).await?,
            Self::Leaderboard(command) => Box::pin(command.apply(rows, name, options, env)).await?,
            Self::Directory(command) => {
                Answer::value(Box::pin(command.apply(rows, name.into())).await?)
            }
            Self::Table(command) => Box::pin(command.apply(rows, name, options)).await?,
            Self::Hash(command) => command.apply(rows, name, options, env).await?,
            Self::Ledger(command) => command.apply(rows, name).await?,
            Self::Whole(command) => Box::pin(command.apply(rows, name, env)).await?,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Bound;
    use std::time::Duration;

    use kvs_core::codec::ordered::OrderedBytes;
    use kvs_feed::Eid;
    use kvs_sort::Standing;
    use kvs_sort::table::{Digest, Find, Indexes, Replacement, TableKey};
    use proptest::prelude::*;
    use xxhash_rust::xxh3::xxh3_128;

    use super::together::Watched;
    use super::*;
    use crate::cell::{Condition, Expiry, ExpiryCondition, Integers};
    use crate::ledger::{Follower, Mark};

    /// A command of each kind, and its bytes, which stay as they are.
    fn fixture() -> Vec<(Command, Vec<u8>)> {
        let (eid, limit) = (Eid(300), 16);
        let entry = || Bytes(vec![1, 1, 7]);
        let key = || OrderedBytes(vec![0, 9]);
        let feed = Command::Feed;
        let sorted = Command::Sorted;
        let board = Command::Leaderboard;
        let register = Command::Register;
        let table = Command::Table;
        let hash = Command::Hash;
        let ledger = Command::Ledger;
        let whole = Command::Whole;
        let field = || Bytes(vec![b'f']);
        let yes = || TableKey::new(&true).unwrap();
        let half = [0, 0, 0, 0, 0, 0, 0xE0, 0x3F];
        vec![
            (Command::TypeOf, vec![1, 0]),
            (feed(FeedCommand::Add { entry: entry() }), vec![1, 1, 0, 3, 1, 1, 7]),
            (feed(FeedCommand::Remove { eid }), vec![1, 1, 1, 0xAC, 2]),
            (feed(FeedCommand::RemoveAfter { eid }), vec![1, 1, 2, 0xAC, 2]),
            (feed(FeedCommand::Clear), vec![1, 1, 3]),
            (feed(FeedCommand::Cleanup), vec![1, 1, 4]),
            (feed(FeedCommand::Get { eid }), vec![1, 1, 5, 0xAC, 2]),
            (feed(FeedCommand::Page { from: Some(eid), limit }), vec![1, 1, 6, 1, 0xAC, 2, 16]),
            (feed(FeedCommand::Prev { eid }), vec![1, 1, 7, 0xAC, 2]),
            (feed(FeedCommand::Len), vec![1, 1, 8]),
            (
                feed(FeedCommand::AddAll { entries: vec![entry(), entry()] }),
                vec![1, 1, 9, 2, 3, 1, 1, 7, 3, 1, 1, 7],
            ),
            (feed(FeedCommand::Newer { eid, limit }), vec![1, 1, 10, 0xAC, 2, 16]),
            (sorted(SortedCommand::Insert { element: key() }), vec![1, 2, 0, 2, 0, 9]),
            (sorted(SortedCommand::Remove { element: key() }), vec![1, 2, 1, 2, 0, 9]),
            (sorted(SortedCommand::Clear), vec![1, 2, 2]),
            (sorted(SortedCommand::Cleanup), vec![1, 2, 3]),
            (sorted(SortedCommand::Contains { element: key() }), vec![1, 2, 4, 2, 0, 9]),
            (
                sorted(SortedCommand::Page {
                    start: Bound::Unbounded,
                    end: Bound::Excluded(key()),
                    descending: true,
                    limit,
                }),
                vec![1, 2, 5, 0, 2, 2, 0, 9, 1, 16],
            ),
            (sorted(SortedCommand::Len), vec![1, 2, 6]),
            (sorted(SortedCommand::InsertAll { elements: vec![key()] }), vec![1, 2, 7, 1, 2, 0, 9]),
            (
                board(LeaderboardCommand::Set { member: key(), score: 0.5 }),
                [&[1, 3, 0, 2, 0, 9][..], &half].concat(),
            ),
            (
                board(LeaderboardCommand::Add { member: key(), delta: 0.5 }),
                [&[1, 3, 1, 2, 0, 9][..], &half].concat(),
            ),
            (board(LeaderboardCommand::Remove { member: key() }), vec![1, 3, 2, 2, 0, 9]),
            (board(LeaderboardCommand::Clear), vec![1, 3, 3]),
            (board(LeaderboardCommand::Cleanup), vec![1, 3, 4]),
            (board(LeaderboardCommand::Score { member: key() }), vec![1, 3, 5, 2, 0, 9]),
            (board(LeaderboardCommand::Rank { member: key() }), vec![1, 3, 6, 2, 0, 9]),
            (board(LeaderboardCommand::Around { member: key(), n: 5 }), vec![1, 3, 7, 2, 0, 9, 5]),
            (board(LeaderboardCommand::From { rank: 300, limit }), vec![1, 3, 8, 0xAC, 2, 16]),
            (
                board(LeaderboardCommand::Below {
                    line: Standing { rank: 1, member: key(), score: 0.5 },
                    limit,
                }),
                [&[1, 3, 9, 1, 2, 0, 9][..], &half, &[16]].concat(),
            ),
            (board(LeaderboardCommand::Len), vec![1, 3, 10]),
            (
                board(LeaderboardCommand::SetAll { scores: vec![(key(), 0.5)] }),
                [&[1, 3, 11, 1, 2, 0, 9][..], &half].concat(),
            ),
            (register(RegisterCommand::Get), vec![1, 4, 0]),
            (register(RegisterCommand::Exists), vec![1, 4, 1]),
            (
                register(RegisterCommand::Set {
                    value: entry(),
                    condition: Condition::IfAbsent,
                    returning: true,
                }),
                vec![1, 4, 2, 3, 1, 1, 7, 1, 1],
            ),
            (register(RegisterCommand::Delete { returning: false }), vec![1, 4, 3, 0]),
            (
                register(RegisterCommand::CompareAndSet { expected: None, new: Some(entry()) }),
                vec![1, 4, 4, 0, 1, 3, 1, 1, 7],
            ),
            (
                register(RegisterCommand::Increment { by: -2, integers: Integers::Decimal }),
                vec![1, 4, 5, 3, 1],
            ),
            (
                register(RegisterCommand::SetUntil {
                    value: entry(),
                    condition: Condition::Always,
                    returning: false,
                    expiry: Expiry::After(Duration::new(300, 5)),
                }),
                vec![1, 4, 6, 3, 1, 1, 7, 0, 0, 2, 0xAC, 2, 5],
            ),
            (
                register(RegisterCommand::Expire {
                    expiry: Expiry::AtMs(300),
                    condition: ExpiryCondition::IfEarlier,
                    returning: true,
                }),
                vec![1, 4, 7, 3, 0xAC, 2, 4, 1],
            ),
            (register(RegisterCommand::Lifetime), vec![1, 4, 8]),
            (Command::Hold, vec![1, 6]),
            (
                Command::At { moment: 300, query: Bytes(vec![1, 1, 8]) },
                vec![1, 7, 0xAC, 2, 3, 1, 1, 8],
            ),
            (Command::Vacate { kind: "set".to_owned() }, vec![1, 8, 3, b's', b'e', b't']),
            (Command::Watch, vec![1, 9]),
            (
                Command::Together(Together {
                    names: vec![Bytes(vec![5])],
                    unchanged: vec![(Bytes(vec![5]), Watched { number: 300, exists: true })],
                    commands: vec![(Bytes(vec![5]), Bytes(vec![1, 0]))],
                    is_last: true,
                }),
                vec![1, 10, 1, 1, 5, 1, 1, 5, 0xAC, 2, 1, 1, 1, 5, 2, 1, 0, 1],
            ),
            (Command::Become { other: Bytes(vec![5]), is_moved: true }, vec![1, 11, 1, 5, 1]),
            (
                Command::Names {
                    prefix: Bytes(vec![7]),
                    place: Place { part: 300, after: vec![8, 9] },
                    limit,
                },
                vec![1, 12, 1, 7, 0xAC, 2, 2, 8, 9, 16],
            ),
            (
                table(TableCommand::Declare { indexes: Indexes::new().unique(["a"]).key(["b"]) }),
                vec![1, 13, 0, 1, 1, b'b', 1, 1, 1, b'a', 1],
            ),
            (
                table(TableCommand::Put { records: vec![(yes(), entry())] }),
                vec![1, 13, 1, 1, 2, 1, 1, 3, 1, 1, 7],
            ),
            (table(TableCommand::Delete { keys: vec![yes()] }), vec![1, 13, 2, 1, 2, 1, 1]),
            (table(TableCommand::Clear), vec![1, 13, 3]),
            (table(TableCommand::Cleanup), vec![1, 13, 4]),
            (table(TableCommand::Get { key: yes() }), vec![1, 13, 5, 2, 1, 1]),
            (
                table(TableCommand::Find(
                    Find::by(["a"])
                        .equal(&true)
                        .and_then(|find| find.range(..true))
                        .unwrap()
                        .after(Bytes(vec![9]))
                        .limit(limit),
                )),
                vec![1, 13, 6, 1, 1, b'a', 2, 1, 1, 0, 2, 2, 1, 1, 1, 1, 9, 0, 16],
            ),
            (table(TableCommand::Info), vec![1, 13, 7]),
            (table(TableCommand::Build), vec![1, 13, 8]),
            (
                table(TableCommand::DropIndex { fields: vec!["a".to_owned()] }),
                vec![1, 13, 9, 1, 1, b'a'],
            ),
            (table(TableCommand::Check { after: Some(Bytes(vec![9])) }), vec![1, 13, 10, 1, 1, 9]),
            (table(TableCommand::Older { version: 300, after: None }), vec![1, 13, 11, 0xAC, 2, 0]),
            (
                table(TableCommand::Replace {
                    records: vec![Replacement {
                        key: yes(),
                        unchanged: Digest::of(&entry()),
                        record: entry(),
                    }],
                }),
                [&[1, 13, 12, 1, 2, 1, 1][..], &xxh3_128(&[1, 1, 7]).to_be_bytes(), &[3, 1, 1, 7]]
                    .concat(),
            ),
            (
                Command::Several(Several {
                    is_query: true,
                    commands: vec![(Bytes(vec![5]), Bytes(vec![1, 0]))],
                }),
                vec![1, 14, 1, 1, 1, 5, 2, 1, 0],
            ),
            (
                table(TableCommand::Follow { index: "i".to_owned(), from: 300 }),
                vec![1, 13, 13, 1, b'i', 0xAC, 2],
            ),
            (table(TableCommand::Unfollow { index: "i".to_owned() }), vec![1, 13, 14, 1, b'i']),
            (table(TableCommand::Changes { index: "i".to_owned() }), vec![1, 13, 15, 1, b'i']),
            (
                table(TableCommand::Seen {
                    index: "i".to_owned(),
                    number: 300,
                    moment: 5,
                    last: yes(),
                }),
                vec![1, 13, 16, 1, b'i', 0xAC, 2, 5, 2, 1, 1],
            ),
            (hash(HashCommand::Get { fields: vec![field()] }), vec![1, 15, 0, 1, 1, b'f']),
            (
                hash(HashCommand::Page { from: 300, limit, with_values: true }),
                vec![1, 15, 1, 0xAC, 2, 16, 1],
            ),
            (hash(HashCommand::Len), vec![1, 15, 2]),
            (
                hash(HashCommand::Put { fields: vec![(field(), entry())] }),
                vec![1, 15, 3, 1, 1, b'f', 3, 1, 1, 7],
            ),
            (hash(HashCommand::Delete { fields: vec![field()] }), vec![1, 15, 4, 1, 1, b'f']),
            (
                hash(HashCommand::CompareAndSet {
                    field: field(),
                    expected: None,
                    new: Some(entry()),
                }),
                vec![1, 15, 5, 1, b'f', 0, 1, 3, 1, 1, 7],
            ),
            (
                hash(HashCommand::Increment {
                    field: field(),
                    by: -2,
                    integers: Integers::Encoded,
                }),
                vec![1, 15, 6, 1, b'f', 3, 0],
            ),
            (hash(HashCommand::Clear { after: Some(field()) }), vec![1, 15, 7, 1, 1, b'f']),
            (
                hash(HashCommand::Expire {
                    expiry: Expiry::AtMs(300),
                    condition: ExpiryCondition::IfNone,
                }),
                vec![1, 15, 8, 3, 0xAC, 2, 1],
            ),
            (hash(HashCommand::Lifetime), vec![1, 15, 9]),
            (
                ledger(LedgerCommand::Follow {
                    follower: Follower {
                        index: "i".to_owned(),
                        number: 300,
                        prefixes: vec![field()],
                    },
                    place: Some(Place { part: 300, after: vec![7] }),
                }),
                vec![1, 16, 0, 1, b'i', 0xAC, 2, 1, 1, b'f', 1, 0xAC, 2, 1, 7],
            ),
            (ledger(LedgerCommand::Unfollow { index: "i".to_owned() }), vec![1, 16, 1, 1, b'i']),
            (ledger(LedgerCommand::Marked { number: 300 }), vec![1, 16, 2, 0xAC, 2]),
            (
                ledger(LedgerCommand::Seen {
                    number: 300,
                    marks: vec![Mark { stamp: 300, name: field() }],
                }),
                vec![1, 16, 3, 0xAC, 2, 1, 0xAC, 2, 1, b'f'],
            ),
            (whole(WholeCommand::Read { after: Some(field()) }), vec![1, 17, 0, 1, 1, b'f']),
            (whole(WholeCommand::Clear), vec![1, 17, 1]),
            (
                whole(WholeCommand::Write { rows: vec![(field(), entry())] }),
                vec![1, 17, 2, 1, 1, b'f', 3, 1, 1, 7],
            ),
            (
                whole(WholeCommand::Put { rows: vec![(field(), entry())] }),
                vec![1, 17, 3, 1, 1, b'f', 3, 1, 1, 7],
            ),
            (whole(WholeCommand::Begin { load: Some(300) }), vec![1, 17, 4, 1, 0xAC, 2]),
            (
                whole(WholeCommand::Add { load: 300, rows: vec![(field(), entry())] }),
                vec![1, 17, 5, 0xAC, 2, 1, 1, b'f', 3, 1, 1, 7],
            ),
            (
                Command::Lease(LeaseCommand::Acquire(Together::default())),
                vec![1, 18, 0, 0, 0, 0, 0],
            ),
            (
                Command::Lease(LeaseCommand::Step { id: 300, step: Together::default() }),
                vec![1, 18, 1, 0xAC, 2, 0, 0, 0, 0],
            ),
            (Command::Lease(LeaseCommand::Release { id: 300 }), vec![1, 18, 2, 0xAC, 2]),
            (
                Command::Count { place: Place { part: 300, after: vec![8] } },
                vec![1, 19, 0xAC, 2, 1, 8],
            ),
            (Command::Flush, vec![1, 20]),
        ]
    }

    #[test]
    fn the_bytes_stay_as_they_are() {
        for (command, bytes) in fixture() {
            assert_eq!(command.to_bytes().unwrap(), bytes, "{command:?}");
            assert_eq!(Command::from_bytes(&bytes).unwrap(), command);
            let is_listing = matches!(command, Command::Names { .. } | Command::Count { .. });
            assert_eq!(Command::is_listing(&bytes), is_listing);
            assert_eq!(Command::is_lease(&bytes), matches!(command, Command::Lease(_)));
            command.check().unwrap();
            for cut in 0..bytes.len() {
                assert!(Command::from_bytes(&bytes[..cut]).is_err(), "{command:?} cut to {cut}");
            }
            let longer = [&bytes[..], &[0]].concat();
            assert!(Command::from_bytes(&longer).is_err(), "{command:?} and more");
        }
    }

    proptest! {
        /// Whatever comes is a command or an error, and what is read is written again.
        #[test]
        fn any_bytes_are_read_or_refused(
            kind in 0..21_u8, bytes in prop::collection::vec(any::<u8>(), 0..40),
        ) {
            let bytes = [&[VERSION, kind][..], &bytes].concat();
            if let Ok(command) = Command::from_bytes(&bytes) {
                let written = command.to_bytes().unwrap();
                let again = Command::from_bytes(&written).unwrap();
                // Not a number is not itself, but its bytes are.
                prop_assert_eq!(again.to_bytes().unwrap(), written);
            }
        }
    }
}
