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
    store.kvs("put k v --db 1").failed(2, "records exist only in database 0");
    store.kvs("dump save all.zip --db 1").failed(2, "applies to all databases");
    store.kvs("dump save all.zip").done();

    let node = Node::named(&store, "node", &[]);
    node.client(&store).kvs("dump load all.zip").done();
    node.client(&store).play("> feed all copy --db 2\n1\tone\n> ls\n");
}
