//! The `--db` flag.

use crate::serve::Node;
use crate::store::Store;

#[test]
fn commands_use_the_selected_database() {
    let store = Store::new();
    store.play(
        r#"
> feed add f one --db 1
1
> ls
> --db 1 export f --output f.jsonl
1
> import copy f.jsonl --db 2
1
> ls --db 2
feed	copy
"#,
    );
    store.run(["put", "k", "v", "--db", "1"]).failed(2, "records exist only in database 0");
    store.run(["dump", "save", "all.zip", "--db", "1"]).failed(2, "applies to all databases");
    store.run(["dump", "save", "all.zip"]).done();

    let node_store = Store::new();
    let node = Node::start(&node_store, &[]);
    let run = |args: &[&str]| store.run([args, &["--connect", &node.resp]].concat()).done();
    run(&["dump", "load", "all.zip"]);
    assert_eq!(run(&["feed", "all", "copy", "--db", "2"]).text(), "1\tone\n");
    assert_eq!(run(&["ls"]).text(), "");
}
