//! Every row of the command tables against restricted users. A new command is tested without being listed here, unless
//! its handler has to check or filter keys itself.

use kvs::Database;
use kvs_frontend::access::users::Categories;

use super::*;
use crate::call::{BeginSearch, Command, FindKeys, Flag, KeyFlag, Needs, access};
use crate::commands::registry;

const INSIDE: &str = "app:key";
const OUTSIDE: &str = "secret";

/// A request for each keyless command that needs a database or has a check of its own, and whether [`APP`] is refused.
const KEYLESS: &[(&str, bool)] = &[
    ("BOARD.CORRECTMANY ADD PERIODS all ENTRIES secret ann 1", true),
    ("BOARD.ERASEALL '' ann", false),
    ("BOARD.MEMBERSHIPS '' ann", false),
    ("BOARD.SUBMITMANY ADD ENTRIES secret ann 1", true),
    ("DBSIZE", false),
    ("ENTITY.WAIT 0 ADD secret", true),
    ("FLUSHDB", true),
    ("FT.CREATE app:new PREFIX 1 secret SCHEMA name TEXT", true),
    ("FT.DROPINDEX secret-hashes DD", true),
    ("FT.INFO secret-hashes", true),
    ("FT.SEARCH secret-hashes *", true),
    ("FT._LIST", false),
    ("KEYS *", false),
    ("PSUBSCRIBE *", true),
    ("PUBLISH secret message", true),
    ("RANDOMKEY", false),
    ("RING.DATABASE 1", true),
    ("RING.KEYS ''", false),
    ("SCAN 0", false),
    ("SEARCH.CREATE secret-new TEXT name", true),
    ("SEARCH.DELETE secret-documents 1", true),
    ("SEARCH.DROP secret-documents", true),
    (r#"SEARCH.EXEC secret-documents "\x01\x01\x02""#, true),
    ("SEARCH.INFO secret-documents", true),
    ("SEARCH.LIST", false),
    ("SEARCH.PUT secret-documents 1 {}", true),
    ("SEARCH.QUERY secret-documents *", true),
    ("SEARCH.REBUILD secret-documents", true),
    ("SEARCH.VERIFY secret-documents", true),
    ("SPUBLISH secret message", true),
    ("SSUBSCRIBE secret", true),
    ("SUBSCRIBE secret", true),
];

impl Fixture {
    /// Sends one request as `user` on a new connection, and returns its reply.
    async fn reply(&self, user: &str, request: &str) -> String {
        let mut raw = self.log_in(user).await;
        raw.send(format!("{request}\r\nQUIT\r\n")).await;
        let mut replies = Vec::new();
        // A reset also counts as closed.
        let _ = timeout(SOON, raw.0.read_to_end(&mut replies)).await.unwrap();
        String::from_utf8_lossy(&replies).into_owned()
    }

    async fn assert_refused(&self, user: &str, request: &str) {
        let reply = self.reply(user, request).await;
        assert!(reply.starts_with("-NOPERM "), "{user}: {request}: {reply}");
    }
}

/// Returns a request with the fewest arguments that the arity allows. All of them are `1`.
fn shortest(command: &Command, subcommand: Option<&'static str>) -> Vec<&'static str> {
    let mut request = Vec::from_iter([command.name].into_iter().chain(subcommand));
    request.resize(request.len().max(command.arity.unsigned_abs() as usize), "1");
    request
}

/// Returns a request whose keys are all [`INSIDE`], and the position of the first key of each spec with whether it is
/// written.
fn keyed(command: &Command) -> (Vec<&'static str>, Vec<(usize, bool)>) {
    let subcommand = command.subcommands().into_iter().find(|name| *name != "HELP");
    let (mut request, mut positions) = (shortest(command, subcommand), Vec::new());
    let mut put = |position: usize, word| {
        request.resize(request.len().max(position + 1), "1");
        request[position] = word;
    };
    for spec in command.key_specs {
        let position = match (spec.begin_search, spec.find_keys) {
            (BeginSearch::Index(index), FindKeys::KeyNum) => index + 1,
            (BeginSearch::Index(index), FindKeys::Range { last_key, .. }) => {
                (0..last_key.max(0) as usize).for_each(|offset| put(index + 1 + offset, INSIDE));
                index
            }
            (BeginSearch::Keyword { keyword, start_from }, _) => {
                put(start_from, keyword);
                start_from + 1
            }
            // The patterns of `SORT`, which have a test of their own.
            (BeginSearch::Custom(_), _) if spec.flags.contains(&KeyFlag::RO) => continue,
            (BeginSearch::Custom(_), _) => {
                put(2, "STORE");
                3
            }
        };
        put(position, INSIDE);
        positions.push((position, !spec.flags.contains(&KeyFlag::RO)));
    }
    match command.name {
        "XREADGROUP" => put(1, "GROUP"),
        // Without arguments it only reads.
        "BITFIELD" => (2..).zip(["SET", "u8", "0", "1"]).for_each(|(at, word)| put(at, word)),
        "ENTITY.READ" => put(2, r#""\x01\x00""#),
        "ENTITY.EXEC" | "ENTITY.LOAD" | "ENTITY.WRITE" => put(2, r#""\x01\x15\x00""#),
        _ => {}
    }
    (request, positions)
}

#[tokio::test]
async fn every_key_of_every_command_is_checked() {
    let fixture = Fixture::start().await;
    fixture.set("app", APP);
    fixture.set("elsewhere", "~* db=1 +@all");
    fixture.set("reader", "%R~app:* +@all");
    fixture.set("no-writes", "~app:* +@all -@write -@scripting");
    let app = fixture.users().authenticate(b"app", b"pw").unwrap();
    let commands = Vec::from_iter(registry::all().iter().filter(|command| command.has_keys()));
    assert!(commands.len() > 150, "only {} commands have keys", commands.len());
    for command in commands {
        let (inside, positions) = keyed(command);
        let (request, line) =
            (Vec::from_iter(inside.iter().copied().map(Vec::from)), inside.join(" "));
        assert_eq!(access::check(&app, Database::ZERO, command, &request), Ok(()), "{line}");
        for (position, _) in &positions {
            let mut outside = inside.clone();
            outside[*position] = OUTSIDE;
            fixture.assert_refused("app", &outside.join(" ")).await;
        }
        fixture.assert_refused("elsewhere", &line).await;
        if command.has(Flag::Write) || positions.iter().any(|(_, is_written)| *is_written) {
            fixture.assert_refused("reader", &line).await;
            fixture.assert_refused("no-writes", &line).await;
        }
    }
    assert_eq!(fixture.admin().await.run("DBSIZE").await, ":0\r\n");
}

#[test]
fn every_keyless_command_says_what_it_needs() {
    for command in registry::all().iter().filter(|command| !command.has_keys()) {
        let name = command.name;
        assert!(command.needs.is_some() || command.has(Flag::Admin), "add `.needs(…)` to {name}");
        let is_listed = KEYLESS.iter().any(|(request, _)| request.split(' ').next() == Some(name));
        let checks_itself = matches!(command.needs, Some(Needs::Database | Needs::Custom(_)));
        assert_eq!(is_listed, checks_itself, "{name} in KEYLESS");
        let is_open = matches!(command.needs, Some(Needs::Login | Needs::Keys));
        assert!(!(is_open && command.accesses_data()), "{name} must check the data that it uses");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_keyless_command_reveals_or_changes_other_keys() {
    let directory = tempfile::tempdir().unwrap();
    let fixture = Fixture::on(node_in(directory.path()).await).await;
    let mut admin = fixture.admin().await;
    admin.prepare("HSET secret name hidden; RING.PUT secret hidden").await;
    #[cfg(feature = "search")]
    admin
        .prepare(
            "FT.CREATE secret-hashes PREFIX 1 secret SCHEMA name TEXT; SEARCH.CREATE secret-documents TEXT name",
        )
        .await;
    let before = admin.run("DBSIZE; HGETALL secret; RING.GET secret").await;
    fixture.set("app", APP);
    fixture.set("elsewhere", "~* db=1 +@all");
    fixture.set("no-commands", "~* &* -@all");

    let mut requests = Vec::new();
    for (request, is_refused) in KEYLESS {
        let name = request.split(' ').next().unwrap();
        // A build without indexes lacks their commands.
        let Some(command) = registry::find(name.as_bytes()) else { continue };
        requests.push((request.to_string(), command.info(None), *is_refused));
        fixture.assert_refused("elsewhere", request).await;
    }
    for command in registry::all().iter().filter(|it| !it.has_keys() && !it.has(Flag::NoAuth)) {
        let subcommands = Vec::from_iter(command.subcommands().into_iter().map(Some));
        for subcommand in if subcommands.is_empty() { vec![None] } else { subcommands } {
            let name = subcommand.map(str::as_bytes);
            let is_refused = match command.needs_for(name) {
                Needs::Database | Needs::Custom(_) => continue,
                needs => matches!(needs, Needs::Admin),
            };
            requests.push((
                shortest(command, subcommand).join(" "),
                command.info(name),
                is_refused,
            ));
        }
    }
    for (request, info, is_refused) in requests {
        let reply = fixture.reply("app", &request).await;
        assert_eq!(reply.starts_with("-NOPERM "), is_refused, "{request}: {reply}");
        assert!(!reply.contains("secret") && !reply.contains("hidden"), "{request}: {reply}");
        if !info.is_basic {
            fixture.assert_refused("no-commands", &request).await;
        }
        assert!(!info.is_basic || !info.categories.intersects(Categories::WRITE), "{request}");
    }
    assert_eq!(admin.run("DBSIZE; HGETALL secret; RING.GET secret").await, before);
}
