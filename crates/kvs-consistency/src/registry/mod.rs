//! The registry: the one list of commands and data types.
//!
//! Each row below is a variant of [`Command`]. A row of the form `Variant: CommandType { … }` registers a data type, with
//! the [`DataType`] fields that differ from their defaults. The rest of the crate reaches data types only through this
//! list and [`Operation`]; only the typed handles name them as well.
//!
//! A row's position is its number on the wire, so **add new rows at the end**.

mod board;
mod dispatch;
mod event_names;
mod failure;
pub(crate) mod remnants;
mod replies;
mod shareable;
mod standby;
pub(crate) mod typed;
mod wire_error;

use futures_util::future::BoxFuture;
use kvs_core::codec::Bytes;
use kvs_core::entity::lifecycle::{RowLayout, WithGeneration};
use kvs_core::entity::operation::{Context, LifecycleStep, Operation};
use kvs_core::entity::typed::{TypeCheck, ValueUse};
use kvs_core::entity::{Place, header};

use crate::protocol::{
    BuildCommand, KeyCommand, LeaseCommand, LedgerCommand, ReplyCommand, Several, Together,
    WholeCommand,
};
pub(crate) use board::{FeedItem, FeedPage};
use dispatch::registry;
pub use failure::Failure;
pub(crate) use replies::{is_dumped_in_one_page, redact_marker, redact_row};
pub(crate) use wire_error::WireError;

/// A part that no store has, so a listing of it reaches no owner.
pub(crate) const NO_PART: u32 = u32::MAX;

registry! {
    /// Returns the entity's type as an optional string.
    TypeOf,
    /// A feed command.
    Feed: kvs_feed::FeedCommand { with_epoch: Some(kvs_feed::FeedCommand::with_epoch) },
    /// A sorted-set command.
    Sorted: kvs_sort::SortedCommand {},
    /// A leaderboard command.
    Leaderboard: kvs_sort::LeaderboardCommand {},
    /// A register command.
    Register: kvs_collections::register::RegisterCommand { is_replaced_by_set: true },
    /// A command on a directory of files.
    Directory: kvs_core::file::DirectoryCommand { is_movable: false },
    /// Takes a snapshot of the entity for later [`At`](Self::At) queries, and returns its id (`u64`).
    Hold,
    /// Runs a query against a snapshot.
    At {
        /// The snapshot's id, from [`Hold`](Self::Hold).
        moment: u64,
        /// The encoded query. It can't be `Hold` or `At`.
        query: Bytes,
    },
    /// Frees the name if the entity has this type and no rows are left. Returns whether it did.
    Vacate {
        /// The expected type.
        kind: String,
    },
    /// Returns a [`Watched`](crate::Watched) token, which later tells whether the entity has changed.
    Watch,
    /// A step of a transaction.
    Together(Together),
    /// Replaces this entity with another one of the same transaction, as a rename or a copy. Returns whether the source
    /// exists.
    Become {
        /// The source's name.
        other: Bytes,
        /// Whether the source is deleted.
        is_moved: bool,
    },
    /// Returns a page of [`Names`](kvs_core::entity::Names). The entity that it is sent to only selects the node.
    Names {
        /// The prefix of the names.
        prefix: Bytes,
        /// The cursor to start from.
        place: Place,
        /// The maximum number of names.
        limit: u32,
    },
    /// A table command.
    Table: kvs_sort::table::TableCommand {},
    /// A batch of independent commands. The entity that it is sent to only selects the node.
    Several(Several),
    /// A hash command.
    Hash: kvs_collections::hash::HashCommand {
        is_replaced_by_set: true,
        has_changelog: true,
    },
    /// A command on a bucket's change log.
    Ledger(LedgerCommand),
    /// Dumps or restores the rows of an entity of any type.
    Whole(WholeCommand),
    /// A step of a remote transaction that holds its locks.
    Lease(LeaseCommand),
    /// Counts the entities on a page of [`Names`](Self::Names): a [`KeyCount`](kvs_core::entity::KeyCount). The
    /// entity that it is sent to selects the database.
    Count {
        /// The cursor to start from.
        place: Place,
    },
    /// Deletes all entities in the bucket that it is sent to, and returns `()`.
    Flush,
    /// Deletes, expires or overwrites an entity of any type.
    Key(KeyCommand),
    /// A command on a declared board.
    Board: kvs_sort::board::BoardCommand {
        due_ms: Some(kvs_sort::internal::due_ms),
        has_replaceable_parts: true,
    },
    /// A command on a Redis sorted set.
    ZSet: kvs_collections::zset::ZSetCommand { is_replaced_by_set: true },
    /// A command on a timeline's follow set or read marker.
    Timeline: kvs_feed::timeline::TimelineCommand {},
    /// A command on a Redis stream.
    Stream: kvs_collections::stream::StreamCommand { is_replaced_by_set: true },
    /// A command on a Redis list.
    List: kvs_collections::list::ListCommand { is_replaced_by_set: true },
    /// A command on a Redis set.
    Set: kvs_collections::set::SetCommand { is_replaced_by_set: true },
    /// A step of building a large value beside the old one.
    Build(BuildCommand),
    /// Lists, dumps or restores stored replies.
    Replies(ReplyCommand),
    /// Returns a page of the deleted or expired entities of database 0 that have undelivered feed entries, as
    /// [`Names`](kvs_core::entity::Names).
    Remnants {
        /// The cursor to start from.
        place: Place,
    },
}

/// Returns the name of every data type, as stored in entity headers.
///
/// ```
/// assert!(kvs_consistency::type_names().any(|name| name == "feed"));
/// ```
pub fn type_names() -> impl Iterator<Item = &'static str> {
    DataType::ALL.iter().map(|data_type| data_type.name)
}

/// Fails unless `header` names a type, and says where the entity's rows are. Listings, backups and garbage collection need both.
pub fn check_header(header: &[u8]) -> kvs_core::Result<()> {
    let layout = DataType::layout_of(&header::kind(header)?);
    layout.map_or(Ok(()), |layout| (layout.live_rows)(header).map(drop))
}

/// A row's clustering key and value.
pub(crate) type Row = (Vec<u8>, Vec<u8>);

/// Returns a time in milliseconds since 1970 UTC, or `None` for a header that has none or is of another type.
type DueTime = fn(header: &[u8]) -> Option<u64>;

/// The descriptor of a data type, used by type-independent code.
pub(crate) struct DataType {
    /// The name in the entity's header.
    pub(crate) name: &'static str,
    /// Whether `SET` may overwrite a key of this type, as it does for every Redis type. Default: no.
    pub(crate) is_replaced_by_set: bool,
    /// Whether writes are recorded in the change log, for search indexes. Default: no.
    pub(crate) has_changelog: bool,
    /// Whether all of its data is in its own rows, so that it can be renamed, copied and overwritten. Default: yes.
    pub(crate) is_movable: bool,
    /// For a type whose copies get their own epochs: returns the same header in a given epoch.
    pub(crate) with_epoch: Option<WithGeneration>,
    /// Whether a build may stage rows within the entity's live range. Default: no.
    pub(crate) has_replaceable_parts: bool,
    /// For a type with an outbox: returns when the entity with this header has an entry there.
    pub(crate) due_ms: Option<DueTime>,
    /// [`Operation::LAYOUT`].
    pub(crate) layout: Option<RowLayout>,
    /// [`Operation::lifecycle`], wrapped in a [`Command`].
    pub(crate) lifecycle: fn(LifecycleStep) -> Option<Command>,
    /// [`Operation::is_empty_header`].
    pub(crate) is_empty: fn(&[u8]) -> Option<bool>,
    /// [`Operation::after_copy`].
    pub(crate) after_copy: fn(Context<'_>) -> BoxFuture<'_, Result<bool, Failure>>,
}

impl DataType {
    /// Returns the type with this name, or `None` if it isn't registered.
    pub(crate) fn named(name: &str) -> Option<&'static Self> {
        Self::ALL.iter().find(|data_type| data_type.name == name)
    }

    /// Returns the type of the entity with this header, if that type has an outbox.
    pub(crate) fn with_outbox(header: &[u8]) -> Option<&'static Self> {
        Self::ALL.iter().find(|it| it.due_ms.is_some() && header::is_kind(header, it.name))
    }

    /// Returns when the entity with this header has an entry in its outbox.
    pub(crate) fn due_ms_of(header: &[u8]) -> Option<u64> {
        Self::ALL.iter().find_map(|data_type| data_type.due_ms?(header))
    }

    /// Returns the row layout of the type with this name, if it is registered and has one.
    pub(crate) fn layout_of(name: &str) -> Option<RowLayout> {
        Self::named(name)?.layout
    }

    /// Returns whether `SET` may overwrite a key of the type with this name.
    pub(crate) fn is_replaced_by_set(name: &str) -> bool {
        Self::named(name).is_some_and(|data_type| data_type.is_replaced_by_set)
    }

    /// Returns the defaults for the type whose commands are `O`.
    const fn of<O: Registered>() -> Self
    where
        Failure: From<O::Error>,
    {
        Self {
            name: O::TYPE,
            is_replaced_by_set: false,
            has_changelog: false,
            is_movable: true,
            with_epoch: None,
            due_ms: None,
            has_replaceable_parts: false,
            layout: O::LAYOUT,
            lifecycle: |step| O::lifecycle(step).map(O::into_command),
            is_empty: O::is_empty_header,
            after_copy: |mut context| {
                // The guard keeps the shapes in a header that the type rewrites.
                let (usage, is_empty) = (ValueUse::Nothing, O::is_empty_header);
                context.rows = TypeCheck { claim: None, usage, is_empty }.guard(context.rows);
                Box::pin(async move { Ok(O::after_copy(context).await?) })
            },
        }
    }
}

/// Implemented by [`registry!`] for the commands of each data type.
trait Registered: Operation {
    const DATA_TYPE: DataType;

    fn into_command(self) -> Command;
}
