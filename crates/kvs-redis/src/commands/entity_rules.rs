//! Applies a user's command rules, such as `-del` or `-@hash`, to the encoded commands of typed clients.
//!
//! An encoded command counts as the Redis command that does the same. The steps that a client takes implicitly, such as
//! declaring a board, reading a key's type or collecting garbage, count as none.

use kvs::board::Mode;
use kvs::entities::Command;
use kvs::internal::{
    BoardCommand, FeedCommand, GroupCommand, HashCommand, IMPORT_PREFIX, KeyCommand,
    LeaderboardCommand, ListCommand, RegisterCommand, SetCommand, SortedCommand, StreamCommand,
    StringCommand, TableCommand, TimelineCommand, ZSetCommand,
};
use kvs::{Database, End};
use kvs_frontend::access::users::{Categories, CommandInfo, Denied, Right};

use crate::call::Call;
use crate::wire::{CommandResult, is};

/// The categories that say which data a command uses. The others were checked for the `ENTITY.*` request itself.
const DATA_CATEGORIES: [Categories; 8] = [
    Categories::KEYSPACE,
    Categories::STRING,
    Categories::BITMAP,
    Categories::HASH,
    Categories::LIST,
    Categories::SET,
    Categories::SORTEDSET,
    Categories::STREAM,
];

/// Refuses `command`, which is sent to the entity `name`, if a rule denies the Redis equivalent of any of its parts.
pub(super) fn check(call: &Call, name: &[u8], command: &Command) -> CommandResult {
    if call.user.has_right(Right::Read) && call.user.has_right(Right::Write) {
        return Ok(());
    }
    let mut equivalents: Vec<Option<&str>> = Vec::new();
    command.try_for_each_part(name, |stored, part| -> CommandResult {
        if implies_previous_part(part) {
            equivalents.pop();
        }
        equivalents.push(equivalent(part).filter(|_| !is_own_data(stored)));
        Ok(())
    })?;
    equivalents.dedup();
    Ok(equivalents.into_iter().flatten().try_for_each(|it| check_equivalent(call, it))?)
}

/// Returns whether the part before `part` is only its effect on another key: a rename deletes its source, and a board adds to its feed.
fn implies_previous_part(part: &Command) -> bool {
    match part {
        Command::Become { is_moved, .. } => *is_moved,
        Command::Board(BoardCommand::Declare { rules }) => rules.has_closings(),
        _ => false,
    }
}

/// Returns whether kvs keeps its own data under this stored name, such as its settings or the lease of an import.
fn is_own_data(stored: &[u8]) -> bool {
    let (database, key) = Database::split(stored);
    if database.is_zero() { key.starts_with(IMPORT_PREFIX) } else { key.is_empty() }
}

/// Checks a command such as `DEL` or `XGROUP|CREATE`. Only a rule on its name or its data refuses it, so that
/// `-@all +entity.exec` still admits a typed client.
fn check_equivalent(call: &Call, full_name: &str) -> Result<(), Denied> {
    let (name, subcommand) = full_name.split_once('|').unwrap_or((full_name, ""));
    let mut catalog = call.server.commands.catalog().iter();
    let found =
        catalog.find(|it| it.name == name && is(it.subcommand.unwrap_or_default(), subcommand));
    let Some(info) = found.filter(|it| call.user.check_command(it).is_err()) else { return Ok(()) };
    let data = DATA_CATEGORIES.into_iter().find(|it| info.categories.intersects(*it));
    let categories = data.unwrap_or(Categories::NONE);
    call.user.check_command(&CommandInfo { categories, is_basic: true, ..*info })
}

/// Returns the name of the Redis command that does the same as `part`.
fn equivalent(part: &Command) -> Option<&'static str> {
    match part {
        Command::Key(KeyCommand::Delete) => Some("DEL"),
        Command::Key(KeyCommand::Expire { .. }) => Some("EXPIRE"),
        Command::Key(KeyCommand::Overwrite { .. }) => Some("SET"),
        Command::Become { is_moved: true, .. } => Some("RENAME"),
        Command::Become { .. } => Some("COPY"),
        Command::Register(command) => of_register(command),
        Command::Hash(command) => of_hash(command),
        Command::List(command) => of_list(command),
        Command::Set(command) => of_set(command),
        Command::ZSet(command) => of_zset(command),
        Command::Stream(command) => of_stream(command),
        Command::Feed(command) => of_feed(command),
        Command::Board(command) => of_board(command),
        Command::Leaderboard(command) => of_leaderboard(command),
        Command::Sorted(command) => of_sorted(command),
        Command::Table(command) => of_table(command),
        Command::Timeline(command) => of_timeline(command),
        _ => None,
    }
}

fn of_register(command: &RegisterCommand) -> Option<&'static str> {
    Some(match command {
        RegisterCommand::Get => "GET",
        RegisterCommand::Exists => "EXISTS",
        RegisterCommand::Delete { returning: true } => "GETDEL",
        RegisterCommand::Delete { .. } | RegisterCommand::CompareAndSet { new: None, .. } => "DEL",
        RegisterCommand::Set { .. }
        | RegisterCommand::SetUntil { .. }
        | RegisterCommand::CompareAndSet { .. } => "SET",
        RegisterCommand::Increment { .. } => "INCRBY",
        RegisterCommand::Expire { returning: true, .. } => "GETEX",
        RegisterCommand::Expire { .. } => "EXPIRE",
        RegisterCommand::String(StringCommand::Append(_)) => "APPEND",
        RegisterCommand::String(StringCommand::SetRange { .. }) => "SETRANGE",
        RegisterCommand::String(StringCommand::IncrementFloat(_)) => "INCRBYFLOAT",
        RegisterCommand::String(StringCommand::BitFields(_)) => "BITFIELD",
        RegisterCommand::String(StringCommand::BitCount(_)) => "BITCOUNT",
        RegisterCommand::String(StringCommand::BitPosition(..)) => "BITPOS",
        _ => return None,
    })
}

fn of_hash(command: &HashCommand) -> Option<&'static str> {
    Some(match command {
        HashCommand::Get { .. } => "HGET",
        HashCommand::Page { .. } => "HSCAN",
        HashCommand::Len => "HLEN",
        HashCommand::Delete { .. } | HashCommand::CompareAndSet { new: None, .. } => "HDEL",
        HashCommand::Put { .. } | HashCommand::CompareAndSet { .. } => "HSET",
        HashCommand::Increment { .. } => "HINCRBY",
        HashCommand::IncrementFloat { .. } => "HINCRBYFLOAT",
        HashCommand::Clear { .. } => "DEL",
        HashCommand::Expire { .. } => "EXPIRE",
        _ => return None,
    })
}

fn of_list(command: &ListCommand) -> Option<&'static str> {
    Some(match command {
        ListCommand::Len => "LLEN",
        ListCommand::Range { .. } | ListCommand::Page { .. } => "LRANGE",
        ListCommand::Find { .. } => "LPOS",
        ListCommand::Push { end: End::Front, .. }
        | ListCommand::PutBack { end: End::Front, .. } => "LPUSH",
        ListCommand::Push { .. } | ListCommand::PutBack { .. } => "RPUSH",
        ListCommand::Pop { end: End::Front, .. } => "LPOP",
        ListCommand::Pop { .. } => "RPOP",
        ListCommand::Set { .. } => "LSET",
        ListCommand::Insert { .. } => "LINSERT",
        ListCommand::Remove { .. } => "LREM",
        ListCommand::Trim { .. } => "LTRIM",
        _ => return None,
    })
}

fn of_set(command: &SetCommand) -> Option<&'static str> {
    Some(match command {
        SetCommand::Len => "SCARD",
        SetCommand::Contains { .. } => "SISMEMBER",
        SetCommand::Members => "SMEMBERS",
        SetCommand::Scan { .. } => "SSCAN",
        SetCommand::Sample { .. } => "SRANDMEMBER",
        SetCommand::Add { .. } | SetCommand::PutBack { .. } => "SADD",
        SetCommand::Remove { .. } => "SREM",
        SetCommand::Pop { .. } => "SPOP",
        _ => return None,
    })
}

fn of_zset(command: &ZSetCommand) -> Option<&'static str> {
    Some(match command {
        ZSetCommand::Len => "ZCARD",
        ZSetCommand::Scores { .. } => "ZSCORE",
        ZSetCommand::Rank { .. } => "ZRANK",
        ZSetCommand::Count { .. } => "ZCOUNT",
        ZSetCommand::Range { .. } => "ZRANGE",
        ZSetCommand::Scan { .. } => "ZSCAN",
        ZSetCommand::Sample { .. } => "ZRANDMEMBER",
        ZSetCommand::Add { .. } | ZSetCommand::PutBack { .. } => "ZADD",
        ZSetCommand::Increment { .. } => "ZINCRBY",
        ZSetCommand::Remove { .. }
        | ZSetCommand::RemoveRange { .. }
        | ZSetCommand::RemoveRest { .. } => "ZREM",
        ZSetCommand::Pop { is_reversed: true, .. } => "ZPOPMAX",
        ZSetCommand::Pop { .. } => "ZPOPMIN",
        _ => return None,
    })
}

fn of_stream(command: &StreamCommand) -> Option<&'static str> {
    Some(match command {
        StreamCommand::Group { command, .. } => return of_group(command),
        StreamCommand::Info => "XLEN",
        StreamCommand::Range { .. } | StreamCommand::Dump(_) => "XRANGE",
        StreamCommand::Add { .. } | StreamCommand::Restore { .. } => "XADD",
        StreamCommand::Trim(_) => "XTRIM",
        StreamCommand::Delete { .. } => "XDEL",
        StreamCommand::SetLastId { .. } => "XSETID",
        StreamCommand::Groups => "XINFO|GROUPS",
        StreamCommand::CreateGroup { .. } => "XGROUP|CREATE",
        StreamCommand::DestroyGroup { .. } => "XGROUP|DESTROY",
        _ => return None,
    })
}

fn of_group(command: &GroupCommand) -> Option<&'static str> {
    Some(match command {
        GroupCommand::Consumers | GroupCommand::Activity => "XINFO|CONSUMERS",
        GroupCommand::PendingSummary | GroupCommand::Pending(_) => "XPENDING",
        GroupCommand::Deliver { .. } | GroupCommand::Redeliver { .. } => "XREADGROUP",
        GroupCommand::Acknowledge { .. } => "XACK",
        GroupCommand::Claim { .. } => "XCLAIM",
        GroupCommand::AutoClaim { .. } => "XAUTOCLAIM",
        GroupCommand::Seek { .. } => "XGROUP|SETID",
        GroupCommand::CreateConsumer { .. } => "XGROUP|CREATECONSUMER",
        GroupCommand::DeleteConsumer { .. } => "XGROUP|DELCONSUMER",
        _ => return None,
    })
}

fn of_feed(command: &FeedCommand) -> Option<&'static str> {
    Some(match command {
        FeedCommand::Add { .. } | FeedCommand::AddAll { .. } | FeedCommand::AddWith { .. } => {
            "FEED.ADD"
        }
        FeedCommand::Put { .. } => "FEED.PUT",
        FeedCommand::Edit { .. } => "FEED.EDIT",
        FeedCommand::Remove { .. } | FeedCommand::RemoveItem { .. } => "FEED.REMOVE",
        FeedCommand::RemoveAfter { .. } => "FEED.REMOVEAFTER",
        FeedCommand::SetRetention { .. } => "FEED.RETAIN",
        FeedCommand::Clear => "FEED.CLEAR",
        _ => return None,
    })
}

fn of_board(command: &BoardCommand) -> Option<&'static str> {
    Some(match command {
        BoardCommand::Submit { mode, .. } | BoardCommand::SubmitUnranked { mode, .. } => match mode
        {
            Mode::Set => "BOARD.SET",
            Mode::Add => "BOARD.ADD",
            Mode::Best => "BOARD.BEST",
        },
        BoardCommand::SubmitBest { .. } => "BOARD.BEST",
        BoardCommand::Correct { .. } => "BOARD.CORRECT",
        BoardCommand::SetData { .. } | BoardCommand::Resume { data: Some(_), .. } => {
            "BOARD.SETDATA"
        }
        BoardCommand::SetTiers { .. } => "BOARD.SETTIER",
        BoardCommand::Alter(_) | BoardCommand::AlterLeague(_) | BoardCommand::AlterWinners(_) => {
            "BOARD.ALTER"
        }
        BoardCommand::CloseSeason { .. } => "BOARD.CLOSE",
        BoardCommand::Rewind { .. } => "BOARD.REWIND",
        BoardCommand::Remove { .. } => "BOARD.REMOVE",
        BoardCommand::Erase { .. } | BoardCommand::Resume { data: None, .. } => "BOARD.ERASE",
        BoardCommand::Clear { .. } => "BOARD.CLEAR",
        _ => return None,
    })
}

fn of_leaderboard(command: &LeaderboardCommand) -> Option<&'static str> {
    Some(match command {
        LeaderboardCommand::Set { .. } | LeaderboardCommand::SetAll { .. } => "LEADERBOARD.SET",
        LeaderboardCommand::Add { .. } => "LEADERBOARD.ADD",
        LeaderboardCommand::Remove { .. } | LeaderboardCommand::Erase { .. } => {
            "LEADERBOARD.REMOVE"
        }
        LeaderboardCommand::Clear => "LEADERBOARD.CLEAR",
        _ => return None,
    })
}

fn of_sorted(command: &SortedCommand) -> Option<&'static str> {
    Some(match command {
        SortedCommand::Insert { .. } | SortedCommand::InsertAll { .. } => "SORTED.INSERT",
        SortedCommand::Remove { .. } => "SORTED.REMOVE",
        SortedCommand::Clear => "SORTED.CLEAR",
        _ => return None,
    })
}

fn of_table(command: &TableCommand) -> Option<&'static str> {
    Some(match command {
        TableCommand::Put { .. } | TableCommand::Replace { .. } => "TABLE.PUT",
        TableCommand::Delete { .. } | TableCommand::Clear => "TABLE.DELETE",
        _ => return None,
    })
}

fn of_timeline(command: &TimelineCommand) -> Option<&'static str> {
    Some(match command {
        TimelineCommand::Follow { .. } => "TIMELINE.FOLLOW",
        TimelineCommand::Unfollow { .. } => "TIMELINE.UNFOLLOW",
        TimelineCommand::Mark { .. } => "TIMELINE.MARK",
        _ => return None,
    })
}
