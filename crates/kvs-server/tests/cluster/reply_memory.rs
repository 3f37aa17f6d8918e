//! Short requests that ask for huge replies.

use redis::{Cmd, Connection, RedisResult, Value, cmd};

use crate::client::connect;
use crate::node::Node;
use crate::retry;

const BUDGET_MIB: u64 = 192;

/// Returns a request with these `words`, and then `count` times the `repeated` ones.
fn repeat(words: &str, count: usize, repeated: &[&[u8]]) -> Cmd {
    let mut request = Cmd::new();
    request.arg(Vec::from_iter(words.split(' '))).arg(repeated.repeat(count));
    request
}

fn send(connection: &mut Connection, request: &Cmd) -> RedisResult<Value> {
    request.query::<Value>(connection)?.extract_error()
}

#[test]
fn no_reply_takes_a_node_far_past_its_budget() {
    let node = Node::started(&["--memory", &format!("{BUDGET_MIB}MiB")]);
    let connection = &mut connect(node.addresses().resp, 0).unwrap();
    let large = vec![b'v'; 4 << 20];
    retry("no writes", || send(connection, cmd("SET").arg("s").arg(&large)));
    retry("no writes", || send(connection, cmd("HSET").arg("h").arg("f").arg(&large)));
    let assert_peak = |what: &str| {
        let peak = node.status_mib("VmHWM:");
        assert!(peak < 2 * BUDGET_MIB, "{what}: {peak} MiB");
    };

    let script = "return redis.call('HRANDFIELD', 'h', -150, 'WITHVALUES')";
    for (what, request) in [
        ("a negative count", repeat("HRANDFIELD h -150 WITHVALUES", 0, &[])),
        ("a script", cmd("EVAL").arg(script).arg(1).arg("h").clone()),
        ("repeated keys", repeat("MGET", 150, &[b"s"])),
        ("repeated names", repeat("COMMAND DOCS", 200_000, &[b"board.page"])),
    ] {
        let error = send(connection, &request).unwrap_err();
        assert!(error.to_string().contains("the reply would exceed"), "{what}: {error}");
        assert_peak(what);
    }

    send(connection, &cmd("MULTI")).unwrap();
    for _ in 0..100 {
        send(connection, &repeat("COMMAND DOCS", 1_500, &[b"board.page"])).unwrap();
    }
    let error = send(connection, &cmd("EXEC")).unwrap_err();
    assert!(error.to_string().contains("the transaction's replies exceed"), "{error}");
    assert_peak("a transaction");

    send(connection, cmd("RING.PROTOCOL").arg(kvs::internal::PROTOCOL)).unwrap();
    // A batch that may write, with 127 reads of the string.
    let batch = [&[1, 14, 0, 127][..], &[1, b's', 3, 1, 4, 0].repeat(127)].concat();
    send(connection, cmd("ENTITY.EXEC").arg("s").arg(batch)).unwrap();
    send(connection, &repeat("ENTITY.READ", 150, &[b"s", &[1, 4, 0]])).unwrap();
    assert_peak("typed commands");

    // Replies that fit are unaffected.
    for (request, items) in [("HRANDFIELD h -7 WITHVALUES", 14), ("HRANDFIELD h -9000", 9_000)] {
        let reply = send(connection, &repeat(request, 0, &[])).unwrap();
        assert_eq!(reply.as_sequence().unwrap().len(), items);
        assert_peak(request);
    }
}
