//! The [keyspace event](crate::events) of each write, which is that of the matching Redis command.

use kvs_collections::hash::HashCommand;
use kvs_collections::list::{End, ListCommand};
use kvs_collections::register::RegisterCommand;
use kvs_collections::set::SetCommand;
use kvs_collections::stream::{GroupCommand, StreamCommand};
use kvs_collections::string::StringCommand;
use kvs_collections::zset::{ZRange, ZSetCommand};
use kvs_feed::FeedCommand;
use kvs_feed::timeline::TimelineCommand;
use kvs_sort::board::BoardCommand;
use kvs_sort::table::TableCommand;
use kvs_sort::{LeaderboardCommand, SortedCommand};

use super::Command;
use crate::events::GENERIC;
use crate::protocol::{BuildCommand, KeyCommand};

impl Command {
    /// Returns the class and name of the command's event. Queries, maintenance and the loads of a restore have none.
    pub(crate) fn event(&self) -> Option<&'static str> {
        match self.untyped() {
            Self::Register(command) => register(command),
            Self::Hash(command) => hash(command),
            Self::List(command) => list(command),
            Self::Set(command) => set(command),
            Self::ZSet(command) => zset(command),
            Self::Stream(command) => stream(command),
            Self::Feed(command) => feed(command),
            Self::Timeline(command) => timeline(command),
            Self::Sorted(command) => sorted(command),
            Self::Leaderboard(command) => leaderboard(command),
            Self::Table(command) => table(command),
            Self::Board(command) => board(command),
            Self::Directory(command) => kvs_core::internal::directory_event(command),
            Self::Key(KeyCommand::Delete | KeyCommand::Expire { .. }) => Some(GENERIC),
            Self::Key(KeyCommand::Overwrite { .. }) => Some("$:set"),
            Self::Build(BuildCommand::Swap { .. }) => Some("g:restore"),
            _ => None,
        }
    }
}

fn register(command: &RegisterCommand) -> Option<&'static str> {
    Some(match command {
        RegisterCommand::Set { .. }
        | RegisterCommand::SetUntil { .. }
        | RegisterCommand::CompareAndSet { new: Some(_), .. } => "$:set",
        RegisterCommand::Increment { .. } => "$:incrby",
        RegisterCommand::String(StringCommand::Append(_)) => "$:append",
        RegisterCommand::String(StringCommand::SetRange { .. }) => "$:setrange",
        RegisterCommand::String(StringCommand::IncrementFloat(_)) => "$:incrbyfloat",
        RegisterCommand::String(StringCommand::BitFields(_)) => "$:setbit",
        RegisterCommand::Delete { .. }
        | RegisterCommand::Expire { .. }
        | RegisterCommand::CompareAndSet { .. } => GENERIC,
        _ => return None,
    })
}

fn hash(command: &HashCommand) -> Option<&'static str> {
    Some(match command {
        HashCommand::Put { .. } | HashCommand::CompareAndSet { new: Some(_), .. } => "h:hset",
        HashCommand::Delete { .. } | HashCommand::CompareAndSet { .. } => "h:hdel",
        HashCommand::Increment { .. } => "h:hincrby",
        HashCommand::IncrementFloat { .. } => "h:hincrbyfloat",
        HashCommand::Clear { .. } | HashCommand::Expire { .. } => GENERIC,
        _ => return None,
    })
}

fn list(command: &ListCommand) -> Option<&'static str> {
    Some(match command {
        ListCommand::Push { end: End::Front, .. }
        | ListCommand::PutBack { end: End::Front, .. } => "l:lpush",
        ListCommand::Push { .. } | ListCommand::PutBack { .. } => "l:rpush",
        ListCommand::Pop { end: End::Front, .. } => "l:lpop",
        ListCommand::Pop { .. } => "l:rpop",
        ListCommand::Set { .. } => "l:lset",
        ListCommand::Insert { .. } => "l:linsert",
        ListCommand::Remove { .. } => "l:lrem",
        ListCommand::Trim { .. } => "l:ltrim",
        _ => return None,
    })
}

fn set(command: &SetCommand) -> Option<&'static str> {
    Some(match command {
        SetCommand::Add { .. } | SetCommand::PutBack { .. } => "s:sadd",
        SetCommand::Remove { .. } => "s:srem",
        SetCommand::Pop { .. } => "s:spop",
        _ => return None,
    })
}

fn zset(command: &ZSetCommand) -> Option<&'static str> {
    Some(match command {
        ZSetCommand::Add { .. } | ZSetCommand::PutBack { .. } => "z:zadd",
        ZSetCommand::Increment { .. } => "z:zincr",
        ZSetCommand::Remove { .. } | ZSetCommand::RemoveRest { .. } => "z:zrem",
        ZSetCommand::RemoveRange { range: ZRange::Rank(..) } => "z:zremrangebyrank",
        ZSetCommand::RemoveRange { range: ZRange::Score(..) } => "z:zremrangebyscore",
        ZSetCommand::RemoveRange { .. } => "z:zremrangebylex",
        ZSetCommand::Pop { is_reversed: true, .. } => "z:zpopmax",
        ZSetCommand::Pop { .. } => "z:zpopmin",
        _ => return None,
    })
}

fn stream(command: &StreamCommand) -> Option<&'static str> {
    Some(match command {
        StreamCommand::Add { .. } | StreamCommand::Restore { .. } => "t:xadd",
        StreamCommand::Trim(_) => "t:xtrim",
        StreamCommand::Delete { .. } => "t:xdel",
        StreamCommand::SetLastId { .. } => "t:xsetid",
        StreamCommand::CreateGroup { .. } => "t:xgroup-create",
        StreamCommand::DestroyGroup { .. } => "t:xgroup-destroy",
        StreamCommand::Group { command: GroupCommand::Seek { .. }, .. } => "t:xgroup-setid",
        StreamCommand::Group { command: GroupCommand::CreateConsumer { .. }, .. } => {
            "t:xgroup-createconsumer"
        }
        StreamCommand::Group { command: GroupCommand::DeleteConsumer { .. }, .. } => {
            "t:xgroup-delconsumer"
        }
        _ => return None,
    })
}

fn feed(command: &FeedCommand) -> Option<&'static str> {
    Some(match command {
        FeedCommand::Add { .. }
        | FeedCommand::AddAll { .. }
        | FeedCommand::AddWith { .. }
        | FeedCommand::Restore { .. } => "d:feed.add",
        FeedCommand::Put { .. } => "d:feed.put",
        FeedCommand::Edit { .. } => "d:feed.edit",
        FeedCommand::Remove { .. } | FeedCommand::RemoveItem { .. } => "d:feed.remove",
        FeedCommand::RemoveAfter { .. } => "d:feed.removeafter",
        FeedCommand::Clear => "d:feed.clear",
        FeedCommand::SetRetention { .. } => "d:feed.retain",
        _ => return None,
    })
}

fn timeline(command: &TimelineCommand) -> Option<&'static str> {
    Some(match command {
        TimelineCommand::Follow { .. } => "d:timeline.follow",
        TimelineCommand::Unfollow { .. } => "d:timeline.unfollow",
        TimelineCommand::Mark { .. } => "d:timeline.mark",
        _ => return None,
    })
}

fn sorted(command: &SortedCommand) -> Option<&'static str> {
    Some(match command {
        SortedCommand::Insert { .. } | SortedCommand::InsertAll { .. } => "d:sorted.insert",
        SortedCommand::Remove { .. } => "d:sorted.remove",
        SortedCommand::Clear => "d:sorted.clear",
        _ => return None,
    })
}

fn leaderboard(command: &LeaderboardCommand) -> Option<&'static str> {
    Some(match command {
        LeaderboardCommand::Set { .. } | LeaderboardCommand::SetAll { .. } => "d:leaderboard.set",
        LeaderboardCommand::Add { .. } => "d:leaderboard.add",
        LeaderboardCommand::Remove { .. } | LeaderboardCommand::Erase { .. } => {
            "d:leaderboard.remove"
        }
        LeaderboardCommand::Clear => "d:leaderboard.clear",
        _ => return None,
    })
}

fn table(command: &TableCommand) -> Option<&'static str> {
    Some(match command {
        TableCommand::Declare { .. } | TableCommand::DeclareOutdated { .. } => "d:table.create",
        TableCommand::Put { .. } | TableCommand::Replace { .. } => "d:table.put",
        TableCommand::Delete { .. } => "d:table.delete",
        TableCommand::Clear => "d:table.clear",
        TableCommand::DropIndex { .. }
        | TableCommand::DeclareColumns { .. }
        | TableCommand::CheckColumns { .. } => "d:table.alter",
        _ => return None,
    })
}

fn board(command: &BoardCommand) -> Option<&'static str> {
    Some(match command {
        BoardCommand::Declare { .. } => "d:board.declare",
        BoardCommand::Submit { .. }
        | BoardCommand::SubmitUnranked { .. }
        | BoardCommand::SubmitBest { .. } => "d:board.submit",
        BoardCommand::Remove { .. } => "d:board.remove",
        BoardCommand::Clear { .. } => "d:board.clear",
        BoardCommand::CloseSeason { .. } => "d:board.close",
        BoardCommand::Rewind { .. } => "d:board.rewind",
        BoardCommand::Correct { .. } => "d:board.correct",
        BoardCommand::Alter(_) | BoardCommand::AlterLeague(_) | BoardCommand::AlterWinners(_) => {
            "d:board.alter"
        }
        BoardCommand::SetData { .. } | BoardCommand::Resume { data: Some(_), .. } => {
            "d:board.setdata"
        }
        BoardCommand::Erase { .. } | BoardCommand::Resume { data: None, .. } => "d:board.erase",
        BoardCommand::SetTiers { .. } => "d:board.settier",
        BoardCommand::SwapEntries { .. } | BoardCommand::SwapClosedEntries { .. } => {
            "d:board.replace"
        }
        BoardCommand::Restore { .. } | BoardCommand::RestoreEntries { .. } => "d:board.restore",
        _ => return None,
    })
}
