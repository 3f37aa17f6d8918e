//! Everything that is known of each command, in one place.

use super::connection::client;
use super::keyspace::{expiry, rename, scan};
use super::ring::rows;
use super::server::{command, config, info, memory};
use super::string::modify;
use super::{
    CommandResult, ReplyFuture, Request, connection, entity, feed, file, finish_reply, hash,
    leaderboard, ring, sorted_set, string, table, transaction,
};
#[cfg(feature = "search")]
use super::{ft, search};
use crate::resp::client::{Call, Client};
use crate::resp::exec;

/// What is known of a command.
pub(crate) struct Command {
    /// Its name, in capitals.
    pub(crate) name: &'static str,
    /// What may follow it; see [`syntax`](super::syntax).
    pub(crate) syntax: &'static str,
    /// How many words it has, its name among them; `-n` for n and more.
    pub(crate) arity: i64,
    /// Redis' flags.
    pub(crate) flags: &'static [&'static str],
    /// Which words are keys: the first, the last (negative: from the end), and the step.
    pub(crate) keys: (i64, i64, i64),
    /// Redis' group of commands.
    pub(crate) group: &'static str,
    /// What it does.
    pub(crate) summary: &'static str,
    /// Doing it.
    pub(crate) handler: Handler,
}

/// The function behind a command.
#[derive(Clone, Copy)]
pub(crate) enum Handler {
    /// One that doesn't wait.
    Sync(fn(&mut Client, &[Vec<u8>]) -> CommandResult),
    /// One that waits for the store.
    Async(fn(Call, Request) -> ReplyFuture),
    /// One that waits for the store, and takes something of the client along.
    AsyncWithClient(fn(&mut Client, Request) -> ReplyFuture),
}

/// An `async fn(&mut Call, Request) -> CommandResult` as a handler.
macro_rules! stored {
    ($function:path) => {
        Handler::Async(|mut call, request| {
            Box::pin(async move {
                let answer = $function(&mut call, request).await;
                finish_reply(&call.server, &mut call.reply, answer)
            })
        })
    };
}

/// The same for a command on several keys that is done in one step: within a transaction, if need be of its own.
macro_rules! several {
    ($function:path) => {
        Handler::Async(|mut call, request| {
            Box::pin(async move {
                if call.transaction.is_none() {
                    return exec::single(&call, request).await;
                }
                let answer = $function(&mut call, request).await;
                finish_reply(&call.server, &mut call.reply, answer)
            })
        })
    };
}

impl Command {
    /// Whether it may have this many words.
    pub(crate) fn takes(&self, words: usize) -> bool {
        let words = i64::try_from(words).unwrap_or(i64::MAX);
        if self.arity < 0 { words >= -self.arity } else { words == self.arity }
    }

    /// Whether it is about what is stored.
    pub(crate) fn is_about_data(&self) -> bool {
        ["readonly", "write"].iter().any(|flag| self.flags.contains(flag))
    }

    /// Whether it is about the whole node or ring, or removes everything: the log says who does that.
    pub(crate) fn changes_much(&self) -> bool {
        let is_about_ring = self.group == "ring" && self.flags == ADMIN;
        is_about_ring || matches!(self.name, "FLUSHALL" | "FLUSHDB")
    }

    /// Whether it names keys.
    pub(crate) fn has_keys(&self) -> bool {
        self.keys != NO_KEYS
    }

    /// The keys among the words of a request.
    pub(crate) fn keys<'a>(&self, request: &'a Request) -> impl Iterator<Item = &'a Vec<u8>> {
        let (first, last, step) = self.keys;
        let place = |from: i64| usize::try_from(from).unwrap_or(0);
        let end = if last < 0 { request.len() } else { place(last) + 1 };
        let skipped = if self.has_keys() { place(first) } else { end };
        request.iter().take(end).skip(skipped).step_by(place(step).max(1))
    }

    /// Whether it may come before the password.
    pub(crate) fn before_auth(&self) -> bool {
        self.flags.contains(&"no_auth")
    }
}

/// The command of this name, in any case.
pub(crate) fn find(name: &[u8]) -> Option<&'static Command> {
    let found = COMMANDS.binary_search_by(|command| {
        command.name.bytes().cmp(name.iter().map(u8::to_ascii_uppercase))
    });
    COMMANDS.get(found.ok()?)
}

const OPEN: &[&str] = &["noscript", "loading", "stale", "fast", "no_auth"];
const FAST: &[&str] = &["loading", "stale", "fast"];
const ADMIN: &[&str] = &["admin", "noscript", "loading", "stale"];
const READ: &[&str] = &["readonly", "fast"];
const WAIT: &[&str] = &["readonly", "blocking"];
const WRITE: &[&str] = &["write", "denyoom"];
const REMOVE: &[&str] = &["write"];

const NO_KEYS: (i64, i64, i64) = (0, 0, 0);
const ONE_KEY: (i64, i64, i64) = (1, 1, 1);
const TWO_KEYS: (i64, i64, i64) = (1, 2, 1);
const ALL_KEYS: (i64, i64, i64) = (1, -1, 1);
const PAIRS: (i64, i64, i64) = (1, -1, 2);

#[expect(clippy::too_many_arguments, reason = "one for each column of the table")]
const fn command(
    name: &'static str,
    syntax: &'static str,
    arity: i64,
    flags: &'static [&'static str],
    keys: (i64, i64, i64),
    group: &'static str,
    summary: &'static str,
    handler: Handler,
) -> Command {
    Command { name, syntax, arity, flags, keys, group, summary, handler }
}

/// All commands, by name.
#[rustfmt::skip]
pub(crate) static COMMANDS: &[Command] = &[
    command("APPEND", "key value", 3, WRITE, ONE_KEY, "string", "Adds to the end of a string.", stored!(modify::append)),
    command("AUTH", "[username] password", -2, OPEN, NO_KEYS, "connection", "Gives the password.", Handler::Sync(connection::auth)),
    command("CLIENT", "GETNAME|ID|INFO|LIST [TYPE NORMAL]|SETINFO attribute value|SETNAME name", -2, FAST, NO_KEYS, "connection", "Names this client and lists all.", Handler::Sync(client::client)),
    command("COMMAND", "[COUNT|LIST|INFO [name…]|DOCS [name…]]", -1, FAST, NO_KEYS, "server", "Tells what is known of commands.", Handler::Sync(command::command)),
    command("CONFIG", "GET pattern…", -2, ADMIN, NO_KEYS, "server", "Tells settings that clients ask for.", Handler::Sync(config::config)),
    command("COPY", "source destination [DB 0] [REPLACE]", -3, WRITE, TWO_KEYS, "generic", "Copies whatever a key holds.", several!(rename::copy)),
    command("DBSIZE", "", 1, READ, NO_KEYS, "server", "Counts the keys.", stored!(scan::dbsize)),
    command("DECR", "key", 2, WRITE, ONE_KEY, "string", "Takes one from a number.", stored!(string::decr)),
    command("DECRBY", "key decrement", 3, WRITE, ONE_KEY, "string", "Takes from a number.", stored!(string::decrby)),
    command("DEL", "key…", -2, REMOVE, ALL_KEYS, "generic", "Removes what the keys hold, and counts those that held something.", stored!(string::del)),
    command("DISCARD", "", 1, FAST, NO_KEYS, "transactions", "Forgets what was queued and watched.", Handler::Sync(transaction::discard)),
    command("ECHO", "message", 2, FAST, NO_KEYS, "connection", "Answers with its argument.", Handler::Sync(connection::echo)),
    command("ENTITY.EXEC", "name command [ID id]", -3, WRITE, ONE_KEY, "generic", "Executes an encoded command, as typed clients send them.", stored!(entity::exec)),
    command("EXEC", "", 1, FAST, NO_KEYS, "transactions", "Executes what was queued, in one step.", Handler::AsyncWithClient(transaction::exec)),
    command("EXISTS", "key…", -2, READ, ALL_KEYS, "generic", "Counts the keys that have a record.", stored!(string::exists)),
    command("EXPIRE", "key seconds [NX|XX|GT|LT]", -3, REMOVE, ONE_KEY, "generic", "Removes a string or hash after a time.", stored!(expiry::expire)),
    command("EXPIREAT", "key time [NX|XX|GT|LT]", -3, REMOVE, ONE_KEY, "generic", "Removes a string or hash at a time.", stored!(expiry::expireat)),
    command("EXPIRETIME", "key", 2, READ, ONE_KEY, "generic", "Tells when a string or hash ends.", stored!(expiry::expiretime)),
    command("FEED.ADD", "fid value [RAW]", -3, WRITE, ONE_KEY, "feed", "Adds an entry as the newest and gives its number.", stored!(feed::add)),
    command("FEED.ALL", "fid [FROM eid] [LIMIT n] [RAW]", -2, READ, ONE_KEY, "feed", "Gives entries, the newest first.", stored!(feed::all)),
    command("FEED.CLEANUP", "fid", 2, REMOVE, ONE_KEY, "feed", "Deletes what removed entries left behind.", stored!(feed::cleanup)),
    command("FEED.CLEAR", "fid", 2, REMOVE, ONE_KEY, "feed", "Removes all entries.", stored!(feed::clear)),
    command("FEED.GET", "fid eid [RAW]", -3, READ, ONE_KEY, "feed", "Gives an entry.", stored!(feed::get)),
    command("FEED.HEAD", "fid [RAW]", -2, READ, ONE_KEY, "feed", "Gives the newest entry.", stored!(feed::head)),
    command("FEED.LEN", "fid", 2, READ, ONE_KEY, "feed", "Counts the entries.", stored!(feed::len)),
    command("FEED.NEXT", "fid eid [RAW]", -3, READ, ONE_KEY, "feed", "Gives the next older entry.", stored!(feed::next)),
    command("FEED.PREV", "fid eid [RAW]", -3, READ, ONE_KEY, "feed", "Gives the next newer entry.", stored!(feed::prev)),
    command("FEED.REMOVE", "fid eid", 3, REMOVE, ONE_KEY, "feed", "Removes an entry.", stored!(feed::remove)),
    command("FEED.REMOVEAFTER", "fid eid", 3, REMOVE, ONE_KEY, "feed", "Removes all older entries.", stored!(feed::remove_after)),
    command("FEED.WATCH", "fid eid [TIMEOUT milliseconds] [LIMIT n] [RAW]", -3, WAIT, ONE_KEY, "feed", "Waits for newer entries and gives them, the oldest first.", stored!(feed::watch)),
    command("FILE.APPEND", "directory file bytes", 4, WRITE, ONE_KEY, "file", "Adds to the end of a file, and gives its size.", stored!(file::append)),
    command("FILE.COPY", "directory file copy", 4, WRITE, ONE_KEY, "file", "Copies a file, and gives its size.", stored!(file::copy)),
    command("FILE.DEL", "directory file", 3, REMOVE, ONE_KEY, "file", "Deletes a file.", stored!(file::delete)),
    command("FILE.GET", "directory file [FROM byte] [LIMIT bytes]", -3, READ, ONE_KEY, "file", "Gives the bytes of a file.", stored!(file::get)),
    command("FILE.LIST", "directory [PREFIX prefix]", -2, READ, ONE_KEY, "file", "Gives the names and sizes of files.", stored!(file::list)),
    command("FILE.PUT", "directory file bytes", 4, WRITE, ONE_KEY, "file", "Stores a file in place of the one that is there, and gives its size.", stored!(file::put)),
    command("FILE.STAT", "directory file", 3, READ, ONE_KEY, "file", "Tells the size of a file, and when it was changed.", stored!(file::stat)),
    command("FLUSHALL", "[ASYNC|SYNC]", -1, REMOVE, NO_KEYS, "server", "Removes all keys.", stored!(scan::flush)),
    command("FLUSHDB", "[ASYNC|SYNC]", -1, REMOVE, NO_KEYS, "server", "Removes all keys.", stored!(scan::flush)),
    #[cfg(feature = "search")]
    command("FT.CREATE", "index [ON HASH] [PREFIX count prefix…] [LANGUAGE language] [STOPWORDS count word…] [SKIPINITIALSCAN] SCHEMA field…", -4, WRITE, NO_KEYS, "search", "Makes an index of hashes by these fields.", stored!(ft::create)),
    #[cfg(feature = "search")]
    command("FT.DROPINDEX", "index [DD]", -2, REMOVE, NO_KEYS, "search", "Removes an index of hashes, and with DD the hashes, too.", stored!(ft::drop_index)),
    #[cfg(feature = "search")]
    command("FT.INFO", "index", 2, READ, NO_KEYS, "search", "Tells what an index of hashes is.", stored!(ft::info)),
    #[cfg(feature = "search")]
    command("FT.SEARCH", "index query [NOCONTENT] [VERBATIM] [NOSTOPWORDS] [WITHSCORES] [FILTER field first last] [INKEYS count key…] [INFIELDS count field…] [RETURN count field…] [SORTBY field [ASC|DESC]] [LIMIT offset count] [PARAMS count name value…] [TIMEOUT milliseconds] [DIALECT dialect]", -3, READ, NO_KEYS, "search", "Finds hashes.", stored!(ft::search)),
    #[cfg(feature = "search")]
    command("FT._LIST", "", 1, READ, NO_KEYS, "search", "Gives the names of all indexes of hashes.", stored!(ft::list)),
    command("GET", "key", 2, READ, ONE_KEY, "string", "Gives a record.", stored!(string::get)),
    command("GETDEL", "key", 2, REMOVE, ONE_KEY, "string", "Removes a string and gives it.", stored!(string::getdel)),
    command("GETEX", "key [EX seconds|PX milliseconds|EXAT time|PXAT time|PERSIST]", -2, WRITE, ONE_KEY, "generic", "Gives a string, and says when it ends.", stored!(expiry::getex)),
    command("GETRANGE", "key start end", 4, READ, ONE_KEY, "string", "Gives a part of a string.", stored!(modify::getrange)),
    command("GETSET", "key value", 3, WRITE, ONE_KEY, "string", "Sets a string and gives the one before.", stored!(string::getset)),
    command("HDEL", "key field…", -3, REMOVE, ONE_KEY, "hash", "Removes fields, and counts them.", stored!(hash::hdel)),
    command("HELLO", "[protover] [AUTH username password] [SETNAME name]", -1, OPEN, NO_KEYS, "connection", "Chooses the version of the protocol.", Handler::Sync(connection::hello)),
    command("HEXISTS", "key field", 3, READ, ONE_KEY, "hash", "Tells whether a hash has a field.", stored!(hash::hexists)),
    command("HGET", "key field", 3, READ, ONE_KEY, "hash", "Gives the value of a field.", stored!(hash::hget)),
    command("HGETALL", "key", 2, READ, ONE_KEY, "hash", "Gives all fields with their values.", stored!(hash::hgetall)),
    command("HINCRBY", "key field increment", 4, WRITE, ONE_KEY, "hash", "Adds to a number in a field.", stored!(hash::hincrby)),
    command("HINCRBYFLOAT", "key field increment", 4, WRITE, ONE_KEY, "hash", "Adds to a number with a fraction in a field.", stored!(hash::hincrbyfloat)),
    command("HKEYS", "key", 2, READ, ONE_KEY, "hash", "Gives the names of all fields.", stored!(hash::hkeys)),
    command("HLEN", "key", 2, READ, ONE_KEY, "hash", "Counts the fields.", stored!(hash::hlen)),
    command("HMGET", "key field…", -3, READ, ONE_KEY, "hash", "Gives the values of fields.", stored!(hash::hmget)),
    command("HMSET", "key field value [field value…]", -4, WRITE, ONE_KEY, "hash", "Sets fields in one step.", stored!(hash::hmset)),
    command("HRANDFIELD", "key [count [WITHVALUES]]", -2, READ, ONE_KEY, "hash", "Gives any fields.", stored!(hash::hrandfield)),
    command("HSCAN", "key cursor [MATCH pattern] [COUNT count] [NOVALUES]", -3, READ, ONE_KEY, "hash", "Gives some fields, and where to go on.", stored!(hash::hscan)),
    command("HSET", "key field value [field value…]", -4, WRITE, ONE_KEY, "hash", "Sets fields in one step, and counts the new ones.", stored!(hash::hset)),
    command("HSETNX", "key field value", 4, WRITE, ONE_KEY, "hash", "Sets a field if it isn't there.", stored!(hash::hsetnx)),
    command("HSTRLEN", "key field", 3, READ, ONE_KEY, "hash", "Gives the length of a field's value.", stored!(hash::hstrlen)),
    command("HVALS", "key", 2, READ, ONE_KEY, "hash", "Gives the values of all fields.", stored!(hash::hvals)),
    command("INCR", "key", 2, WRITE, ONE_KEY, "string", "Adds one to a number.", stored!(string::incr)),
    command("INCRBY", "key increment", 3, WRITE, ONE_KEY, "string", "Adds to a number.", stored!(string::incrby)),
    command("INCRBYFLOAT", "key increment", 3, WRITE, ONE_KEY, "string", "Adds to a number with a fraction.", stored!(modify::incrbyfloat)),
    command("INFO", "[section…]", -1, FAST, NO_KEYS, "server", "Tells about this server.", Handler::Sync(info::info)),
    command("KEYS", "pattern", 2, READ, NO_KEYS, "generic", "Gives all keys that are like the pattern.", stored!(scan::keys)),
    command("LEADERBOARD.ADD", "id member delta", 4, WRITE, ONE_KEY, "leaderboard", "Adds to a score.", stored!(leaderboard::add)),
    command("LEADERBOARD.AROUND", "id member [n]", -3, READ, ONE_KEY, "leaderboard", "Gives a member with those next to it.", stored!(leaderboard::around)),
    command("LEADERBOARD.CLEAR", "id", 2, REMOVE, ONE_KEY, "leaderboard", "Removes all members.", stored!(leaderboard::clear)),
    command("LEADERBOARD.LEN", "id", 2, READ, ONE_KEY, "leaderboard", "Counts the members.", stored!(leaderboard::len)),
    command("LEADERBOARD.RANK", "id member", 3, READ, ONE_KEY, "leaderboard", "Gives a rank, 1 for the best.", stored!(leaderboard::rank)),
    command("LEADERBOARD.REMOVE", "id member", 3, REMOVE, ONE_KEY, "leaderboard", "Removes a member.", stored!(leaderboard::remove)),
    command("LEADERBOARD.SCORE", "id member", 3, READ, ONE_KEY, "leaderboard", "Gives a score.", stored!(leaderboard::score)),
    command("LEADERBOARD.SET", "id member score", 4, WRITE, ONE_KEY, "leaderboard", "Sets a score and gives the one before.", stored!(leaderboard::set)),
    command("LEADERBOARD.TOP", "id [n]", -2, READ, ONE_KEY, "leaderboard", "Gives the best.", stored!(leaderboard::top)),
    command("MEMORY", "USAGE key [SAMPLES count]", -2, READ, (2, 2, 1), "server", "Gives the bytes of a string and of its key.", stored!(memory::memory)),
    command("MGET", "key…", -2, READ, ALL_KEYS, "string", "Gives records, up to 32 MiB together.", stored!(string::mget)),
    command("MSET", "key value [key value…]", -3, WRITE, PAIRS, "string", "Sets strings, each by itself.", stored!(string::mset)),
    command("MSETNX", "key value [key value…]", -3, WRITE, PAIRS, "string", "Sets strings if none of the keys holds anything.", several!(rename::msetnx)),
    command("MULTI", "", 1, FAST, NO_KEYS, "transactions", "Has the next commands queued.", Handler::Sync(transaction::multi)),
    command("PERSIST", "key", 2, WRITE, ONE_KEY, "generic", "Has a string or hash last.", stored!(expiry::persist)),
    command("PEXPIRE", "key milliseconds [NX|XX|GT|LT]", -3, REMOVE, ONE_KEY, "generic", "Removes a string or hash after a time.", stored!(expiry::pexpire)),
    command("PEXPIREAT", "key time [NX|XX|GT|LT]", -3, REMOVE, ONE_KEY, "generic", "Removes a string or hash at a time.", stored!(expiry::pexpireat)),
    command("PEXPIRETIME", "key", 2, READ, ONE_KEY, "generic", "Tells when a string or hash ends, in milliseconds.", stored!(expiry::pexpiretime)),
    command("PING", "[message]", -1, FAST, NO_KEYS, "connection", "Answers PONG, or with its argument.", Handler::Sync(connection::ping)),
    command("PSETEX", "key milliseconds value", 4, WRITE, ONE_KEY, "generic", "Sets a string that ends after a time.", stored!(expiry::psetex)),
    command("PTTL", "key", 2, READ, ONE_KEY, "generic", "Tells how long a string or hash lasts, in milliseconds.", stored!(expiry::pttl)),
    command("QUIT", "", -1, OPEN, NO_KEYS, "connection", "Ends the connection.", Handler::Sync(connection::quit)),
    command("RANDOMKEY", "", 1, READ, NO_KEYS, "generic", "Gives any key.", stored!(scan::randomkey)),
    command("READONLY", "", 1, FAST, NO_KEYS, "cluster", "Lets this node answer reads that never go back.", Handler::Sync(connection::readonly)),
    command("READWRITE", "", 1, FAST, NO_KEYS, "cluster", "Has reads see everything, as at first.", Handler::Sync(connection::readwrite)),
    command("RENAME", "key newkey", 3, WRITE, TWO_KEYS, "generic", "Gives what a key holds another key.", several!(rename::rename)),
    command("RENAMENX", "key newkey", 3, WRITE, TWO_KEYS, "generic", "The same if the other key holds nothing.", several!(rename::renamenx)),
    command("RESET", "", 1, OPEN, NO_KEYS, "connection", "Makes this connection as good as new.", Handler::Sync(connection::reset)),
    command("RING.CANCEL", "", 1, ADMIN, NO_KEYS, "ring", "Stops a change for which data is moving.", stored!(ring::cancel)),
    command("RING.COMPACT", "", 1, ADMIN, NO_KEYS, "ring", "Gives back the room of what was removed on this node.", stored!(ring::compact)),
    command("RING.DELETE", "key [ROW row]", -2, REMOVE, ONE_KEY, "ring", "Removes a record, if it is there.", stored!(rows::delete)),
    command("RING.GET", "key [ROW row]", -2, READ, ONE_KEY, "ring", "Gives a record.", stored!(rows::get)),
    command("RING.KEYS", "prefix [AFTER key row] [LIMIT n]", -2, READ, NO_KEYS, "ring", "Gives the keys of records in order, and whether there are more.", stored!(rows::keys)),
    command("RING.LEAVE", "node", 2, ADMIN, NO_KEYS, "ring", "Takes a node out of the ring, once its data has moved.", stored!(ring::leave)),
    command("RING.PAGE", "bucket [AFTER key row]", -2, READ, NO_KEYS, "ring", "Gives some of all records, and where to go on.", stored!(rows::page)),
    command("RING.PLACE", "node [WEIGHT n] [ZONE zone]", -2, ADMIN, NO_KEYS, "ring", "Changes how much a node holds, or its zone, and moves data for it.", stored!(ring::place)),
    command("RING.PLAN", "LEAVE node|QUORUM n,w,r|PLACE node [WEIGHT n] [ZONE zone]", -2, READ, NO_KEYS, "ring", "Tells what a change of the ring would move, as JSON; nothing changes.", stored!(ring::plan)),
    command("RING.PUT", "key value [ROW row] [EX seconds|PX milliseconds|EXAT time|PXAT time]", -3, WRITE, ONE_KEY, "ring", "Sets a record.", stored!(rows::put)),
    command("RING.QUORUM", "n,w,r", 2, ADMIN, NO_KEYS, "ring", "Changes the quorum, and moves data for it.", stored!(ring::quorum)),
    command("RING.REMOVE", "node [ACCEPT-LOSS]", -2, ADMIN, NO_KEYS, "ring", "Takes a node out of the ring at once that is gone for good.", stored!(ring::remove)),
    command("RING.SCAN", "key [FROM row|AFTER row] [TO row|BEFORE row] [DESC] [LIMIT n]", -2, READ, ONE_KEY, "ring", "Gives the rows of a record's partition in order.", stored!(rows::scan)),
    command("RING.SNAPSHOT", "TAKE|READ id cursor|KEEP id|RELEASE id", -2, REMOVE, NO_KEYS, "ring", "Takes and reads a point-in-time snapshot for a backup.", stored!(ring::snapshot)),
    command("RING.STATUS", "", 1, FAST, NO_KEYS, "ring", "Tells about the ring and its members, as JSON.", stored!(info::ring_status)),
    command("RING.UPGRADE", "", 1, ADMIN, NO_KEYS, "ring", "Raises the feature level of the ring after its last node was upgraded.", stored!(ring::upgrade)),
    command("RING.WRITE", "key [EX seconds|PX milliseconds|EXAT time|PXAT time] [PUT row value|DELETE row…]", -2, WRITE, ONE_KEY, "ring", "Writes and removes rows of a record's partition in one step.", stored!(rows::write)),
    command("RING.WRITES", "STOP id who|KEEP id|RESUME id", -2, REMOVE, NO_KEYS, "ring", "Has nothing written while the ring is saved.", stored!(ring::writes)),
    command("SCAN", "cursor [MATCH pattern] [COUNT count] [TYPE type]", -2, READ, NO_KEYS, "generic", "Gives some keys, and where to go on.", stored!(scan::scan)),
    #[cfg(feature = "search")]
    command("SEARCH.CREATE", "index [TEXT field|KEYWORD field|INTEGER field|NUMBER field…] [TABLE table]", -2, WRITE, NO_KEYS, "search", "Makes a full-text index of JSON documents by these fields.", stored!(search::create)),
    #[cfg(feature = "search")]
    command("SEARCH.DELETE", "index key…", -3, REMOVE, NO_KEYS, "search", "Removes documents from an index.", stored!(search::delete)),
    #[cfg(feature = "search")]
    command("SEARCH.DROP", "index", 2, REMOVE, NO_KEYS, "search", "Removes an index with all its documents.", stored!(search::drop)),
    #[cfg(feature = "search")]
    command("SEARCH.EXEC", "index request", 3, WRITE, NO_KEYS, "search", "Carries out an encoded request, as typed clients send them.", stored!(search::exec)),
    #[cfg(feature = "search")]
    command("SEARCH.INFO", "index", 2, READ, NO_KEYS, "search", "Tells how many documents an index has, and its fields.", stored!(search::info)),
    #[cfg(feature = "search")]
    command("SEARCH.LIST", "", 1, READ, NO_KEYS, "search", "Gives the names of all indexes.", stored!(search::list)),
    #[cfg(feature = "search")]
    command("SEARCH.PUT", "index key document [key document…]", -4, WRITE, NO_KEYS, "search", "Indexes documents, each in place of the one with its key.", stored!(search::put)),
    #[cfg(feature = "search")]
    command("SEARCH.QUERY", "index query [LIMIT n] [OFFSET n] [SORT field [DESC]] [COUNT field] [HIGHLIGHT]", -3, READ, NO_KEYS, "search", "Finds documents.", stored!(search::query)),
    #[cfg(feature = "search")]
    command("SEARCH.VERIFY", "index", 2, READ, NO_KEYS, "search", "Compares an index with what was written.", stored!(search::verify)),
    command("SELECT", "0", 2, FAST, NO_KEYS, "connection", "Chooses database 0, the only one.", Handler::Sync(connection::select)),
    command("SET", "key value [NX|XX] [GET] [EX seconds|PX milliseconds|EXAT time|PXAT time|KEEPTTL]", -3, WRITE, ONE_KEY, "string", "Sets a record.", stored!(string::set)),
    command("SETEX", "key seconds value", 4, WRITE, ONE_KEY, "generic", "Sets a string that ends after a time.", stored!(expiry::setex)),
    command("SETNX", "key value", 3, WRITE, ONE_KEY, "string", "Sets a string if the key holds nothing.", stored!(string::setnx)),
    command("SETRANGE", "key offset value", 4, WRITE, ONE_KEY, "string", "Writes over a part of a string.", stored!(modify::setrange)),
    command("SORTED.CLEAR", "ns", 2, REMOVE, ONE_KEY, "sorted", "Removes all elements.", stored!(sorted_set::clear)),
    command("SORTED.FLATTEN", "ns [AFTER value] [LIMIT n] [DESC]", -2, READ, ONE_KEY, "sorted", "Gives elements in order.", stored!(sorted_set::flatten)),
    command("SORTED.INSERT", "ns value", 3, WRITE, ONE_KEY, "sorted", "Adds an element.", stored!(sorted_set::insert)),
    command("SORTED.LEN", "ns", 2, READ, ONE_KEY, "sorted", "Counts the elements.", stored!(sorted_set::len)),
    command("SORTED.REMOVE", "ns value", 3, REMOVE, ONE_KEY, "sorted", "Removes an element.", stored!(sorted_set::remove)),
    command("STRLEN", "key", 2, READ, ONE_KEY, "string", "Gives the length of a string.", stored!(modify::strlen)),
    command("TABLE.CREATE", "id [KEY fields] [INDEX fields|UNIQUE fields…]", -2, WRITE, ONE_KEY, "table", "Makes a table with these indexes, if it isn't there.", stored!(table::create)),
    command("TABLE.DELETE", "id key", 3, REMOVE, ONE_KEY, "table", "Deletes a record.", stored!(table::delete)),
    command("TABLE.GET", "id key", 3, READ, ONE_KEY, "table", "Gives a record.", stored!(table::get)),
    command("TABLE.INFO", "id", 2, READ, ONE_KEY, "table", "Tells how many records there are, and which indexes, as JSON.", stored!(table::info)),
    command("TABLE.PUT", "id key record [key record…]", -4, WRITE, ONE_KEY, "table", "Puts records in one step, and counts the new keys.", stored!(table::put)),
    command("TABLE.QUERY", "id [BY fields] [EQUAL value…] [FROM value] [TO value] [DESC] [LIMIT n]", -2, READ, ONE_KEY, "table", "Gives records with their keys, in the order of an index or of the keys.", stored!(table::query)),
    command("TIME", "", 1, FAST, NO_KEYS, "server", "Gives the server's time.", Handler::Sync(info::time)),
    command("TOUCH", "key…", -2, READ, ALL_KEYS, "generic", "Counts the keys that hold something.", stored!(string::exists)),
    command("TTL", "key", 2, READ, ONE_KEY, "generic", "Tells how long a string or hash lasts.", stored!(expiry::ttl)),
    command("TYPE", "key", 2, READ, ONE_KEY, "generic", "Tells what a key holds.", stored!(string::type_of)),
    command("UNLINK", "key…", -2, REMOVE, ALL_KEYS, "generic", "Does what DEL does.", stored!(string::del)),
    command("UNWATCH", "", 1, FAST, NO_KEYS, "transactions", "Forgets what was watched.", Handler::Sync(transaction::unwatch)),
    command("WATCH", "key…", -2, FAST, ALL_KEYS, "transactions", "Has the next transaction done only if these keys don't change.", stored!(transaction::watch)),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_command_is_found_in_any_case() {
        for command in COMMANDS {
            for name in [command.name.to_owned(), command.name.to_ascii_lowercase()] {
                assert!(
                    find(name.as_bytes()).is_some_and(|found| found.name == command.name),
                    "{name}"
                );
            }
        }
        assert!(find(b"").is_none() && find(b"GETT").is_none());
    }

    #[test]
    fn what_changes_much_is_logged() {
        let names = COMMANDS.iter().filter(|it| it.changes_much()).map(|command| command.name);
        let names: Vec<_> = names.collect();
        let expected = [
            "FLUSHALL",
            "FLUSHDB",
            "RING.CANCEL",
            "RING.COMPACT",
            "RING.LEAVE",
            "RING.PLACE",
            "RING.QUORUM",
            "RING.REMOVE",
            "RING.UPGRADE",
        ];
        assert_eq!(names, expected);
    }
}
