//! Stream commands.

use kvs_core::codec::Bytes;
use kvs_core::entity::lifecycle::RowLayout;
use kvs_core::entity::operation::{
    Access, Context, LifecycleStep, Operation, OperationError, Output,
};
use kvs_core::entity::{CollectionState, header};
use kvs_core::env::Env;
use kvs_core::limits::at_most;
use kvs_core::{Batch, DbaError, Order, Result};
use serde::{Deserialize, Serialize};

use super::entries::{self, append};
use super::group::Group;
use super::{
    Appended, ClaimOptions, DumpCursor, ENTRIES_AT_ONCE_MAX, ENTRY_BYTES_MAX, Header,
    NAME_BYTES_MAX, NewId, PendingEntry, PendingFilter, Removed, State, Stream, StreamError,
    StreamId, StreamInfo, StreamItem, Trim,
};

/// A command or query on a Redis stream. Refusals are [`StreamError`]s.
///
/// A reply holds at most 12 MiB, counting 128 bytes per item in addition to its size. Lists of entries end there, and other
/// replies fail with [`Limit`](DbaError::Limit).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum StreamCommand {
    /// Returns a [`StreamInfo`], or `None` if the stream doesn't exist.
    Info,
    /// Returns an [`EntryPage`](super::EntryPage).
    Range {
        /// The lowest id.
        start: StreamId,
        /// The highest id.
        end: StreamId,
        /// Whether to return the newest entry first.
        is_reversed: bool,
        /// The maximum number of entries.
        limit: u64,
    },
    /// Adds an entry. Returns [`Appended`], or `None` if the stream doesn't exist and may not be created.
    Add {
        /// The entry's id.
        id: NewId,
        /// Its fields and their values; at least one.
        fields: Vec<(Bytes, Bytes)>,
        /// Whether to create a missing stream.
        may_create: bool,
        /// A trim to run after the add.
        trim: Option<Trim>,
    },
    /// Runs one step of a trim. Returns [`Removed`].
    Trim(Trim),
    /// Deletes entries. Returns how many existed (`u64`).
    Delete {
        /// Their ids.
        ids: Vec<StreamId>,
    },
    /// Sets the counters of a [`StreamInfo`]. Returns `()`.
    SetLastId {
        /// The id that the next entry must exceed.
        last_id: StreamId,
        /// The number of entries that were ever added.
        entries_added: Option<u64>,
        /// The highest id of a deleted entry.
        max_deleted_id: Option<StreamId>,
    },
    /// Returns a list of [`GroupInfo`](super::GroupInfo), by name.
    Groups,
    /// Creates a consumer group. Returns `()`.
    CreateGroup {
        /// The group's name.
        name: Bytes,
        /// The id after which the group starts reading, or `None` for the stream's last id.
        after: Option<StreamId>,
        /// The number of entries that were ever added up to that id, if it is known.
        entries_read: Option<u64>,
        /// Whether to create a missing stream.
        may_create: bool,
    },
    /// Deletes a group with its consumers and pending entries. Returns whether it existed.
    DestroyGroup {
        /// The group's name.
        name: Bytes,
    },
    /// A command on a group that must exist.
    Group {
        /// The group's name.
        name: Bytes,
        /// The command.
        command: GroupCommand,
    },
    /// Returns a [`DumpPage`](super::DumpPage).
    Dump(DumpCursor),
    /// Writes items of a dump in their order, and creates the stream if necessary. Returns `()`. An entry that exists with
    /// the same fields is skipped, and counters only rise.
    Restore {
        /// The items.
        items: Vec<StreamItem>,
    },
    /// Runs one step of garbage collection; see [`LifecycleStep::Cleanup`].
    Cleanup,
}

/// A command or query on a consumer group. A consumer is created by its first attempt to read or claim.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum GroupCommand {
    /// Returns whether the stream has entries that the group hasn't read.
    HasUnread,
    /// Returns a list of [`ConsumerInfo`](super::ConsumerInfo), by name.
    Consumers,
    /// Returns a [`PendingSummary`](super::PendingSummary).
    PendingSummary,
    /// Returns a [`PendingPage`](super::PendingPage).
    Pending(Box<PendingFilter>),
    /// Delivers unread entries, and returns them as a list of [`StreamEntry`](super::StreamEntry).
    Deliver {
        /// The consumer's name.
        consumer: Bytes,
        /// The maximum number of entries.
        limit: u64,
        /// Whether the entries become pending.
        needs_ack: bool,
    },
    /// Delivers a consumer's pending entries again, and returns them like [`Deliver`](Self::Deliver).
    Redeliver {
        /// The consumer's name.
        consumer: Bytes,
        /// The id to start after.
        after: StreamId,
        /// The maximum number of entries.
        limit: u64,
    },
    /// Removes pending entries. Returns how many existed (`u64`).
    Acknowledge {
        /// Their ids.
        ids: Vec<StreamId>,
    },
    /// Transfers pending entries to a consumer, and returns them like [`Deliver`](Self::Deliver).
    Claim {
        /// The consumer's name.
        consumer: Bytes,
        /// The entries' ids.
        ids: Vec<StreamId>,
        /// The conditions and effects.
        options: Box<ClaimOptions>,
    },
    /// Transfers idle pending entries to a consumer. Returns [`AutoClaimed`](super::AutoClaimed).
    AutoClaim {
        /// The consumer's name.
        consumer: Bytes,
        /// The lowest id.
        start: StreamId,
        /// The maximum number of entries. Ten times as many are examined.
        limit: u64,
        /// The conditions and effects.
        options: Box<ClaimOptions>,
    },
    /// Moves the group to another position. Returns `()`.
    Seek {
        /// The id after which the group continues reading, or `None` for the stream's last id.
        after: Option<StreamId>,
        /// The number of entries that were ever added up to that id, if it is known.
        entries_read: Option<u64>,
    },
    /// Creates a consumer. Returns whether it is new.
    CreateConsumer {
        /// The consumer's name.
        consumer: Bytes,
    },
    /// Runs one step of deleting a consumer and its pending entries. Returns [`Removed`].
    DeleteConsumer {
        /// The consumer's name.
        consumer: Bytes,
    },
    /// Like [`Consumers`](Self::Consumers), but pairs each consumer with the time at which it last got a pending entry
    /// (`Option<u64>`).
    Activity,
}

impl Operation for StreamCommand {
    const TYPE: &'static str = State::TYPE;
    const LAYOUT: Option<RowLayout> = Some(Header::LAYOUT);
    type Error = OperationError;

    fn access(&self) -> Access {
        use GroupCommand::{Activity, Consumers, HasUnread, Pending, PendingSummary};
        match self {
            Self::Info => Access::ReadRow,
            Self::Range { .. }
            | Self::Groups
            | Self::Dump(_)
            | Self::Group {
                command: HasUnread | Consumers | Activity | PendingSummary | Pending(_),
                ..
            } => Access::ReadSnapshot,
            _ => Access::Write,
        }
    }

    fn lifecycle(step: LifecycleStep) -> Option<Self> {
        (step == LifecycleStep::Cleanup).then_some(Self::Cleanup)
    }

    fn leaves_garbage(&self) -> bool {
        matches!(self, Self::Add { trim: Some(_), .. } | Self::Trim(_) | Self::DestroyGroup { .. })
    }

    fn check(&self) -> Result<()> {
        match self {
            Self::Add { fields, .. } => check_fields(fields),
            Self::Delete { ids } => check_count(ids),
            Self::CreateGroup { name, .. } | Self::DestroyGroup { name } => check_name(name),
            Self::Group { name, command } => check_name(name).and(command.check()),
            Self::Restore { items } => {
                check_count(items).and(items.iter().try_for_each(check_item))
            }
            _ => Ok(()),
        }
    }

    fn is_header_only(&self) -> bool {
        matches!(self, Self::Info | Self::Add { .. } | Self::Trim(_))
    }

    fn needs_rows(&self, header: &[u8]) -> bool {
        let (trim, added) = match self {
            Self::Add { trim: Some(trim), .. } => (trim, 1),
            Self::Trim(trim) => (trim, 0),
            _ => return false,
        };
        let header = header::state::<Header>(header);
        header.is_ok_and(|header| trim.due(header.len.saturating_add(added), &header.state) > 0)
    }

    fn apply_to_header(
        &self,
        name: &[u8],
        stored: Option<&[u8]>,
        env: &Env,
    ) -> Result<(Output, Batch), OperationError> {
        self.check()?;
        let mut header = Header::decode_or_new(name, stored, || env.random.next_u64())?;
        // A trim that needs rows is left to a further step.
        let postpone = |trim: &Trim, header: &Header| Removed {
            entries: 0,
            has_more: trim.due(header.len, &header.state) > 0,
        };
        let output = match self {
            Self::Info => Output::new(stored.map(|_| StreamInfo::of(&header))),
            Self::Trim(trim) => Output::new(postpone(trim, &header)),
            Self::Add { may_create: false, .. } if stored.is_none() => {
                Output::new(None::<Appended>)
            }
            Self::Add { id, fields, trim, .. } => {
                let (id, mut batch) = append(&mut header, *id, fields, env.clock.now_ms())?;
                let mut trimmed = trim.map(|trim| postpone(&trim, &header)).unwrap_or_default();
                if trimmed.has_more && header.len == 1 {
                    // The trim removes the new entry itself.
                    entries::clear(&mut header);
                    (batch, trimmed) = (Batch::new(), Removed { entries: 1, has_more: false });
                }
                return Ok((Output::new(Some(Appended { id, trimmed })), header.add_to(batch)?));
            }
            _ => {
                return Err(
                    DbaError::decode("command", "it needs more than the stream's header").into()
                );
            }
        };
        Ok((output, Batch::new()))
    }

    async fn apply(self, context: Context<'_>) -> Result<Output, OperationError> {
        self.check()?;
        Box::pin(self.run(context)).await
    }
}

impl StreamCommand {
    /// Returns whether the command removes data, or delivers entries so that a consumer can remove them.
    fn is_removal(&self) -> bool {
        use GroupCommand::{Acknowledge, AutoClaim, Claim, DeleteConsumer, Deliver, Redeliver};
        matches!(
            self,
            Self::Trim(_)
                | Self::Delete { .. }
                | Self::DestroyGroup { .. }
                | Self::Cleanup
                | Self::Group { command: Acknowledge { .. } | DeleteConsumer { .. }, .. }
                | Self::Group { command: Deliver { .. } | Redeliver { .. }, .. }
                | Self::Group { command: Claim { .. } | AutoClaim { .. }, .. }
        )
    }

    async fn run(self, context: Context<'_>) -> Result<Output, OperationError> {
        let now_ms = context.env.clock.now_ms();
        let rows = context.into_rows();
        let mut stream = Stream::open(&rows, now_ms, self.is_removal()).await?;
        Ok(match self {
            Self::Info => Output::new(stream.exists.then(|| StreamInfo::of(&stream.header))),
            Self::Add { may_create: false, .. } if !stream.exists => Output::new(None::<Appended>),
            Self::SetLastId { .. }
            | Self::Groups
            | Self::CreateGroup { may_create: false, .. }
            | Self::DestroyGroup { .. }
            | Self::Group { .. }
                if !stream.exists =>
            {
                return Err(StreamError::NoStream.into());
            }
            Self::Range { start, end, is_reversed, limit } => {
                let order = if is_reversed { Order::Descending } else { Order::Ascending };
                Output::new(stream.page(start..=end, order, limit, 0).await?)
            }
            Self::Add { id, fields, trim, .. } => {
                let (id, row) = append(&mut stream.header, id, &fields, now_ms)?;
                rows.write(row).await?;
                let trimmed = match trim {
                    Some(trim) => stream.trim(trim).await?,
                    None => None,
                };
                stream.write_header().await?;
                Output::new(Some(Appended { id, trimmed: trimmed.unwrap_or_default() }))
            }
            Self::Trim(trim) => {
                let trimmed = stream.trim(trim).await?;
                if trimmed.is_some() {
                    stream.write_header().await?;
                }
                Output::new(trimmed.unwrap_or_default())
            }
            Self::Delete { ids } => Output::new(stream.delete_entries(ids).await?),
            Self::SetLastId { last_id, entries_added, max_deleted_id } => {
                stream.set_last_id(last_id, entries_added, max_deleted_id).await?;
                Output::new(())
            }
            Self::Groups => Output::new(stream.groups().await?),
            Self::CreateGroup { name, after, entries_read, .. } => {
                let after = after.unwrap_or(stream.header.state.last_id);
                if !stream.create_group(&name, after, entries_read).await? {
                    return Err(StreamError::GroupExists.into());
                }
                Output::new(())
            }
            Self::DestroyGroup { name } => Output::new(stream.destroy_group(&name).await?),
            Self::Group { name, command } => {
                let mut group = stream.group(name).await?;
                let output = command.run(&mut group).await?;
                group.commit().await?;
                output
            }
            Self::Dump(cursor) => Output::new(stream.dump(cursor).await?),
            Self::Restore { items } => {
                stream.restore(items).await?;
                Output::new(())
            }
            Self::Cleanup => Output::new(stream.clean_up().await?),
        })
    }
}

impl GroupCommand {
    fn check(&self) -> Result<()> {
        match self {
            Self::Acknowledge { ids } => check_count(ids),
            Self::Claim { consumer, ids, .. } => check_name(consumer).and(check_count(ids)),
            Self::Pending(filter) => filter.consumer.iter().try_for_each(check_name),
            Self::Deliver { consumer, .. }
            | Self::Redeliver { consumer, .. }
            | Self::AutoClaim { consumer, .. }
            | Self::CreateConsumer { consumer }
            | Self::DeleteConsumer { consumer } => check_name(consumer),
            Self::HasUnread
            | Self::Consumers
            | Self::Activity
            | Self::PendingSummary
            | Self::Seek { .. } => Ok(()),
        }
    }

    async fn run(self, group: &mut Group<'_>) -> Result<Output> {
        let State { top_id, last_id, .. } = group.stream.header.state;
        Ok(match self {
            Self::HasUnread => Output::new(top_id > group.row.last_delivered_id),
            Self::Consumers => Output::new(group.consumers().await?),
            Self::Activity => Output::new(group.activity().await?),
            Self::PendingSummary => Output::new(group.summary().await?),
            Self::Pending(filter) => Output::new(group.pending_page(*filter).await?),
            Self::Deliver { consumer, limit, needs_ack } => {
                Output::new(group.deliver(consumer, limit, needs_ack).await?)
            }
            Self::Redeliver { consumer, after, limit } => {
                Output::new(group.redeliver(consumer, after, limit).await?)
            }
            Self::Acknowledge { ids } => Output::new(group.acknowledge(ids).await?),
            Self::Claim { consumer, ids, options } => {
                Output::new(group.claim(consumer, ids, *options).await?)
            }
            Self::AutoClaim { consumer, start, limit, options } => {
                let claimed = group.auto_claim(consumer.clone(), start, limit, *options).await?;
                group.touch(&consumer, !claimed.entries.is_empty()).await?;
                Output::new(claimed)
            }
            Self::Seek { after, entries_read } => {
                group.row.last_delivered_id = after.unwrap_or(last_id);
                group.row.entries_read = entries_read;
                Output::new(())
            }
            Self::CreateConsumer { consumer } => {
                let is_new = group.stored_consumer(&consumer).await?.is_none();
                if is_new {
                    group.touch(&consumer, false).await?;
                }
                Output::new(is_new)
            }
            Self::DeleteConsumer { consumer } => {
                Output::new(group.delete_consumer(&consumer).await?)
            }
        })
    }
}

fn check_fields(fields: &[(Bytes, Bytes)]) -> Result<()> {
    if fields.is_empty() {
        return Err(DbaError::encode("stream entry", "it has no fields"));
    }
    Ok(at_most("size in bytes of a stream entry", entries::size(fields), ENTRY_BYTES_MAX)?)
}

fn check_name(Bytes(name): &Bytes) -> Result<()> {
    Ok(at_most("length in bytes of a group or consumer name", name.len(), NAME_BYTES_MAX)?)
}

fn check_count<T>(items: &[T]) -> Result<()> {
    Ok(at_most("number of stream entries in one command", items.len(), ENTRIES_AT_ONCE_MAX)?)
}

fn check_item(item: &StreamItem) -> Result<()> {
    match item {
        StreamItem::Entry(entry) => check_fields(&entry.fields),
        StreamItem::Counters { .. } => Ok(()),
        StreamItem::Group { name, .. } => check_name(name),
        StreamItem::Consumer { group, name, .. }
        | StreamItem::Pending { group, entry: PendingEntry { consumer: name, .. } } => {
            check_name(group).and(check_name(name))
        }
    }
}
