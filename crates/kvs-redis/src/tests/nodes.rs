//! Keys that other nodes own.

use futures_util::future::join_all;
use kvs::Database;
use kvs::cluster::{Owner, Quorum};

use super::*;

/// With this many hash tags, both nodes own some, except for one chance in a million.
pub(super) const GROUPS: usize = 20;

pub(super) async fn start_two_nodes(directory: &Path, quorum: Quorum) -> [Kvs; 2] {
    start_nodes(directory, quorum).await
}

/// Starts `N` nodes, and waits until they are connected and the rebalance has finished.
pub(super) async fn start_nodes<const N: usize>(directory: &Path, quorum: Quorum) -> [Kvs; N] {
    start_in_zones(directory, quorum, [""; N]).await
}

pub(super) async fn start_in_zones<const N: usize>(
    directory: &Path,
    quorum: Quorum,
    zones: [&str; N],
) -> [Kvs; N] {
    start_configured(directory, quorum, |n, config| config.node.zone = zones[n].into()).await
}

/// Like [`start_nodes`]. `configure` gets each node's index and settings.
pub(super) async fn start_configured<const N: usize>(
    directory: &Path,
    quorum: Quorum,
    configure: impl Fn(usize, &mut ClusterConfig),
) -> [Kvs; N] {
    let mut nodes = Vec::<Kvs>::new();
    for n in 0..N {
        let mut config = node_config(&directory.join(n.to_string()));
        configure(n, &mut config);
        config.node.allow_weak_quorum = quorum.check(false).is_err();
        match nodes.first() {
            None => config.node.quorum = Some(quorum),
            Some(founder) => config.node.join = vec![founder.node().unwrap().address().to_string()],
        }
        nodes.push(Kvs::cluster(config).await.unwrap());
    }
    for kvs in &nodes {
        eventually(async || {
            let status = kvs.node().unwrap().status().await.unwrap();
            let up = status.members.iter().filter(|member| member.state.is_some()).count();
            up == N && status.moving.is_none()
        })
        .await;
    }
    std::array::from_fn(|n| nodes[n].clone())
}

/// Nodes that each have a Redis port.
pub(super) struct Ring {
    pub(super) nodes: Vec<Kvs>,
    pub(super) ports: Vec<Listening>,
    _directory: tempfile::TempDir,
}

impl Ring {
    /// Starts one node or three. The last one owns database 1.
    pub(super) async fn start<const N: usize>() -> Self {
        Self::start_configured::<N>(|_, _| {}).await
    }

    pub(super) async fn start_configured<const N: usize>(
        configure: impl Fn(usize, &mut ClusterConfig),
    ) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let quorum = if N == 1 { Quorum { n: 1, w: 1, r: 1 } } else { Quorum { n: 3, w: 2, r: 2 } };
        let mut nodes = Vec::from(start_configured::<N>(directory.path(), quorum, configure).await);
        let name = Database::new(1).unwrap().qualify(b"k");
        nodes.sort_by_cached_key(|it| it.node().unwrap().owners().owner(&name) == Owner::Here);
        let ports = join_all(nodes.iter().map(|it| start(entity_server(it.clone())))).await;
        for port in &ports {
            wait_for_owners(&mut Raw::connect(port).await).await;
        }
        Self { nodes, ports, _directory: directory }
    }

    pub(super) async fn stop_last(&mut self) {
        self.ports.pop().unwrap().stop().await;
        self.nodes.pop().unwrap().shutdown().await;
    }

    pub(super) async fn stop(self) {
        join_all(self.ports.into_iter().map(Listening::stop)).await;
        join_all(self.nodes.iter().map(Kvs::shutdown)).await;
    }
}

/// Waits until the bucket of every hash tag has an owner.
pub(super) async fn wait_for_owners(raw: &mut Raw) {
    for n in 0..GROUPS {
        let request = format!("DEL {{{n}}}\r\n");
        eventually(async || raw.replies_to(&request).await.starts_with(':')).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_that_an_application_owns_take_part_in_transactions() {
    let directory = tempfile::tempdir().unwrap();
    let [node, application] = start_two_nodes(directory.path(), Quorum { n: 1, w: 1, r: 1 }).await;
    let (listening, mut raw) = start_connected(entity_server(node.clone())).await;
    wait_for_owners(&mut raw).await;
    for n in 0..GROUPS {
        for (request, expected) in [
            (format!("MSETNX {{{n}}}a 1 {{{n}}}b 2"), ":1\r\n"),
            (format!("MSETNX {{{n}}}a 1 {{{n}}}c 2"), ":0\r\n"),
            (format!("RENAME {{{n}}}a {{{n}}}c"), "+OK\r\n"),
            (
                format!("WATCH {{{n}}}b\r\nMULTI\r\nINCR {{{n}}}c\r\nEXEC"),
                "+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n:2\r\n",
            ),
            (
                format!("WATCH {{{n}}}b\r\nINCR {{{n}}}b\r\nMULTI\r\nINCR {{{n}}}c\r\nEXEC"),
                "+OK\r\n:3\r\n+OK\r\n+QUEUED\r\n*-1\r\n",
            ),
        ] {
            assert_eq!(raw.replies_to(&format!("{request}\r\n")).await, expected, "{request}");
        }
    }

    // Concurrent transactions are isolated, and none fails because of a conflict.
    let counting = (0..4).map(|_| async {
        let mut raw = Raw::connect(&listening).await;
        for n in 0..GROUPS {
            let step = format!("MULTI\r\nINCR {{{n}}}x\r\nINCR {{{n}}}y\r\nEXEC\r\n").repeat(5);
            let answers = raw.replies_to(&step).await;
            let sums: Vec<_> = answers.lines().filter(|line| line.starts_with(':')).collect();
            let (pairs, rest) = sums.as_chunks::<2>();
            assert!(pairs.len() == 5 && rest.is_empty(), "{answers}");
            assert!(pairs.iter().all(|[x, y]| x == y), "{answers}");
        }
    });
    join_all(counting).await;
    for n in 0..GROUPS {
        assert_eq!(raw.replies_to(&format!("GET {{{n}}}x\r\n")).await, "$2\r\n20\r\n");
    }
    node.shutdown().await;
    application.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_readonly_connection_sees_its_own_transactions() {
    let directory = tempfile::tempdir().unwrap();
    let nodes = start_two_nodes(directory.path(), Quorum { n: 3, w: 2, r: 2 }).await;
    let [listening, _other] = [
        start(entity_server(nodes[0].clone())).await,
        start(entity_server(nodes[1].clone())).await,
    ];
    let mut raw = Raw::connect(&listening).await;
    wait_for_owners(&mut raw).await;
    assert_eq!(raw.replies_to("READONLY\r\n").await, "+OK\r\n");
    for n in 0..GROUPS {
        let request = format!("MULTI\r\nSET {{{n}}} x\r\nEXEC\r\nGET {{{n}}}\r\n");
        let expected = "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n$1\r\nx\r\n";
        assert_eq!(raw.replies_to(&request).await, expected, "{n}");
        let request = format!("RENAME {{{n}}} {{{n}}}a\r\nGET {{{n}}}a\r\nTYPE {{{n}}}\r\n");
        assert_eq!(raw.replies_to(&request).await, "+OK\r\n$1\r\nx\r\n+none\r\n", "{n}");
    }
    assert_eq!(raw.replies_to("FLUSHALL\r\n").await, "+OK\r\n");
    for n in 0..GROUPS {
        assert_eq!(raw.replies_to(&format!("GET {{{n}}}a\r\n")).await, "$-1\r\n", "{n}");
    }
    join_all(nodes.iter().map(Kvs::shutdown)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_count_on_the_node_of_their_client() {
    let ring = Ring::start::<3>().await;
    let mut raw = Raw::connect(&ring.ports[0]).await;
    raw.replies_to("SELECT 1\r\nSET s v\r\nLLEN s\r\nLLEN s\r\nMULTI\r\nLLEN s\r\nEXEC\r\n").await;
    let info = raw.replies_to("INFO errorstats\r\n").await;
    assert!(info.contains("errorstat_WRONGTYPE:count=3\r\n"), "{info}");
    let info = Raw::connect(&ring.ports[2]).await.replies_to("INFO errorstats\r\n").await;
    assert!(!info.contains("WRONGTYPE"), "{info}");
    ring.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_across_buckets_has_its_replies_in_order_and_counts_once() {
    let ring = Ring::start::<3>().await;
    for n in 0..GROUPS {
        let (mut raw, other) = (Raw::connect(&ring.ports[n % 3]).await, (n + 1) % GROUPS);
        let (tickets, board) = (format!("{{{n}}}tickets"), format!("{{{other}}}board"));
        let play = format!(
            "MULTI\r\nDECR {tickets}\r\nZINCRBY {board} 5 ann\r\nLPOP {tickets}\r\nGET {tickets}\r\nEXEC ID play\r\n"
        );
        let first = raw.replies_to(&play).await;
        assert!(
            first.contains("*4\r\n:-1\r\n$1\r\n5\r\n-WRONGTYPE") && first.ends_with("$2\r\n-1\r\n"),
            "{first}"
        );
        assert_eq!(raw.replies_to(&play).await, first);

        let watched = format!("{{{}}}watched", (n + 2) % GROUPS);
        let spend = format!("MULTI\r\nDECR {tickets}\r\nZINCRBY {board} 1 ann\r\nEXEC\r\n");
        let changed =
            raw.replies_to(&format!("WATCH {watched}\r\nINCR {watched}\r\n{spend}")).await;
        assert!(changed.ends_with("*-1\r\n"), "{changed}");
        let unchanged = raw.replies_to(&format!("WATCH {watched}\r\n{spend}")).await;
        assert!(unchanged.ends_with("*2\r\n:-2\r\n$1\r\n6\r\n"), "{unchanged}");
    }
    ring.stop().await;
}
