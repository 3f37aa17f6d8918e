//! Redis streams: random commands compared with a real Redis server, and blocking reads.

use kvs::cluster::Quorum;
use kvs::collections::stream::{StreamEntry, StreamId, StreamItem};
use kvs::entities::Bytes;

use super::blocking::{block_all, listening, until_blocked};
use super::comparison::{Choices, Servers, as_in_redis};
use super::nodes::{GROUPS, start_nodes, start_two_nodes, wait_for_owners};
use super::*;

/// Builds random requests. The keys `a` and `b` are streams that stay shorter than a node of Redis, and `text` is a string.
struct Requests {
    choices: Choices,
}

impl Requests {
    fn id(&self, now: usize) -> String {
        let ms = (now + 1).saturating_sub(self.choices.below(6));
        match self.choices.below(20) {
            0 => self.choices.one_of("x|1-|-|+|$|>|1-2-3|0|0-0|''"),
            1..4 => format!("{ms}-{}", self.choices.below(2)),
            _ => ms.to_string(),
        }
    }

    fn bound(&self, now: usize, default: &str) -> String {
        let id = self.id(now).replace("''", "0");
        self.choices.one_of(&format!("{default}|{default}|{id}|({id}"))
    }

    fn next(&self, now: usize) -> String {
        let (key, group) =
            (self.choices.one_of("a|a|a|a|a|a|b|b|b|text"), self.choices.one_of("g|g|g|g|h"));
        let (consumer, [id, other]) =
            (self.choices.one_of("c|d|e"), [(); 2].map(|()| self.id(now)));
        let (start, end) = (self.bound(now, "-"), self.bound(now, "+"));
        let count = self.choices.one_of("|||COUNT 1|COUNT 2|count 0|COUNT -1|COUNT x");
        let trim = self.choices.one_of(&format!(
            "MAXLEN 9|MAXLEN = 3|MAXLEN ~ 0|maxlen ~ 2|MAXLEN -1|MINID {id}|MINID ~ 1|MINID ~ 99|MAXLEN 1 LIMIT 1|MAXLEN ~ 0 LIMIT 2|LIMIT 1"
        ));
        let (read, after) = (
            self.choices.one_of("||ENTRIESREAD 2|ENTRIESREAD -1|ENTRIESREAD -2|x"),
            self.choices.one_of(&format!("0|$|{id}")),
        );
        let (reader, position) = (
            format!("GROUP {group} {consumer} {count}"),
            self.choices.one_of(&format!(">|>|0|{id}")),
        );
        // An idle time of an hour or of nothing gives the same result at any speed.
        let idle = self.choices.one_of("0|0|0|3600000|-1|x");
        let claim = self.choices.one_of(&format!(
            "||FORCE|JUSTID|FORCE JUSTID|RETRYCOUNT 7|IDLE 7200000|TIME 5|LASTID {id}|IDLE|TIME x"
        ));
        match self.choices.below(34) {
            0..6 => format!("XADD {key} {now}-* f {now} f ''"),
            6 => format!(
                "XADD {key} {} {id} f v {}",
                self.choices.one_of("|NOMKSTREAM"),
                self.choices.one_of("|||odd")
            ),
            7 => format!("XADD {key} {trim} {now}-* f v"),
            8 => format!("XTRIM {key} {trim}"),
            9 => format!("XDEL {key} {id} {other} {id}"),
            10 => format!(
                "XRANGE {key} {start} {end} {count}\r\nXREVRANGE {key} {end} {start} {count}"
            ),
            11 => format!(
                "XSETID {key} {} {}",
                self.choices.one_of(&format!("{now}-50|{now}-50|0-1|x")),
                self.choices
                    .one_of(&format!("|ENTRIESADDED 1|ENTRIESADDED 90|MAXDELETEDID {other}|x"))
            ),
            12 => format!("XREAD {count} STREAMS {key} b {id} {other}"),
            13..15 => {
                format!(
                    "XGROUP CREATE {key} {group} {after} {} {read}",
                    self.choices.one_of("|MKSTREAM")
                )
            }
            15 => format!("XGROUP SETID {key} {group} {after} {read}"),
            16 => format!(
                "XGROUP {} {key} {group} {consumer}",
                self.choices.one_of("CREATECONSUMER|DELCONSUMER|DESTROY|x")
            ),
            17 => self.choices.one_of(&format!(
                "XGROUP DESTROY {key} {group}|XLEN {key}|TYPE {key}|DEL b|COPY a b REPLACE"
            )),
            18..22 => {
                format!(
                    "XREADGROUP {reader} {} STREAMS {key} {position}",
                    self.choices.one_of("||||NOACK")
                )
            }
            22 => format!("XREADGROUP {reader} STREAMS {key} b {position} >"),
            23 => format!("XACK {key} {group} {id} {other} {id}"),
            24..26 => format!("XCLAIM {key} {group} {consumer} {idle} {id} {other} {claim}"),
            26 => format!(
                "XAUTOCLAIM {key} {group} {consumer} {idle} {start} {count} {}",
                self.choices.one_of("|JUSTID")
            ),
            27 => format!("XPENDING {key} {group}"),
            28 => format!(
                "XPENDING {key} {group} {} {start} {end} 3 {}",
                self.choices.one_of("|IDLE 3600000"),
                self.choices.one_of("|c")
            ),
            29 => format!("XINFO STREAM {key} {}", self.choices.one_of("||x|FULL|FULL COUNT 2")),
            30 => format!("XINFO CONSUMERS {key} {group}"),
            31 => format!(
                "MULTI\r\nXREAD BLOCK 0 STREAMS {key} $\r\nXREADGROUP {reader} BLOCK 0 STREAMS {key} >\r\nEXEC"
            ),
            32 => format!(
                "MULTI\r\nXADD {key} {now}-* f v\r\nXTRIM {key} {trim}\r\nXRANGE {key} - +\r\nEXEC"
            ),
            _ => format!("XINFO GROUPS {key}"),
        }
    }
}

/// Blanks the integers that depend on the clock, and Redis' figures about its radix tree.
fn comparable(request: &str, replies: String) -> Vec<String> {
    let mut lines: Vec<_> = as_in_redis(replies).lines().map(str::to_owned).collect();
    for index in 1..lines.len() {
        let is_integer = |index: usize| lines.get(index).is_some_and(|line| line.starts_with(':'));
        let is_named =
            ["idle", "inactive", "seen-time", "active-time", "radix-tree-keys", "radix-tree-nodes"]
                .contains(&&*lines[index - 1])
                && lines[index] != ":-1";
        // The time of a pending entry precedes its number of deliveries.
        let lists_pending = request.starts_with("XPENDING") || request.contains("FULL");
        if is_integer(index) && (is_named || (lists_pending && is_integer(index + 1))) {
            lines[index] = ":_".to_owned();
        }
    }
    lines
}

/// Sends the same random requests to `kvs` and to Redis.
async fn compare_with_redis(kvs: Kvs, rounds: usize) {
    let Some(mut servers) = Servers::start(kvs).await else { return };
    let requests = Requests { choices: Choices::new() };
    let seed = requests.choices.seed;
    for round in 0..rounds {
        let reset = format!(
            "HELLO {}\r\nSET text 1\r\nDEL a b\r\nXGROUP CREATE a g 0 MKSTREAM\r\n",
            2 + round % 2
        );
        servers.send(&reset).await;
        for step in 0..150 {
            let request = requests.next(1 + step / 8);
            for request in [request.as_str(), "XINFO STREAM a FULL COUNT 0"]
                .into_iter()
                .take(1 + usize::from(step % 3 == 0))
            {
                let (found, expected) = servers.send(&format!("{request}\r\n")).await;
                let context = format!("seed {seed}, round {round}, step {step}: {request}");
                assert_eq!(comparable(request, found), comparable(request, expected), "{context}");
            }
        }
    }
}

#[tokio::test]
async fn streams_match_redis() {
    compare_with_redis(Kvs::memory(), 12).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_on_a_cluster_node_match_redis() {
    let directory = tempfile::tempdir().unwrap();
    let node = node_in(directory.path()).await;
    compare_with_redis(node.clone(), 2).await;
    node.shutdown().await;
}

/// Returns the reply of a read that found the entry `ms-0` with the field `f` and the value `v`.
fn found(key: &str, ms: u8) -> String {
    let entry = format!("*2\r\n$3\r\n{ms}-0\r\n*2\r\n$1\r\nf\r\n$1\r\nv\r\n");
    format!("*1\r\n*2\r\n${}\r\n{key}\r\n*1\r\n{entry}", key.len())
}

#[tokio::test]
async fn an_entry_reaches_every_reader_and_one_connected_consumer_of_each_group() {
    let (server, listening) = listening(server(None)).await;
    let mut writer = Raw::connect(&listening).await;
    writer.replies_to("XADD s 1 f v\r\nXGROUP CREATE s g $\r\nXGROUP CREATE s h $\r\n").await;
    let requests = [
        "XREADGROUP GROUP g gone BLOCK 0 STREAMS s >",
        "XREADGROUP GROUP g second BLOCK 0 STREAMS s >",
        "XREADGROUP GROUP g third BLOCK 0 STREAMS s >",
        "XREADGROUP GROUP h other BLOCK 0 NOACK STREAMS s >",
        "XREAD BLOCK 0 STREAMS missing s $ $",
        "XREAD BLOCK 0 STREAMS s 1",
    ];
    let mut blocked = block_all(&server, &listening, &requests).await;
    drop(blocked.remove(0));
    until_blocked(&server, 5).await;
    writer.replies_to("XADD s 2 f v\r\n").await;
    for index in [0, 2, 3, 4] {
        blocked[index].expect(found("s", 2)).await;
    }
    writer.replies_to("XADD s 3 f v\r\n").await;
    blocked[1].expect(found("s", 3)).await;
    let pending = writer.replies_to("XPENDING s g\r\nXPENDING s h\r\n").await;
    assert!(pending.starts_with("*4\r\n:2\r\n") && pending.contains("*4\r\n:0\r\n"), "{pending}");
    writer.assert_reply("XREADGROUP GROUP g c BLOCK 1 STREAMS s >\r\n", "*-1\r\n").await;
}

#[tokio::test]
async fn consumers_are_unblocked_when_their_group_goes_away_and_readers_keep_waiting() {
    let (server, listening) = listening(server(None)).await;
    let mut writer = Raw::connect(&listening).await;
    let no_group =
        "-NOGROUP No such key 's' or consumer group 'g' in XREADGROUP with GROUP option\r\n";
    for (change, expected) in
        [("XGROUP DESTROY s g", no_group), ("DEL s", no_group), ("SET s 1", "-WRONGTYPE ")]
    {
        writer.replies_to("DEL s\r\nXGROUP CREATE s g $ MKSTREAM\r\n").await;
        let consumer = "XREADGROUP GROUP g c BLOCK 0 STREAMS s >";
        let mut blocked =
            block_all(&server, &listening, &[consumer, consumer, "XREAD BLOCK 0 STREAMS s $"])
                .await;
        writer.replies_to(&format!("{change}\r\n")).await;
        blocked[0].expect(expected).await;
        blocked[1].expect(expected).await;
        writer.replies_to("DEL s\r\nXADD s 1 f v\r\n").await;
        blocked[2].expect(found("s", 1)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_add_on_another_node_wakes_a_blocked_consumer() {
    let directory = tempfile::tempdir().unwrap();
    let nodes = start_two_nodes(directory.path(), Quorum { n: 1, w: 1, r: 1 }).await;
    let (server, here) = listening(entity_server(nodes[0].clone())).await;
    let there = start(entity_server(nodes[1].clone())).await;
    let (mut blocked, mut writer) = (Raw::connect(&here).await, Raw::connect(&there).await);
    wait_for_owners(&mut blocked).await;
    for key in (0..GROUPS).map(|n| format!("{{{n}}}")) {
        writer.assert_reply(format!("XGROUP CREATE {key} g $ MKSTREAM\r\n"), "+OK\r\n").await;
        blocked.send(format!("XREADGROUP GROUP g c BLOCK 0 STREAMS {key} >\r\n")).await;
        until_blocked(&server, 1).await;
        let consumers = writer.replies_to(&format!("XINFO CONSUMERS {key} g\r\n")).await;
        assert!(consumers.ends_with("inactive\r\n:-1\r\n"), "{consumers}");
        writer.assert_reply(format!("XADD {key} 1 f v\r\n"), "$3\r\n1-0\r\n").await;
        blocked.expect(found(&key, 1)).await;
        writer
            .assert_reply(format!("XREADGROUP GROUP g c STREAMS {key} 0\r\n"), found(&key, 1))
            .await;
        writer.assert_reply(format!("XACK {key} g 1\r\n"), ":1\r\n").await;
        assert!(
            blocked.replies_to(&format!("XINFO STREAM {key}\r\n")).await.starts_with("*20\r\n")
        );
    }
    for node in nodes {
        node.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "waits for a failover"]
async fn blocked_readers_outlast_a_failover() {
    let directory = tempfile::tempdir().unwrap();
    let nodes: [Kvs; 3] = start_nodes(directory.path(), Quorum { n: 3, w: 2, r: 2 }).await;
    let (server, here) = listening(entity_server(nodes[0].clone())).await;
    let there = start(entity_server(nodes[1].clone())).await;
    let mut writer = Raw::connect(&there).await;
    wait_for_owners(&mut writer).await;
    let (keys, mut requests) =
        (Vec::from_iter((0..GROUPS).map(|n| format!("{{{n}}}s"))), Vec::new());
    for key in &keys {
        writer.assert_reply(format!("XGROUP CREATE {key} g $ MKSTREAM\r\n"), "+OK\r\n").await;
        requests.push(format!("XREAD BLOCK 0 STREAMS {key} $"));
        requests.push(format!("XREADGROUP GROUP g c BLOCK 0 STREAMS {key} >"));
    }
    let mut blocked = block_all(&server, &here, &requests).await;

    nodes[2].shutdown().await;
    wait_for_owners(&mut writer).await;
    for (key, readers) in keys.iter().zip(blocked.chunks_mut(2)) {
        writer.assert_reply(format!("XADD {key} 1 f v\r\n"), "$3\r\n1-0\r\n").await;
        for reader in readers {
            reader.expect(found(key, 1)).await;
        }
        writer.assert_reply(format!("XACK {key} g 1\r\n"), ":1\r\n").await;
    }
    for node in &nodes[..2] {
        node.shutdown().await;
    }
}

#[tokio::test]
#[ignore = "writes 400,000 rows"]
async fn large_removals_continue_in_steps() {
    let kvs = Kvs::memory();
    let stream = kvs.stream::<Vec<u8>>("s");
    let fields = vec![(Bytes::default(), Bytes::default())];
    let entry =
        |ms| StreamItem::Entry(StreamEntry { id: StreamId::new(ms, 0), fields: fields.clone() });
    for start in (1..130_000).step_by(10_000) {
        stream.restore((start..start + 10_000).map(entry).collect()).await.unwrap();
    }
    stream.group("g").create(Some(StreamId::MIN)).await.unwrap();
    while !stream.group("g").read("c", u64::MAX).await.unwrap().is_empty() {}
    let (_listening, mut raw) = start_connected(entity_server(kvs)).await;
    raw.assert_reply("XPENDING s g IDLE 999999999 - + 1\r\n", "*0\r\n").await;
    assert!(raw.replies_to("XRANGE s - +\r\n").await.starts_with("*130000\r\n"));
    raw.assert_reply("XGROUP DELCONSUMER s g c\r\n", ":130000\r\n").await;
    raw.assert_reply(
        "MULTI\r\nXTRIM s MINID 120001\r\nEXEC\r\n",
        "+OK\r\n+QUEUED\r\n*1\r\n:120000\r\n",
    )
    .await;
    raw.assert_reply("XLEN s\r\n", ":10000\r\n").await;
}

#[tokio::test]
async fn xsetid_never_goes_below_a_concurrently_deleted_entry() {
    let kvs = Kvs::memory();
    let (listening, mut setter) = start_connected(entity_server(kvs.clone())).await;
    let mut observer = Raw::connect(&listening).await;
    setter.prepare("XADD s 1 f v; XADD s 9 f v").await;

    // The deletion holds the key's lock, and commits once XSETID waits for it.
    let deletion = kvs.transaction(["s"]).await.unwrap();
    assert_eq!(
        deletion
            .stream::<Vec<u8>>("s")
            .delete([kvs::collections::stream::StreamId::new(9, 0)])
            .await
            .unwrap(),
        1
    );
    let commit = async {
        eventually(async || observer.run("CLIENT LIST").await.contains("cmd=xsetid")).await;
        deletion.commit().await.unwrap();
    };
    let (reply, ()) = tokio::join!(setter.run("XSETID s 5"), commit);
    assert!(reply.contains("smaller than current max_deleted_entry_id"), "{reply}");
}
