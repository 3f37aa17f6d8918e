//! Users on a cluster: every node has them, and they outlive a flush, a restart without a quorum and a lost cluster.

use std::net::SocketAddr;

use redis::{Connection, RedisResult, cmd};

use crate::cluster::Cluster;
use crate::node::Node;
use crate::support::{assert_fails, stdout_of, write};
use crate::{retry, until_some, until_true};

fn connect(address: SocketAddr, login: &str) -> RedisResult<Connection> {
    redis::Client::open(format!("redis://{login}{address}"))?.get_connection()
}

fn send(connection: &mut Connection, request: &str) -> RedisResult<String> {
    redis::Cmd::new().arg(request.split(' ').collect::<Vec<_>>()).query(connection)
}

fn key_count(connection: &mut Connection) -> u64 {
    retry("no key count", || cmd("DBSIZE").query::<u64>(connection))
}

fn requires_login(node: &Node) -> bool {
    node.redis("PING").starts_with("-NOAUTH") && node.get("/v1/ring").starts_with("HTTP/1.1 401")
}

#[test]
fn users_hold_on_every_node_and_are_backed_up() {
    let mut cluster = Cluster::start(3, &[]);
    let (nodes, directory) = (cluster.resp_addrs(), cluster.directory().to_owned());
    let ops_file = write(&directory, "ops", "ops-secret\n");
    let run = |words: &str, more: &[&str]| {
        let words: Vec<_> = words.split(' ').chain(more.iter().copied()).collect();
        cluster.output(&words)
    };
    let as_ops = |words: &str, more: &[&str]| {
        run(words, &[more, &["--user", "ops", "--password-file", &ops_file]].concat())
    };
    assert!(!run("user disable default", &[]).status.success());
    let added = run("user add ops --admin --new-password-file", &[&ops_file]);
    assert!(String::from_utf8_lossy(&added.stderr).contains("must now log in"), "{added:?}");
    assert_fails(&as_ops("user remove ops", &[]), "the last admin");

    let old = stdout_of(as_ops("user add shop --write --home 15 --prefix shop:", &[]));
    let new = stdout_of(as_ops("user rotate shop", &[]));
    let shop_file = write(&directory, "shop", &new);
    let [old, new] = [old, new].map(|password| format!("shop:{}@", password.trim()));
    for (node, address) in cluster.nodes().iter().zip(&nodes) {
        retry(&format!("{} lacks the new password", node.name), || connect(*address, &new));
        assert!(connect(*address, &old).is_ok() && requires_login(node));
    }
    let listed: Vec<String> =
        cmd("ACL").arg("LIST").query(&mut connect(nodes[0], "ops:ops-secret@").unwrap()).unwrap();
    assert!(listed.iter().any(|line| line.starts_with("user ops on #pbkdf2:")), "{listed:?}");
    let repeated = as_ops("user rotate ops --new-password-file", &[&ops_file]);
    assert!(String::from_utf8_lossy(&repeated.stderr).contains("already has this password"));
    let [mut stale, mut shop] = [&old, &new].map(|login| connect(nodes[2], login).unwrap());
    stdout_of(as_ops("user rotate shop --finish", &[]));
    until_some("the old password still works", || connect(nodes[2], &old).err());
    assert!(send(&mut stale, "PING").is_err());
    assert_eq!(send(&mut shop, "ACL WHOAMI").unwrap(), "shop");
    for request in ["SET other 1", "FLUSHALL", "ACL LIST", "ACL SETUSER shop allkeys"] {
        assert_eq!(send(&mut shop, request).unwrap_err().code(), Some("NOPERM"), "{request}");
    }

    // Database 15 shares its bucket with the users.
    stdout_of(run("feed add shop:log sold --user shop --password-file", &[&shop_file]));
    assert_eq!(key_count(&mut shop), 1);
    let mut ops = connect(nodes[1], "ops:ops-secret@").unwrap();
    // Setting the same password again closes no connection.
    stdout_of(as_ops("user set ops --new-password-file", &[&ops_file]));
    retry("no flush", || send(&mut ops, "FLUSHALL"));
    assert_eq!(key_count(&mut shop), 0);
    let archive = cluster.file("backup.zip");
    stdout_of(as_ops("dump save", &[&archive]));

    stdout_of(as_ops("user disable shop", &[]));
    until_some("the connection stays open", || send(&mut shop, "PING").err());
    let shown = stdout_of(as_ops("user show shop --json", &[]));
    assert!(shown.contains(r#""enabled":false"#) && !shown.contains('#'), "{shown}");
    assert!(cluster.nodes().iter().all(|node| !node.log().contains("ops-secret")));

    until_some("n0 still accepts the disabled user", || connect(nodes[0], &new).err());
    until_true("the users have no checksum", || cluster[0].data.join("users.sum").exists());
    cluster.nodes_mut().iter_mut().for_each(Node::kill);
    cluster[0].start();
    assert!(requires_login(&cluster[0]));
    assert!(connect(nodes[0], "ops:ops-secret@").is_ok());

    // This bit of the node's copy says that clients must log in.
    cluster[0].kill();
    let mut copy = std::fs::read(cluster[0].data.join("users")).unwrap();
    copy[1] ^= 1;
    write(&cluster[0].data, "users", copy);
    cluster[0].start();
    cluster[0].wait_for_log("the checksum is wrong");
    assert!(!cluster[0].get("/v1/ring").starts_with("HTTP/1.1 200"));
    cluster[1].start();
    until_true("the node doesn't fetch the users", || requires_login(&cluster[0]));

    let fresh = Node::started_in(&directory, "fresh", &["--password-file", &ops_file]);
    let address = fresh.addresses().resp;
    fresh.run(&["dump", "load", &archive, "--password-file", &ops_file]);
    retry("the users are not restored", || connect(address, &new));
}
