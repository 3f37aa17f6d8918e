//! An index is as private as its source.

use super::*;

#[tokio::test]
async fn an_index_needs_all_of_its_source() {
    let fixture = Fixture::start().await;
    let mut admin = fixture.admin().await;
    admin.prepare("HSET app:1 name open; HSET shared:1 name open; HSET secret:1 name hidden").await;
    admin.prepare("FT.CREATE app:all SCHEMA name TEXT; TABLE.CREATE secret:table").await;
    admin.prepare("SEARCH.CREATE app:table TEXT name TABLE secret:table").await;
    let mut app = fixture.user("app", &format!("{APP} %R~shared:* ~search/*")).await;
    for request in [
        "FT.CREATE app:new SCHEMA name TEXT",
        "FT.CREATE app:new PREFIX 1 app SCHEMA name TEXT",
        "FT.CREATE app:new PREFIX 2 app: secret: SCHEMA name TEXT",
        "FT.SEARCH app:all *",
        "FT.DROPINDEX app:all",
        "SEARCH.QUERY app:all * COUNT name",
        "SEARCH.QUERY app:table *",
        "SEARCH.CREATE app:new TEXT name TABLE secret:table",
        "SEARCH.CREATE app:table TEXT other",
        "FILE.LIST search/app:all",
    ] {
        let reply = app.run(request).await;
        assert!(reply.starts_with("-NOPERM No permissions to access a key"), "{request}: {reply}");
    }

    // As in Redis, the name of an index of the user's own hashes is free.
    app.prepare("FT.CREATE idx PREFIX 1 app: SCHEMA name TEXT").await;
    app.prepare("FT.CREATE app:shared PREFIX 1 shared: SCHEMA name TEXT").await;
    assert_eq!(app.run("FT.SEARCH idx * NOCONTENT").await, "*2\r\n:1\r\n$5\r\napp:1\r\n");
    let both = "*2\r\n$10\r\napp:shared\r\n$3\r\nidx\r\n";
    assert_eq!(app.run("FT._LIST; SEARCH.LIST").await, both.repeat(2));
    assert_eq!(app.run("FT.DROPINDEX app:shared DD").await, NO_KEY);
    app.prepare("FT.DROPINDEX app:shared; FT.DROPINDEX idx DD").await;
    assert_eq!(admin.run("EXISTS app:1; EXISTS shared:1 secret:1").await, ":0\r\n:2\r\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_is_named_like_an_index_has_the_rights_of_a_key() {
    let directory = tempfile::tempdir().unwrap();
    let fixture = Fixture::on(node_in(directory.path()).await).await;
    let setup = "SET search/app:text hidden; FILE.PUT search/app:files name hidden";
    fixture.admin().await.prepare(setup).await;
    for (rules, is_allowed) in [(APP, false), ("~search/* +@all", true)] {
        fixture.set("app", rules);
        let address = fixture.listening.address().to_string();
        let kvs = Kvs::connect_as([address], "app", "pw").await.unwrap();
        let text = kvs.register::<kvs::Raw>("search/app:text").get().await;
        let file = kvs.files("search/app:files").stat("name").await;
        assert_eq!([text.is_ok(), file.is_ok()], [is_allowed; 2], "{rules}: {text:?} {file:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_rights_to_an_index_do_not_change_other_data_under_its_key() {
    let directory = tempfile::tempdir().unwrap();
    let fixture = Fixture::on(node_in(directory.path()).await).await;
    let mut admin = fixture.admin().await;
    admin.prepare("SET search/app:text hidden; FILE.PUT search/app:files name hidden").await;
    let mut app = fixture.user("app", APP).await;
    for request in [
        "GET search/app:text",
        "DEL search/app:text",
        "FILE.LIST search/app:files",
        "SEARCH.DROP app:text",
        "SEARCH.DROP app:files",
        "SEARCH.QUERY app:files *",
    ] {
        let reply = app.run(request).await;
        assert!(reply.starts_with("-NOPERM "), "{request}: {reply}");
    }
    let address = fixture.listening.address().to_string();
    let kvs = Kvs::connect_as([address], "app", "pw").await.unwrap();
    let text = kvs.register::<kvs::Raw>("search/app:text");
    assert!(text.set(&kvs::Raw(b"mine".to_vec())).await.is_err());
    assert!(text.delete().await.is_err());
    assert!(kvs.remove_index("app:files").await.is_err());

    assert_eq!(admin.run("GET search/app:text").await, "$6\r\nhidden\r\n");
    assert!(admin.run("FILE.LIST search/app:files").await.contains("name"));
}
