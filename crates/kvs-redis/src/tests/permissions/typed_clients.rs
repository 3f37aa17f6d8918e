//! `Kvs::connect_as`, whose commands are encoded and have stored names.

use std::fmt::Debug;

use futures_util::TryStreamExt;
use kvs::board::{Cycle, Mode, Rules};
use kvs::{CallOptions, Database, IdempotencyKey};
use kvs_frontend::access::auth::Passwords;

use super::*;

impl Fixture {
    pub(super) async fn connect(&self, name: &str, rules: &str) -> Kvs {
        self.set(name, rules);
        Kvs::connect_as([self.listening.address().to_string()], name, "pw").await.unwrap()
    }
}

#[track_caller]
fn assert_refused<T>(result: Result<T, impl Debug>) {
    let error = format!("{:?}", result.map(drop).unwrap_err());
    assert!(error.contains("NOPERM"), "{error}");
}

async fn names(kvs: &Kvs) -> Vec<String> {
    let names = kvs.names("").map_ok(|found| String::from_utf8(found.name).unwrap());
    let mut names: Vec<_> = names.try_collect().await.unwrap();
    names.sort();
    names
}

#[tokio::test(flavor = "multi_thread")]
async fn a_typed_client_works_inside_its_prefix_and_nowhere_else() {
    let directory = tempfile::tempdir().unwrap();
    let fixture = Fixture::on(node_in(directory.path()).await).await;
    for (home, rules) in [(0, "db=0"), (3, "home=3")] {
        let store = fixture.server.kvs.database(Database::new(home).unwrap());
        store.feed::<u8>("{app}").add(&1).await.unwrap();
        store.timeline::<u8>("{app}:home").follow(["{app}", "{app}:feed"]).await.unwrap();
        let kvs = fixture.connect("app", &format!("~{{app}}:* +@all {rules}")).await;

        let step = kvs.transaction(["{app}:count", "{app}:feed"]).await.unwrap();
        step.register::<i64>("{app}:count").increment(7).await.unwrap();
        step.feed::<u8>("{app}:feed").add(&2).await.unwrap();
        step.commit().await.unwrap();
        assert_eq!(store.register::<i64>("{app}:count").get().await.unwrap(), Some(7));
        kvs.files("{app}:files").put_bytes("a", b"bytes").await.unwrap();
        let file = kvs.files("{app}:files").read_range("a", ..).await.unwrap();
        assert_eq!(file.try_concat().await.unwrap(), b"bytes");
        let page = kvs.timeline::<u8>("{app}:home").page(None, 10).await.unwrap();
        assert_eq!(Vec::from_iter(page.entries.iter().map(|it| it.item.value)), [2]);
        assert_eq!(names(&kvs).await, ["{app}:count", "{app}:feed", "{app}:files", "{app}:home"]);

        assert_refused(kvs.feed::<u8>("{app}").head().await);
        assert_refused(kvs.timeline::<u8>("{app}:home").follow(["{app}"]).await);
        assert_refused(kvs.files("photos").put_bytes("a", b"bytes").await);
        assert_refused(kvs.database(Database::new(1).unwrap()).increment("{app}:count", 1).await);
        let outside = async {
            let step = kvs.transaction(["{app}:count", "{app}"]).await?;
            step.feed::<u8>("{app}").add(&3).await?;
            Ok::<_, kvs::Error>(step.commit().await?)
        };
        assert_refused(outside.await);
        assert_eq!(store.feed::<u8>("{app}").len().await.unwrap(), 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_command_reveals_the_unreadable_feeds_of_a_timeline() {
    let directory = tempfile::tempdir().unwrap();
    let fixture = Fixture::on(node_in(directory.path()).await).await;
    let setup = "TIMELINE.FOLLOW app:home app:feed secret; TIMELINE.MARK app:home 7.3.c2VjcmV0";
    fixture.admin().await.prepare(setup).await;
    let kvs = fixture.connect("app", APP).await;
    let step = kvs.transaction(["app:home"]).await.unwrap();
    for _ in 0..2 {
        assert_eq!(step.timeline::<u8>("app:home").following().await.unwrap(), [b"app:feed"]);
    }
    step.commit().await.unwrap();

    let url = format!("redis://app:pw@{}", fixture.listening.address());
    let mut app = with_node_protocol(client(&url).await.unwrap()).await;
    let (following, marker, rows) = (&[1, 24, 0][..], &[1, 24, 1][..], &[1, 17, 0, 0][..]);
    for query in [following, marker, rows] {
        let named = [b"\x01\x08app:home", &[query.len() as u8][..], query].concat();
        let batch = [&[1, 14, 1][..], &named].concat();
        let step = [b"\x01\x0a\x01\x08app:home\x00", &named[..], &[0]].concat();
        for command in [query, &batch, &step] {
            let request = |name| redis::cmd(name).arg("app:home").arg(command).clone();
            let single: Vec<u8> = request("ENTITY.EXEC").query_async(&mut app).await.unwrap();
            let listed: Vec<Vec<u8>> = request("ENTITY.READ").query_async(&mut app).await.unwrap();
            for reply in listed.into_iter().chain([single]) {
                let reply = reply.escape_ascii().to_string();
                assert!(reply.starts_with("\\x01") && !reply.contains("secret"), "{reply}");
                assert_eq!(reply.contains("app:feed"), query != marker, "{reply}");
            }
        }
    }
}

#[tokio::test]
async fn unreadable_feeds_do_not_cut_the_dump_of_a_timeline_short() {
    let fixture = Fixture::start().await;
    let hidden = (1..kvs::timeline::FOLLOWS_MAX).map(|n| format!("all-hidden/{n}"));
    let feeds: Vec<_> = hidden.chain(["app:feed".to_owned()]).collect();
    fixture.server.kvs.timeline::<u8>("app:home").follow(feeds).await.unwrap();
    let kvs = fixture.connect("app", APP).await;
    let rows = kvs.entities().rows_of("app:home").try_concat().await.unwrap();
    assert!(rows.len() == 2 && rows[1].0.ends_with(b"app:feed"), "{rows:?}");
}

#[tokio::test]
async fn a_typed_client_needs_each_board_and_its_shared_feed() {
    let fixture = Fixture::start().await;
    let (kvs, rules) =
        (fixture.connect("app", APP).await, Rules::default().periods([Cycle::Season]));
    let secret = fixture.server.kvs.board::<String, i64>("secret", &rules).await.unwrap();
    assert_refused(kvs.board::<String, i64>("app:a", &rules.clone().closings("prizes")).await);
    let own = kvs.board::<String, i64>("app:a", &rules.closings("app:prizes")).await.unwrap();
    let options = CallOptions::default().idempotency_key(IdempotencyKey::new("goal").unwrap());
    let boards = kvs.boards::<String, i64>().with(options);
    for _ in 0..2 {
        let goal = ["app:a", "secret"].map(|name| (name, ("ann".to_owned(), 4_i64)));
        let error = boards.submit_many(Mode::Add, None, goal).await.unwrap_err();
        let kvs::BoardError::Incomplete { boards: mut each } = error else { panic!("{error}") };
        assert_refused(each.remove(1).result);
    }
    assert_eq!(own.top(1).await.unwrap().entries[0].score, 4);
    assert_eq!(secret.len().await.unwrap(), 0);
}

#[tokio::test]
async fn a_reader_sends_queries_but_no_writes() {
    let fixture = Fixture::start().await;
    fixture.server.kvs.increment("app:count", 7).await.unwrap();
    for rules in ["~app:* +@read", "~app:* +@all -@write", "%R~app:* +@all"] {
        let kvs = fixture.connect("reader", rules).await;
        assert_eq!(kvs.register::<i64>("app:count").get().await.unwrap(), Some(7), "{rules}");
        assert_refused(kvs.increment("app:count", 1).await);
    }
}

#[tokio::test]
async fn command_rules_bind_a_typed_client() {
    let fixture = Fixture::start().await;
    // The second user is an admin.
    for rights in [APP, "~* +@all", "~app:* +entity.exec +entity.read +entity.write"] {
        let kvs = fixture.connect("app", &format!("{rights} -del -@hash +hlen -feed.clear")).await;
        let count = kvs.increment("app:count", 1).await.unwrap();
        assert_refused(kvs.register::<i64>("app:count").delete().await);
        assert_refused(kvs.entities().remove("app:count", &CallOptions::default()).await);
        assert_eq!(kvs.register::<i64>("app:count").get().await.unwrap(), Some(count));

        assert_refused(kvs.hash::<u8>("app:hash").put("field", &1).await);
        assert_refused(kvs.hash::<u8>("app:hash").get("field").await);
        assert_eq!(kvs.hash::<u8>("app:hash").len().await.unwrap(), 0);

        kvs.feed::<u8>("app:feed").add(&1).await.unwrap();
        assert_refused(kvs.feed::<u8>("app:feed").clear().await);
    }

    let kvs = fixture.connect("app", &format!("{APP} -del")).await;
    let in_transaction = async {
        let step = kvs.transaction(["app:count"]).await?;
        step.register::<i64>("app:count").delete().await?;
        Ok::<_, kvs::Error>(step.commit().await?)
    };
    assert_refused(in_transaction.await);
}

#[tokio::test]
async fn command_rules_allow_implicit_steps() {
    let fixture = Fixture::start().await;
    let kvs = fixture.connect("app", "~* +@all -del -@string -feed.add").await;
    kvs.board::<String, i64>("cup", &Rules::default().periods([Cycle::Season])).await.unwrap();
    assert_refused(kvs.feed::<u8>("feed").add(&1).await);

    let lease = kvs.register::<u8>([kvs::internal::IMPORT_PREFIX, b"state"].concat());
    assert!(lease.compare_and_set(None, Some(&1)).await.unwrap());
    assert!(lease.compare_and_set(Some(&1), None).await.unwrap());
}

#[tokio::test]
async fn a_denied_del_keeps_the_files_of_a_directory() {
    let fixture = Fixture::start().await;
    let files = fixture.server.kvs.files("photos");
    files.put_bytes("cat", b"bytes").await.unwrap();
    let kvs = fixture.connect("app", "~* +@all -del").await;
    let photos = kvs::EntityName { name: "photos".into(), kind: kvs::Files::TYPE.into() };
    assert_refused(kvs.remove_with_contents(photos, &CallOptions::default()).await);
    assert_eq!(files.size("cat").await.unwrap(), 5);
}

#[tokio::test]
async fn a_denied_del_does_not_hide_why_an_import_failed() {
    use kvs_transfer::export::{ImportOptions, Progress, Source, import};

    let fixture = Fixture::start().await;
    let kvs = fixture.connect("app", "~* +@all -del").await;
    let file = Source::spool("players.csv", "name\nann\n".as_bytes()).unwrap();
    let (kind, key) = (Some("table".to_owned()), vec!["absent".to_owned()]);
    let options = ImportOptions { kind, key, ..ImportOptions::default() };
    let result = import(&kvs, "players", file, options, Progress::default()).await;
    let error = format!("{:?}", result.map(drop).unwrap_err());
    assert!(error.contains("absent"), "{error}");
}

#[cfg(feature = "search")]
#[tokio::test(flavor = "multi_thread")]
async fn a_restore_that_needs_a_denied_del_changes_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let (source, path) = (Kvs::memory(), directory.path().join("zip"));
    source.increment("search/players", 7).await.unwrap();
    source.save(&path, |_| {}).await.unwrap();
    let fixture = Fixture::start().await;
    fixture.admin().await.prepare("SEARCH.CREATE players TEXT name").await;
    let store = &fixture.server.kvs;

    let limited = fixture.connect("limited", "~* +@all -del").await;
    let options = kvs::archive::RestoreOptions::default().name("search/players");
    assert_refused(limited.restore(&path, &options, |_| {}).await);
    assert_eq!(store.indexes().await.unwrap(), ["players"]);

    fixture.connect("full", "~* +@all").await.restore(&path, &options, |_| {}).await.unwrap();
    assert_eq!(store.register::<i64>("search/players").get().await.unwrap(), Some(7));
    // No index is in the way now, so the restore needs no `DEL`.
    limited.restore(&path, &options, |_| {}).await.unwrap();
}

#[tokio::test]
async fn no_user_gets_the_stored_replies_of_another() {
    let fixture = Fixture::start().await;
    let key = IdempotencyKey::new("order-7").unwrap();
    for (name, expected) in [("one", 1), ("other", 2), ("one", 1)] {
        let kvs = fixture.connect(name, APP).await;
        assert!(kvs::internal::StoredReplies::of(kvs.entities()).await.unwrap().is_none());
        let sold = kvs.transact_once(["app:sold"], &key, &1_i64, |step| async move {
            Ok::<_, kvs::Error>(step.register::<i64>("app:sold").increment(1).await?)
        });
        assert_eq!(sold.await.unwrap(), expected, "{name}");
        let options = CallOptions::default().idempotency_key(key.clone());
        let count = kvs.register::<i64>("app:count").with(options);
        assert_eq!(count.increment(1).await.unwrap(), expected, "{name}");
    }
}

#[tokio::test]
async fn the_read_only_password_cannot_read_the_users() {
    let fixture = Fixture::start().await;
    let users = |kvs: &Kvs| kvs.entities().all_databases().register::<u8>(kvs::internal::USERS);
    users(&fixture.server.kvs).set(&7).await.unwrap();
    fixture.admin().await.prepare(r#"RPUSH digits "\x0f""#).await;
    let passwords = Passwords { full: Some("all".into()), read_only: Some("some".into()) };
    fixture.users().set_passwords(passwords);
    let address = fixture.listening.address().to_string();
    let kvs = Kvs::connect_as([address], "default", "some").await.unwrap();
    assert_refused(users(&kvs).get().await);
    let everything = kvs.entities().all_databases();
    let page = everything.names_from(b"", Default::default(), 10).await.unwrap();
    assert_eq!(Vec::from_iter(page.names.into_iter().map(|it| it.name)), [b"digits"]);
    // These commands run in a batch.
    let mut reader = fixture.admin().await;
    reader.prepare("AUTH some").await;
    for request in [
        r#"SORT_RO digits BY nosort GET "\xff\xffkvsdb*""#,
        r#"MULTI; ENTITY.EXEC "\xff\xffkvsdb\x0f" "\x01\x04\x00"; EXEC"#,
    ] {
        let reply = reader.run(request).await;
        assert!(reply.contains("-NOPERM "), "{request}: {reply}");
    }
}

#[tokio::test]
async fn all_keys_include_no_internal_ones() {
    let fixture = Fixture::start().await;
    let mut app = fixture.user("app", "~* &* +@all -@admin").await;
    for request in [
        // The users, the stored scripts, chunks, and `Flush`.
        r#"ENTITY.EXEC "\xff\xffkvsdb\x0f" "\x01\x04\x00""#,
        r#"RING.GET "\xffkvs/scripts""#,
        r#"RING.PUT "\xffkvs/chunk/id" x"#,
        r#"ENTITY.EXEC key "\x01\x14""#,
    ] {
        assert!(app.run(request).await.starts_with("-NOPERM "), "{request}");
    }
}

#[cfg(feature = "search")]
#[tokio::test(flavor = "multi_thread")]
async fn a_typed_client_has_the_indexes_in_its_prefix() {
    let directory = tempfile::tempdir().unwrap();
    let fixture = Fixture::on(node_in(directory.path()).await).await;
    fixture.admin().await.prepare("FT.CREATE app:all SCHEMA name TEXT").await;
    let (kvs, fields) =
        (fixture.connect("app", APP).await, kvs::search::Fields::new().text("name"));
    let index = kvs.index::<Value>("app:index", &fields).await.unwrap();
    index.put([("1", json!({ "name": "open" }))]).await.unwrap();
    assert_eq!(index.search("open").await.unwrap().total, 1);
    assert_eq!(kvs.indexes().await.unwrap(), ["app:index"]);
    assert_refused(kvs.index::<Value>("other", &fields).await);
    assert_refused(kvs.files("search/app:all").stat("manifest").await);
}

#[tokio::test]
async fn a_typed_client_logs_and_sees_only_the_erasures_of_its_keys() {
    let fixture = Fixture::start().await;
    let (store, kvs) = (&fixture.server.kvs, fixture.connect("app", APP).await);
    store.boards::<String, i64>().erase_all("other:", "bob").await.unwrap();
    kvs.boards::<String, i64>().erase_all("", "ann").await.unwrap();
    let logged = async |kvs: &Kvs| {
        let log = kvs::internal::Erasure::all(kvs.entities()).await.unwrap();
        let mut names =
            Vec::from_iter(log.into_iter().map(|it| String::from_utf8(it.name).unwrap()));
        names.sort();
        names
    };
    assert_eq!(logged(store).await, ["app:", "other:"]);
    assert_eq!(logged(&kvs).await, ["app:"]);
    let log = kvs.entities().all_databases().set::<Vec<u8>>(kvs::internal::ERASURES);
    assert_refused(log.pop(1).await);
}

#[tokio::test]
async fn only_an_admin_restores_a_key_that_may_have_erased_members() {
    let (fixture, directory) = (Fixture::start().await, tempfile::tempdir().unwrap());
    let (store, kvs) = (&fixture.server.kvs, fixture.connect("app", APP).await);
    let (archive, zset) = (directory.path().join("zip"), store.zset::<String>("app:top"));
    zset.add("ann", 1.0).await.unwrap();
    store.save(&archive, |_| {}).await.unwrap();
    store.boards::<String, i64>().erase_all("", "ann").await.unwrap();
    let options = kvs::archive::RestoreOptions::default().name("app:top");
    let error = kvs.restore(&archive, &options, |_| {}).await.unwrap_err();
    assert!(error.to_string().contains("only an administrator"), "{error}");
    assert_eq!(zset.len().await.unwrap(), 0);
}
