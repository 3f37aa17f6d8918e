//! The memory budget and the memory backend. `kvs-bench server --only memory` measures the resident memory.

use redis::cmd;

use crate::client::Client;
use crate::cluster::Cluster;
use crate::load::Written;
use crate::node::Node;
use crate::retry;

#[test]
fn a_full_memory_backend_refuses_writes_until_data_is_deleted() {
    let node = Node::started(&["--backend", "memory", "--memory", "192MiB"]);
    assert!(node.log().contains("the memory budget is 192 MiB"));
    let client = &mut node.client();
    #[cfg(target_os = "linux")]
    for gauge in ["\nkvs_memory_limit_bytes ", "\nkvs_memory_available_bytes "] {
        assert!(node.get("/metrics").contains(gauge), "{gauge}");
    }
    let setting: Vec<String> = client.send(cmd("CONFIG").arg("GET").arg("maxmemory")).unwrap();
    assert_eq!(setting, ["maxmemory", "201326592"]);
    let set = |client: &mut Client, key: usize, bytes: usize| {
        client.send::<()>(cmd("SET").arg(key).arg(vec![b'v'; bytes]))
    };

    // This request is larger than the pool for requests.
    retry("no large writes", || set(client, 0, 12 << 20));
    let is_refused = |key: &usize| {
        let written = set(client, *key, 1 << 20);
        written.is_err_and(|error| error.text.contains("the memory backend is full"))
    };
    let refused = (1..100).find(is_refused).expect("the memory backend never fills up");
    assert!(refused > 10, "{refused}");
    set(client, refused, 1 << 20).unwrap_err();
    assert!(!node.log().contains("can write its logs again"), "{}", node.log());
    let value: Vec<u8> = retry("no reads", || client.send(cmd("GET").arg(0)));
    assert_eq!(value.len(), 12 << 20);
    retry("no deletes", || client.send::<u64>(cmd("DEL").arg(0)));
    retry("writes don't resume", || set(client, refused, 1));
    assert!(!node.data.join("KVS").exists());
}

#[test]
fn a_restarted_memory_node_replaces_its_member_and_gets_the_data_back() {
    let mut cluster = Cluster::start(3, &["--backend", "memory"]);
    let written = Written::fill(&mut cluster[0].client(), "key", 20, 100);
    cluster[2].kill();
    cluster[2].start();
    cluster[2].wait_for_log("replaces a member that lost its disk");
    cluster[2].wait_for_log("this node is repaired");
    cluster.wait_for_all();
    cluster[1].kill();
    written.assert_readable_on(&[cluster[2].addresses().resp]);
}
