//! Batched register commands, through any node.

use kvs_core::DbaError;

use super::*;

#[tokio::test(start_paused = true)]
async fn registers_of_one_node_share_a_request() {
    let cluster = Cluster::new(5).await;
    let names: Vec<_> = (0..500).map(|n| format!("goals/{n}")).collect();
    for n in 0..5 {
        let registers = cluster.entities(n).registers::<usize>();
        let values = names.iter().zip(0..).map(|(name, number)| (name.as_str(), number + n));
        registers.set(values).unwrap().try_collect::<Vec<()>>().await.unwrap();

        let other = cluster.entities((n + 1) % 5).registers::<usize>();
        let calls = cluster.calls();
        let found: Vec<_> = other.get(names.clone()).try_collect().await.unwrap();
        assert!(found.into_iter().eq((n..500 + n).map(Some)));
        let calls = cluster.calls() - calls;
        // One call to each other node, plus the quorum checks of the owners of 16 buckets.
        assert!(calls < 200, "{calls} calls");
    }
    let last = cluster.entities(0).registers::<usize>();
    let gone: Vec<_> = last.delete(names.clone()).try_collect().await.unwrap();
    assert!(gone.into_iter().all(|was_there| was_there));
    let exist: Vec<_> = last.exist(names).try_collect().await.unwrap();
    assert!(!exist.into_iter().any(|exists| exists));
}

/// One register's failure doesn't affect the others in its batch.
#[tokio::test(start_paused = true)]
async fn each_register_has_its_own_reply() {
    let cluster = Cluster::new(3).await;
    let names: Vec<_> = (0..60).map(|n| format!("teams/{n}")).collect();
    let feed = cluster.entities(0).feed::<String>(names[30].as_str());
    feed.add(&"no register".to_owned()).await.unwrap();
    for n in 0..3 {
        // Together they exceed the size limit of a batch's reply.
        let large = "x".repeat(200 << 10);
        let registers = cluster.entities(n).registers::<String>();
        let set = registers.set(names.iter().map(|name| (name.as_str(), large.clone()))).unwrap();
        let get = registers.get(names.clone());
        let (set, get) = (set.collect::<Vec<_>>().await, get.collect::<Vec<_>>().await);
        for place in 0..names.len() {
            match place {
                30 => {
                    assert!(
                        matches!(set[place], Err(DbaError::WrongType { .. })),
                        "{:?}",
                        set[place]
                    );
                    assert!(matches!(get[place], Err(DbaError::WrongType { .. })));
                }
                _ => {
                    set[place].as_ref().unwrap();
                    assert_eq!(get[place].as_ref().unwrap().as_ref(), Some(&large));
                }
            }
        }
    }
}
