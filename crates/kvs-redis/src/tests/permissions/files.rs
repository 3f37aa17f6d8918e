//! The chunks of files, which typed clients address by the id of their run.

use futures_util::{StreamExt, TryStreamExt};
use kvs::Value as _;
use kvs::cluster::Quorum;
use kvs::entities::Bytes;
use kvs::file::FileId;

use super::super::nodes::start_two_nodes;
use super::*;
use crate::state::chunk_hints;

const BOTH: &str = "~legal:* ~app:* +@all";
const CONTRACT: &[u8] = b"the contract";

type Run = [u8; 16];

/// Sends the requests of a typed client.
struct Session(MultiplexedConnection);

impl Session {
    async fn open(fixture: &Fixture, rules: &str) -> Self {
        fixture.set("app", rules);
        let url = format!("redis://app:pw@{}", fixture.listening.address());
        Self(with_node_protocol(client(&url).await.unwrap()).await)
    }

    /// Returns the reply or the error as text.
    async fn send(&mut self, request: &[&[u8]]) -> String {
        match redis::Cmd::new().arg(request).query_async::<redis::Value>(&mut self.0).await {
            Ok(reply) => format!("{reply:?}"),
            Err(error) => error.code().unwrap().to_owned(),
        }
    }

    async fn execute(&mut self, directory: &str, command: &[&[u8]]) -> String {
        self.send(&[b"ENTITY.EXEC", directory.as_bytes(), &command.concat()]).await
    }

    async fn begin(&mut self, directory: &str, run: Run) -> String {
        self.execute(directory, &[&[1, 5, 0, 1, b'a', 2], &run, &[3]]).await
    }

    /// Commits the file `a` with the length of [`CONTRACT`].
    async fn commit(&mut self, directory: &str, run: Run) -> String {
        let start = [1, 5, 2, 1, b'a', 2, 1];
        self.execute(directory, &[&start, &run, &[12, 0x80, 8], &[9; 16], &[3]]).await
    }

    async fn abandon(&mut self, directory: &str, run: Run) -> String {
        self.execute(directory, &[&[1, 5, 3], &run]).await
    }

    async fn put(&mut self, run: Run, bytes: &[u8]) -> String {
        self.send(&[b"RING.PUT", &partition(run), bytes, b"ROW", &[0]]).await
    }

    async fn get(&mut self, run: Run) -> String {
        self.send(&[b"RING.GET", &partition(run), b"ROW", &[0]]).await
    }

    async fn assert_cannot_change(&mut self, run: Run) {
        let partition = &partition(run)[..];
        let requests: [&[&[u8]]; 4] = [
            &[b"RING.PUT", partition, b"the forgery!", b"ROW", &[0]],
            &[b"RING.WRITE", partition, b"PUT", &[0], b"the forgery!"],
            &[b"RING.WRITE", partition, b"DELETE", &[0]],
            &[b"RING.DELETE", partition, b"ROW", &[0]],
        ];
        for request in requests {
            assert_eq!(self.send(request).await, "NOPERM", "{request:?}");
        }
    }
}

fn partition(run: Run) -> Vec<u8> {
    [kvs::internal::CHUNKS_PREFIX, &run, &[0; 8]].concat()
}

/// Returns the run of each stored chunk.
async fn runs(kvs: &Kvs) -> Vec<Run> {
    let keys = kvs.node().unwrap().ring().keys_after(kvs::internal::CHUNKS_PREFIX, None);
    let run = |key: kvs::Key| {
        *key.partition()[kvs::internal::CHUNKS_PREFIX.len()..].first_chunk().unwrap()
    };
    keys.map_ok(run).try_collect().await.unwrap()
}

async fn contract(kvs: &Kvs) -> Vec<u8> {
    kvs.files("legal:files").read("a").await.unwrap().try_concat().await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chunk_is_immutable_and_has_the_rights_of_its_directory() {
    let directory = tempfile::tempdir().unwrap();
    let kvs = node_in(directory.path()).await;
    kvs.files("legal:files").put_bytes("a", CONTRACT).await.unwrap();
    let (fixture, run) = (Fixture::on(kvs.clone()).await, runs(&kvs).await[0]);
    let mut app = Session::open(&fixture, BOTH).await;
    assert!(app.get(run).await.contains("the contract"));
    app.assert_cannot_change(run).await;

    fixture.set("app", APP);
    app.assert_cannot_change(run).await;
    assert_eq!(app.get(run).await, "NOPERM");
    assert_eq!(app.send(&[b"RING.SCAN", &partition(run)]).await, "NOPERM");

    // The user's own directory can't adopt the run.
    app.begin("app:files", run).await;
    app.put(run, b"the forgery!").await;
    app.commit("app:files", run).await;
    assert_eq!(app.get(run).await, "NOPERM");
    assert!(!app.send(&[b"FILE.GET", b"app:files", b"a"]).await.contains("the contract"));
    app.abandon("app:files", run).await;
    let in_batch =
        app.execute("app:files", &[&[1, 14, 0, 1, 9], b"app:files", &[19, 1, 5, 3], &run]).await;
    assert_eq!(in_batch, "NOPERM");
    kvs.files("app:files").cleanup().await.unwrap();
    assert_eq!(contract(&kvs).await, CONTRACT);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_admin_changes_only_the_chunks_that_no_file_has() {
    let directory = tempfile::tempdir().unwrap();
    let kvs = node_in(directory.path()).await;
    kvs.files("legal:files").put_bytes("a", CONTRACT).await.unwrap();
    let (fixture, run) = (Fixture::on(kvs.clone()).await, runs(&kvs).await[0]);
    let address = fixture.listening.address().to_string();
    let mut admin = Session(client(&format!("redis://{address}")).await.unwrap());
    let (chunks, orphan) = (partition(run), [7; 16]);
    admin.assert_cannot_change(run).await;
    assert_eq!(
        admin.send(&[b"RING.PUT", &chunks, CONTRACT, b"ROW", &[0], b"EX", b"9"]).await,
        "NOPERM"
    );
    assert_eq!(
        admin.send(&[b"RING.WRITE", &chunks, b"EX", b"9", b"PUT", &[0], CONTRACT]).await,
        "NOPERM"
    );
    // A restore writes the same bytes again, or chunks without a directory.
    for (run, bytes) in [(run, CONTRACT), (orphan, CONTRACT), (orphan, b"other".as_slice())] {
        assert_eq!(admin.put(run, bytes).await, "ok");
    }
    assert_eq!(admin.send(&[b"RING.DELETE", &partition(orphan), b"ROW", &[0]]).await, "ok");

    let typed = Kvs::connect([address], None).await.unwrap();
    let files = typed.files("legal:files");
    files.append_bytes("a", b"!").await.unwrap();
    assert_eq!(contract(&typed).await, b"the contract!");
    // The hints spare the cleanup a search.
    for run in runs(&kvs).await {
        assert!(fixture.server.caches.chunk_hints.get(FileId::from_array(run)).is_some());
    }
    files.delete("a").await.unwrap();
    files.cleanup().await.unwrap();
    assert!(runs(&kvs).await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_id_that_two_directories_share_names_two_runs() {
    let directory = tempfile::tempdir().unwrap();
    let kvs = node_in(directory.path()).await;
    let fixture = Fixture::on(kvs.clone()).await;
    let (mut app, run) = (Session::open(&fixture, BOTH).await, [7; 16]);
    app.begin("app:files", run).await;
    app.begin("legal:files", run).await;
    let expiring: [&[u8]; 7] = [b"RING.PUT", &partition(run), b"x", b"ROW", &[0], b"EX", b"9"];
    assert_eq!(app.send(&expiring).await, "NOPERM");
    assert_eq!(app.put(run, CONTRACT).await, "ok");
    app.commit("legal:files", run).await;
    assert_eq!(app.begin("legal:files", run).await, "NOPERM");

    fixture.set("app", APP);
    assert_eq!(app.put(run, b"the forgery!").await, "ok");
    app.abandon("app:files", run).await;
    assert_eq!(kvs.files("app:files").cleanup().await.unwrap().chunks, 1);
    assert_eq!(contract(&kvs).await, CONTRACT);
}

#[tokio::test(flavor = "multi_thread")]
async fn loaded_rows_do_not_become_files() {
    let directory = tempfile::tempdir().unwrap();
    let kvs = node_in(directory.path()).await;
    kvs.files("legal:files").put_bytes("a", CONTRACT).await.unwrap();
    kvs.files("app:old").create("b").await.unwrap();
    let rows = kvs.entities().rows_of("legal:files").try_concat().await.unwrap();
    let rows = Vec::from_iter(rows.into_iter().skip(1).map(|it| (Bytes(it.0), Bytes(it.1))));
    let rows = &rows.to_bytes().unwrap()[2..];
    let fixture = Fixture::on(kvs.clone()).await;
    let mut app = Session::open(&fixture, APP).await;
    // `Replace` and `Write`, without a header.
    app.execute("app:old", &[&[1, 17, 6], rows]).await;
    app.execute("app:new", &[&[1, 17, 2], rows]).await;
    kvs.files("app:new").create("b").await.unwrap();
    for directory in [b"app:old", b"app:new"] {
        assert_eq!(app.send(&[b"FILE.GET", directory, b"a"]).await, "nil");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_typed_client_uploads_and_cleans_up() {
    let directory = tempfile::tempdir().unwrap();
    let fixture = Fixture::on(node_in(directory.path()).await).await;
    let files = fixture.connect("app", "~app:* %R~legal:* +@all").await.files("app:files");
    let files = files.chunk_bytes(1_024).unwrap();
    files.put_bytes("a", &[1; 2_000]).await.unwrap();
    files.append_bytes("a", &[2]).await.unwrap();
    assert_eq!(files.copy("a", "b").await.unwrap(), 2_001);
    let broken =
        futures_util::stream::iter([Ok(vec![3; 2_000]), Err(std::io::Error::other("gone"))]);
    files.put("a", Box::pin(broken)).await.unwrap_err();
    files.delete("a").await.unwrap();
    assert_eq!(files.cleanup().await.unwrap().chunks, 4);
    assert_eq!(runs(&fixture.server.kvs).await.len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_requests_for_one_file_may_go_to_different_nodes() {
    let directory = tempfile::tempdir().unwrap();
    let [a, b] = start_two_nodes(directory.path(), Quorum { n: 3, w: 2, r: 2 }).await;
    let (first, second) = (Fixture::on(a.clone()).await, Fixture::on(b).await);
    let (mut one, mut other) =
        (Session::open(&first, BOTH).await, Session::open(&second, BOTH).await);
    let run = [7; 16];
    one.begin("legal:files", run).await;
    assert_eq!(chunk_hints::of_peers(&second.server.kvs, FileId::from_array(run)).count().await, 1);
    assert_eq!(other.put(run, CONTRACT).await, "ok");
    one.commit("legal:files", run).await;
    assert_eq!(contract(&a).await, CONTRACT);
    // No node has a hint for the stored id.
    assert!(other.get(runs(&a).await[0]).await.contains("the contract"));
}
