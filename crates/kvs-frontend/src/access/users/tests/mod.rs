//! Tests of the rules, the stored list and a node's copy.

mod logins;
mod salted;

use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;

use kvs::{Database, Kvs};

use super::list::{BLANK, UserList};
use super::*;
use crate::access::auth::Passwords;

/// The SHA-256 of `pw`.
const PW: &str = "30c952fab122c3f9759f02a6d95c3758b246b4fee239957b2d4fee46e26170c4";

/// A salted hash of `pw` with three iterations, computed with Python's `hashlib`.
const SALTED_PW: &str = "pbkdf2:3:07070707070707070707070707070707:28c7a998a76563eefae3849589577c2b4a2cfca7d0c97df869a6666b6b95a5f2";

const fn command(name: &'static str, categories: Categories) -> CommandInfo<'static> {
    CommandInfo { name, subcommand: None, categories, is_basic: false }
}

const GET: CommandInfo<'static> = command("GET", Categories::READ.with(Categories::STRING));
const SET: CommandInfo<'static> = command("SET", Categories::WRITE.with(Categories::STRING));
const KEYS: CommandInfo<'static> = command("KEYS", Categories::READ.with(Categories::DANGEROUS));
const LEAVE: CommandInfo<'static> = command("RING.LEAVE", Categories::ADMIN);
const PING: CommandInfo<'static> =
    CommandInfo { is_basic: true, ..command("PING", Categories::CONNECTION) };
const CLIENT_LIST: CommandInfo<'static> =
    CommandInfo { subcommand: Some(b"LIST"), ..command("CLIENT", Categories::ADMIN) };
const CATALOG: &[CommandInfo<'static>] = &[GET, SET, KEYS, LEAVE, PING, CLIENT_LIST];

fn set(list: &mut UserList, name: &str, rules: &str) -> Result<(), ChangeError> {
    let rules = Vec::from_iter(rules.split_whitespace());
    list.change(false, |list| list.set(name.as_bytes(), &rules, CATALOG))
}

fn user(rules: &str) -> Arc<User> {
    let mut list = UserList::default();
    set(&mut list, "app", rules).unwrap();
    list.users["app"].clone()
}

fn db(number: u8) -> Database {
    Database::new(number).unwrap()
}

#[test]
fn a_user_is_described_by_rules_that_create_it_again() {
    for (rules, expected) in [
        ("", "off resetchannels -@all".to_owned()),
        (
            "ON >pw ~app:* %r~x* %W~y %W~x* &c* +@read -KEYS +client|list db=2,1",
            format!(
                "on #{PW} ~app:* ~x* %W~y resetchannels &c* db=1,2 -@all +@read -keys +client|list"
            ),
        ),
        (
            ">pw nopass ~a allkeys &a &* +get +@all home=3",
            "off nopass ~* &* home=3 +@all".to_owned(),
        ),
        (
            "on >pw ~* +@all reset +get -get -debug",
            "off resetchannels -@all -get -debug".to_owned(),
        ),
        (">old >pw <old alldbs", format!("off #{PW} resetchannels alldbs -@all")),
    ] {
        assert_eq!(String::from_utf8(user(rules).rules(true)).unwrap(), expected);
        assert_eq!(user(&expected).rules(true), expected.as_bytes());
    }
    assert!(!format!("{:?}", user(">pw")).contains("48, 201"));
}

#[test]
fn bad_rules_are_refused_without_quoting_a_password() {
    for (rules, expected) in [
        ("foo", "'foo': Syntax error"),
        ("%X~a", "Syntax error"),
        ("%R", "Syntax error"),
        ("+nosuch", "Unknown command"),
        ("+@nosuch", "Unknown command"),
        ("+get|key", "Unknown command"),
        ("<secret", "'<...': The password you are trying to remove"),
        ("#secret", "'#...': The password hash must be"),
        ("allkeys ~a", "Try 'resetkeys'"),
        ("&* &a", "Try 'resetchannels'"),
        ("db=16", "0 to 15"),
        ("db=", "0 to 15"),
        ("home=x", "0 to 15"),
        ("(~a", "Selectors are not supported"),
        (">1 >2 >3 >4 >5 >6 >7 >8 >secret", "at most 8 passwords"),
    ] {
        let error = set(&mut UserList::default(), "app", rules).unwrap_err().to_string();
        assert!(error.contains(expected) && !error.contains("secret"), "{rules}: {error}");
    }
    for name in ["", "a b", "a\n", "a".repeat(129).as_str()] {
        assert!(matches!(set(&mut UserList::default(), name, "on"), Err(ChangeError::Name)));
    }
    assert!(set(&mut UserList::default(), "default", ">pw").is_err());
}

#[test]
fn keys_and_databases_are_checked() {
    let app = user("~app:* %R~app:x* %R~pub?ic %W~log home=3 db=0,5");
    assert!(app.may(Right::Write, db(3), b"app:1") && app.may(Right::Read, db(5), b"public"));
    assert!(!app.may(Right::Write, db(3), b"public") && !app.may(Right::Read, db(3), b"log"));
    assert_eq!(app.check_key(Right::Read, db(0), b"app:1"), Err(Denied::Database));
    assert_eq!([0, 3, 5].map(|number| app.resolve(db(number))), [db(3), db(3), db(5)]);
    assert_eq!(app.read_prefixes(), [&b"app:"[..], b"pub"]);
    assert!(app.may_all_with_prefix(Right::Read, db(3), b"app:a"));
    assert!(!app.may_all_with_prefix(Right::Read, db(3), b"pub"));

    let count = |rules| Database::all().filter(|it| user(rules).may_use(*it)).count();
    assert_eq!(["", "home=0", "home=3", "home=3 alldbs", "resetdbs"].map(count), [16, 1, 1, 15, 0]);
    let (database, key) = Database::split(kvs::internal::USERS);
    assert!(!user("~* +@all -@admin").may(Right::Read, database, key));
}

#[test]
fn commands_add_up_to_whole_rights() {
    for (rules, expected) in [
        ("~* +@all", [true, true, true]),
        ("~app:* +@all", [true, true, false]),
        ("~* +@all db=0", [true, true, false]),
        ("~* +@all -@dangerous", [true, true, false]),
        ("~* +@all -keys -debug", [true, true, true]),
        ("~* +@all -ring.leave", [true, true, false]),
        ("~* +@all -set", [true, false, true]),
        ("~* +@read", [true, false, false]),
        ("~* +@read +@write -@string", [false, false, false]),
        ("~* +get +set", [false, false, false]),
    ] {
        let user = user(rules);
        let found =
            [user.has_right(Right::Read), user.has_right(Right::Write), user.has_admin_right()];
        assert_eq!(found, expected, "{rules}");
    }
    let allowed = |rules| [GET, SET, KEYS, PING].map(|command| user(rules).may_run(&command));
    assert_eq!(allowed("+@read -@dangerous"), [true, false, false, true]);
    assert_eq!(allowed("-get +@read -ping +set"), [true, true, true, false]);
    assert_eq!(Categories::named(b"Search"), Some(Categories::SEARCH));
}

#[test]
fn the_first_admin_ends_anonymous_access_and_the_last_one_stays() {
    let mut list = UserList::default();
    let is_refused = |result| matches!(result, Err(ChangeError::LastAdmin));
    assert!(is_refused(set(&mut list.clone(), "default", "off")));
    set(&mut list, "app", "on >pw ~app:* +@all").unwrap();
    set(&mut list, "ops", "on ~* +@all").unwrap();
    assert!(!list.is_default_disabled, "no admin can log in yet");
    set(&mut list, "ops", ">pw").unwrap();
    assert!(list.is_default_disabled);
    for rules in ["off", "resetpass", "-@admin", "resetkeys", "home=1", "db=0"] {
        assert!(is_refused(set(&mut list.clone(), "ops", rules)), "{rules}");
    }
    let remove_ops = |has_file| list.clone().change(has_file, |it| it.remove(&["ops"]).map(drop));
    assert!(is_refused(remove_ops(false)) && remove_ops(true).is_ok());
    assert!(matches!(list.clone().remove(&["default"]), Err(ChangeError::RemovesDefault)));
    set(&mut list, "default", "on").unwrap();
    set(&mut list, "next", "on >pw ~* +@all").unwrap();
    assert!(!list.is_default_disabled, "anonymous access was asked for");
    assert_eq!(list.remove(&["ops", "nobody"]).unwrap(), 1);
}

#[test]
fn a_home_database_is_shared_only_with_admins_and_users_that_name_it() {
    let mut list = UserList::default();
    let users = [
        ("shop", "~* +@all -@admin", false),
        ("reset", "~* alldbs shareddbs", false),
        ("listed", "~* db=2", true),
        ("all", "~* alldbs", true),
        ("ops", "~* +@all", true),
        ("zero", "~* home=0", false),
        ("jobs", "~* home=2", true),
    ];
    users.iter().for_each(|(name, rules, _)| set(&mut list, name, rules).unwrap());
    let mut list = UserList::decode(&list.encode().unwrap()).unwrap();
    for (name, _, expected) in users {
        assert_eq!(list.users[name].may_use(db(2)), expected, "{name}");
    }
    assert_eq!(Database::all().filter(|it| list.users["shop"].may_use(*it)).count(), 15);

    // A former home may still have data.
    list.remove(&["jobs"]).unwrap();
    let bytes = list.encode().unwrap();
    assert!(bytes.starts_with(&[3]) && bytes.ends_with(&[0, 0b100]));
    list = UserList::decode(&bytes).unwrap();
    assert!(!list.users["shop"].may_use(db(2)) && list.users["listed"].may_use(db(2)));
    set(&mut list, "shop", "+@all").unwrap();
    assert!(list.users["shop"].is_admin());
}

#[test]
fn a_session_ends_with_its_password() {
    let files = |full: &str| Passwords { full: Some(full.into()), read_only: Some("some".into()) };
    let users = Users::from(files("all"));
    users.set_for_test("app", "on >old >new");
    let logins = [("app", "old"), ("app", "new"), ("default", "all"), ("default", "some")];
    let sessions = logins.map(|(name, password)| {
        let session = users.open_session(name.as_bytes(), password.as_bytes()).unwrap();
        users.current(&session).unwrap()
    });
    users.set_for_test("app", "<old");
    users.set_passwords(files("fresh"));
    assert_eq!(sessions.map(|it| users.current(&it).is_some()), [false, true, false, true]);
}

#[test]
fn the_format_is_stable() {
    let start = [1, 1, 1, 1, b'a', 0, 7, 1, 0, 1];
    let keys_to_home = [1, 2, b'k', b'*', 1, 0, 1, 1, b'c', 1, 6, 1, 2];
    let commands = [0, 2, 0, 2, 1, 1, 3, b'g', b'e', b't', 0, 0x82, 1, 0];
    let bytes = [&start[..], &Digest::of(b"pw").0, &keys_to_home, &commands].concat();
    let list = UserList::decode(&bytes).unwrap();
    let expected = format!("on #{PW} %R~k* resetchannels &c home=2 db=1,2 -@all +@read -get");
    assert_eq!(String::from_utf8(list.users["a"].rules(true)).unwrap(), expected);
    assert!(list.is_default_disabled);
    assert_eq!(list.encode().unwrap(), bytes);
    assert_eq!(UserList::default().encode().unwrap(), BLANK);
    assert!((0..bytes.len()).all(|length| UserList::decode(&bytes[..length]).is_err()));
    assert_eq!(Database::split(kvs::internal::USERS), (db(15), &b""[..]));
}

#[test]
fn a_stored_admin_ends_anonymous_access_unless_that_was_granted() {
    let mut list = UserList::default();
    set(&mut list, "ops", "on >pw ~* +@all").unwrap();
    set(&mut list, "default", "on").unwrap();
    let granted = list.encode().unwrap();
    assert!(granted.starts_with(b"\x03\0\x01\x03ops"));
    assert_eq!(UserList::decode(&granted).unwrap(), list);

    set(&mut list, "default", "off").unwrap();
    let mut first = list.encode().unwrap();
    assert!(first.starts_with(&[1, 1]));
    first[1] = 0;
    // 0.1.3 left `default` enabled beside an admin, in both of its versions.
    for stored in [first, [&[2], granted[1..].strip_suffix(&[0, 0]).unwrap()].concat()] {
        assert_eq!(UserList::decode(&stored).unwrap(), list);
    }
}

#[test]
fn logins_follow_changes() {
    let users = Users::from(Passwords::default());
    users.set_for_test("app", "on >old >new ~* +@all");
    let app = users.authenticate(b"app", b"old").unwrap();
    assert!(users.authenticate(b"app", b"new").is_some());
    assert!(
        users.authenticate(b"app", b"").is_none() && users.authenticate(b"ap", b"old").is_none()
    );
    users.set_for_test("app", "<old");
    assert!(users.authenticate(b"app", b"old").is_none() && users.current(&app).is_some());
    users.remove_for_test("app");
    users.set_for_test("app", "on >new ~* +@all");
    assert!(users.current(&app).is_none(), "a new user of the same name");

    let anonymous = users.anonymous().unwrap();
    users.set_for_test("default", "off");
    assert!(users.current(&anonymous).is_none() && users.authenticate(b"default", b"").is_none());
    users.set_passwords(Passwords { full: Some("all".into()), read_only: Some("some".into()) });
    assert!(users.authenticate(b"default", b"all").unwrap().is_admin());
    assert!(!users.authenticate(b"default", b"some").unwrap().has_right(Right::Write));
}

#[tokio::test]
async fn a_node_keeps_a_private_copy_and_restores_a_lost_list() {
    let (dir, kvs) = (tempfile::tempdir().unwrap(), Kvs::memory());
    let open = || Users::open(Passwords::default(), Some(dir.path()));
    let users = open().await;
    users.change(&kvs, |list| set(list, "app", "on >pw")).await.unwrap();
    assert!(users.change(&kvs, |list| set(list, "app", "off foo")).await.is_err());
    assert!(users.authenticate(b"app", b"pw").is_some());
    let file = dir.path().join("users");
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    let listed = kvs.database(db(15)).entities().names_from(b"", Default::default(), 10).await;
    assert!(listed.unwrap().names.is_empty());

    let (restarted, lost) = (open().await, Kvs::memory());
    restarted.refresh(&lost).await.unwrap();
    let joined = Users::from(Passwords::default());
    joined.refresh(&lost).await.unwrap();
    assert!([restarted, joined].iter().all(|it| it.authenticate(b"app", b"pw").is_some()));

    std::fs::write(&file, "damaged").unwrap();
    assert!(open().await.anonymous().is_none());
}
