//! More connections than a node's open file limit.

use std::net::TcpStream;

use crate::node::Node;

const CLIENTS: usize = 300;
/// Enough to flush a few SSTables.
const RECORDS: usize = 150;

/// Runs with a soft limit, which the node can raise, and with a hard one.
#[test]
fn connections_leave_file_descriptors_for_the_store() {
    for (limit, can_be_raised) in [("-S -n 256", true), ("-n 256", false)] {
        let mut node = Node::temporary(&[]);
        node.open_files = Some(limit);
        node.start();
        let addr = node.addresses().resp;
        let mut client = node.client();
        client.put("first", "value").unwrap();
        // The node may reject the last ones.
        let idle: Vec<_> = (0..CLIENTS).map(|_| TcpStream::connect(addr).unwrap()).collect();
        if can_be_raised {
            assert_eq!(node.client().get("first").unwrap().as_deref(), Some("value"));
        }
        let value = "v".repeat(1 << 20);
        for n in 0..RECORDS {
            client.put(&format!("record {n}"), &value).unwrap();
        }
        drop(idle);
        assert_eq!(client.get("first").unwrap().as_deref(), Some("value"));
    }
}
