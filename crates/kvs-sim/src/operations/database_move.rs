//! Moves the keys of database 0 to database 1, while the Redis clients use them.

use async_trait::async_trait;
use futures_util::TryStreamExt;
use kvs::Kvs;
use kvs::internal::remaining_names;
use kvs_core::Database;

use super::{POLL_MS_MAX, Steps, expect};
use crate::probes::Probed;
use crate::redis::{Port, Reply, ask};
use crate::retry::eventually;
use crate::workloads::Context;

pub(crate) const TARGET: u8 = 1;
/// The number of keys that no client uses. They make the move last.
const KEYS: usize = 200;

#[derive(Debug)]
pub(super) struct Move;

fn keys() -> impl Iterator<Item = String> {
    (0..KEYS).map(|n| format!("ballast/{n}"))
}

/// Reopens database 0, which the drills use.
pub(crate) async fn reopen_database_0(context: Context) -> Probed {
    if context.redis.is_none() {
        return Ok(());
    }
    let context = &context;
    eventually(|| async move {
        let replies = ask(context, 0, [format!("RING.DATABASE {TARGET}")]).await?;
        expect("errors", replies.iter().find(|it| matches!(it, Reply::Error(_))), None)
    })
    .await
}

/// Opens the Redis port of a promoted standby or a restored ring, finishes the move there, and reopens database 0.
pub(crate) async fn finish_move(mut context: Context) -> Probed {
    context.redis = Some(Port::new(&context.kvs, &context.env));
    eventually(|| Move.run(&context)).await?;
    reopen_database_0(context).await
}

#[async_trait(?Send)]
impl Steps for Move {
    async fn prepare(&self, context: &Context) -> Probed {
        ask(context, 0, keys().map(|key| format!("SET {key} 1"))).await.map(drop)
    }

    async fn run(&self, context: &Context) -> Probed {
        let mut request = "RING.DATABASE".to_owned();
        loop {
            let replies = ask(context, 0, [request]).await?;
            request = match replies.first().map(Reply::elements) {
                Some([Reply::Integer(0), _]) => format!("RING.DATABASE {TARGET} MOVE"),
                Some([_, Reply::Integer(0)]) => return Ok(()),
                _ => "RING.DATABASE".to_owned(),
            };
            context.pause(POLL_MS_MAX).await;
        }
    }

    async fn missing_key(&self, context: &Context) -> Option<String> {
        let key = keys().nth(context.draw.index(KEYS))?;
        let register = |database| context.kvs.database(database).register::<kvs::Raw>(key.clone());
        let mut found = register(Database::ZERO).get().await;
        if found.as_ref().is_err_and(|error| error.to_string().contains("has moved")) {
            found = register(Database::new(TARGET)?).get().await;
        }
        matches!(found, Ok(None)).then_some(key)
    }

    async fn check(&self, context: &Context) -> Probed {
        let exists = format!("EXISTS {}", Vec::from_iter(keys()).join(" "));
        expect("moved keys", ask(context, 0, [exists]).await?, vec![Reply::Integer(KEYS as i64)])?;
        let names = remaining_names(&context.entities.database(Database::ZERO), b"");
        let left = names.map_ok(|it| it.name.escape_ascii().to_string()).try_collect().await?;
        expect("keys in database 0", left, Vec::<String>::new())
    }

    async fn check_backup(&self, loaded: &Kvs) -> Probed {
        let target = loaded.database(Database::try_from(TARGET)?);
        for key in keys() {
            if loaded.type_of(&key).await?.is_none() && target.type_of(&key).await?.is_none() {
                return Err(format!("{key} is in neither database").into());
            }
        }
        Ok(())
    }
}
