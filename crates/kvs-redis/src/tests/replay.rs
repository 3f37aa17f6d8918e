//! The requests with which `kvs import --follow` loads a snapshot.

use futures_util::TryStreamExt;
use kvs::Value as _;
use kvs::cluster::Quorum;
use kvs::entities::{Bytes, Command};
use kvs::internal::IMPORT_PREFIX;
use kvs::limits::VALUE_BYTES_MAX;
use kvs_consistency::WholeCommand;
use kvs_consistency::internal::BuildCommand;
use kvs_transfer::rdb::follow::protocol::{
    Action, Checkpoints, Reply, Request, SnapshotWrite, Write,
};

use super::nodes::{start_two_nodes, wait_for_owners};
use super::*;

async fn send(redis: &mut MultiplexedConnection, epoch: u64, action: Action) -> Reply {
    let request = Request { epoch, action }.to_bytes().unwrap();
    let reply: Vec<u8> = redis::cmd("ENTITY.REPLAY").arg(request).query_async(redis).await.unwrap();
    Reply::from_bytes(&reply).unwrap()
}

/// Stores the state of an import in `epoch`, and fences all buckets.
async fn fence(kvs: &Kvs, redis: &mut MultiplexedConnection, epoch: u64, checkpoints: Checkpoints) {
    let state = [[1, 1, 0, 0, u8::try_from(epoch).unwrap()].as_slice(), &[0; 9]].concat();
    kvs.register([IMPORT_PREFIX, b"state"].concat()).set(&kvs::Raw(state)).await.unwrap();
    let reply = send(redis, epoch, Action::Fence { checkpoints, all_buckets: true }).await;
    assert!(matches!(reply, Reply::Done(_)), "{reply:?}");
}

fn write(key: &str, command: &Command) -> SnapshotWrite {
    SnapshotWrite { name: Bytes(key.into()), command: Bytes(command.to_bytes().unwrap()) }
}

/// Returns the rows of a string of `length` bytes.
async fn string_rows(length: usize) -> Vec<(Bytes, Bytes)> {
    let scratch = Kvs::memory();
    scratch.register("key").set(&kvs::Raw(vec![b'x'; length])).await.unwrap();
    let rows = scratch.entities().rows_of("key").try_concat().await.unwrap();
    rows.into_iter().map(|(key, value)| (Bytes(key), Bytes(value))).collect()
}

async fn load(keys: &str) -> Action {
    let command = Command::Whole(WholeCommand::Replace { rows: string_rows(1).await });
    Action::Load(keys.split(' ').map(|key| write(key, &command)).collect())
}

async fn put(key: &str, length: usize, id: u64) -> Action {
    let command = Command::Whole(WholeCommand::Put { rows: string_rows(length).await });
    Action::LoadStep { write: write(key, &command), id: id.to_string() }
}

#[tokio::test(flavor = "multi_thread")]
async fn owners_refuse_the_keys_of_an_earlier_epoch() {
    let directory = tempfile::tempdir().unwrap();
    let [kvs, other] = start_two_nodes(directory.path(), Quorum { n: 1, w: 1, r: 1 }).await;
    let (listening, mut raw) = start_connected(entity_server(kvs.clone())).await;
    let _other = start(entity_server(other)).await;
    wait_for_owners(&mut raw).await;
    let mut redis = with_node_protocol(resp2(listening.address()).await).await;
    let keys = "a b c d e f g h";
    fence(&kvs, &mut redis, 1, Checkpoints::Reset).await;
    assert!(
        matches!(send(&mut redis, 1, load(keys).await).await, Reply::Loaded(it) if it.len() == 8)
    );
    assert_eq!(query::<u64>(&mut redis, &format!("DEL {keys}")).await, 8);
    for (epoch, checkpoints) in [(2, Checkpoints::Reset), (3, Checkpoints::Delete)] {
        fence(&kvs, &mut redis, epoch, checkpoints).await;
        let late_fence = Action::Fence { checkpoints: Checkpoints::Reset, all_buckets: true };
        for action in [late_fence, load(keys).await, put("a", 1, epoch).await] {
            assert!(matches!(send(&mut redis, 1, action).await, Reply::Superseded));
        }
        assert_eq!(query::<u64>(&mut redis, &format!("EXISTS {keys}")).await, 0);
    }
}

#[tokio::test]
async fn an_import_without_checkpoints_fails_instead_of_reloading() {
    let kvs = Kvs::memory();
    let listening = start(entity_server(kvs.clone())).await;
    let mut redis = with_node_protocol(resp2(listening.address()).await).await;
    fence(&kvs, &mut redis, 1, Checkpoints::Delete).await;
    let words = vec![Bytes("INCR".into()), Bytes("key".into())];
    let writes = vec![Write { position: Some(1), database: kvs::Database::default(), words }];
    for action in [
        Action::Fence { checkpoints: Checkpoints::Keep, all_buckets: true },
        Action::Apply { writes, skips: true },
    ] {
        let request = Request { epoch: 1, action }.to_bytes().unwrap();
        let reply = redis::cmd("ENTITY.REPLAY").arg(request).exec_async(&mut redis).await;
        assert!(reply.unwrap_err().to_string().contains("can't resume"));
    }
}

#[tokio::test]
async fn a_repeated_step_runs_once() {
    let kvs = Kvs::memory();
    let listening = start(entity_server(kvs.clone())).await;
    let mut redis = with_node_protocol(resp2(listening.address()).await).await;
    fence(&kvs, &mut redis, 1, Checkpoints::Reset).await;
    let mut builds = Vec::new();
    for id in ["first", "first", "second"] {
        let write = write("key", &Command::Build(BuildCommand::Begin));
        match send(&mut redis, 1, Action::LoadStep { write, id: id.to_owned() }).await {
            Reply::Loaded(build) => builds.push(build),
            reply => panic!("{reply:?}"),
        }
    }
    assert_eq!(builds[0], builds[1]);
    assert_ne!(builds[0], builds[2]);
}

#[tokio::test]
async fn the_largest_string_is_loaded() {
    let kvs = Kvs::memory();
    let listening = start(entity_server(kvs.clone())).await;
    let mut redis = with_node_protocol(resp2(listening.address()).await).await;
    fence(&kvs, &mut redis, 1, Checkpoints::Reset).await;
    let length = VALUE_BYTES_MAX - 32;
    send(&mut redis, 1, put("key", length, 1).await).await;
    assert_eq!(query::<usize>(&mut redis, "STRLEN key").await, length);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_import_changes_the_redis_keys_of_its_databases() {
    let directory = tempfile::tempdir().unwrap();
    let [kvs, other] = start_two_nodes(directory.path(), Quorum { n: 3, w: 2, r: 2 }).await;
    let (listening, mut raw) = start_connected(entity_server(kvs.clone())).await;
    let _other = start(entity_server(other)).await;
    wait_for_owners(&mut raw).await;
    let mut redis = with_node_protocol(resp2(listening.address()).await).await;
    // An import in epoch 1 fills databases 0 and 1.
    let state = vec![1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 2, 0, 0, 1, 1, 0, 0, 0];
    kvs.register([IMPORT_PREFIX, b"state"].concat()).set(&kvs::Raw(state)).await.unwrap();
    send(&mut redis, 1, Action::Fence { checkpoints: Checkpoints::Reset, all_buckets: true }).await;
    // All commands but the first span buckets, and the last is too large for a transaction.
    let commands = [
        "SETRANGE large 5000000 x",
        "MSET c 1 b 2",
        "RENAME c a",
        "MOVE b 1",
        "RENAME large renamed",
    ];
    for (position, command) in (1..).zip(commands) {
        let words = command.split(' ').map(|word| Bytes(word.into())).collect();
        let write = Write { position: Some(position), database: kvs::Database::ZERO, words };
        let reply = send(&mut redis, 1, Action::Apply { writes: vec![write], skips: false }).await;
        assert!(matches!(reply, Reply::Done(_)), "{command}: {reply:?}");
    }
    for request in ["SET a 2", "DEL a", "EXPIRE a 9", "MULTI; SADD new m; EXEC", "FLUSHALL"] {
        let reply = raw.run(request).await;
        assert!(reply.contains("import"), "{request}: {reply}");
    }
    assert_eq!(
        raw.run("GET a; EXISTS b c large; EXISTS renamed").await,
        bulk("1") + ":0\r\n:1\r\n"
    );
    raw.prepare("FEED.ADD goals Saka").await;

    let state = vec![1, 1, 0, 0, 2, 0, 0, 0, 0, 0, 2, 0, 0, 1, 1, 0, 0, 0];
    kvs.register([IMPORT_PREFIX, b"state"].concat()).set(&kvs::Raw(state)).await.unwrap();
    send(&mut redis, 2, Action::Fence { checkpoints: Checkpoints::Delete, all_buckets: true })
        .await;
    raw.prepare("SET a 2").await;

    // As on a promoted standby, the state now exists without checkpoints. Neither the importer nor `--finish` blocks clients.
    let words = vec![Bytes("INCR".into()), Bytes("a".into())];
    let writes = vec![Write { position: Some(6), database: kvs::Database::ZERO, words }];
    let request = Request { epoch: 2, action: Action::Apply { writes, skips: false } };
    let request = request.to_bytes().unwrap();
    redis::cmd("ENTITY.REPLAY").arg(request).exec_async(&mut redis).await.unwrap_err();
    let finishing = vec![1, 1, 0, 0, 3, 0, 0, 0, 0, 0, 2, 0, 0, 1, 1, 0, 0, 1];
    kvs.register([IMPORT_PREFIX, b"state"].concat()).set(&kvs::Raw(finishing)).await.unwrap();
    send(&mut redis, 3, Action::Fence { checkpoints: Checkpoints::Reset, all_buckets: true }).await;
    assert_eq!(raw.run("INCR a").await, ":3\r\n");
}
