//! One owner per entity: routing, mailboxes and hand-over.
//!
//! An *entity* is a piece of state that only one process should change at a time, such as an account, a live match or a
//! feed. If any process could change it, each change would need a lock or a transaction, and retries after conflicts.
//! *Sharding* gives each entity one **owner** among the nodes instead. All messages for the entity go to its owner,
//! which handles them one at a time. Different entities run in parallel, across all nodes.
//!
//! ```
//! use async_trait::async_trait;
//! use kvs_sharding::{Call, Handled, Handler, LocalSharding, stateless};
//! use serde::{Deserialize, Serialize};
//!
//! /// The messages that a match accepts.
//! #[derive(Serialize, Deserialize)]
//! enum Message { Goal { home: bool }, Score }
//!
//! struct Matches;
//!
//! #[async_trait]
//! impl Handler for Matches {
//!     type Message = Message;
//!     type Reply = (u32, u32);
//!     type State = (u32, u32);
//!
//!     async fn activate(&self, _id: &[u8]) -> (u32, u32) {
//!         (0, 0)
//!     }
//!
//!     // One message at a time for each match, so there is nothing to lock.
//!     async fn handle(&self, score: &mut (u32, u32), message: Message, _: &Call) -> Handled<(u32, u32)> {
//!         match message {
//!             Message::Goal { home: true } => score.0 += 1,
//!             Message::Goal { home: false } => score.1 += 1,
//!             Message::Score => {}
//!         }
//!         Handled::Now(*score)
//!     }
//! }
//!
//! # tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap().block_on(async {
//! let sharding = LocalSharding::default();
//! let matches = sharding.start("matches", Matches)?;
//! matches.send(b"Leeds - Everton", Message::Goal { home: true }).await?;
//! matches.send(b"Arsenal - Chelsea", Message::Goal { home: false }).await?;
//! assert_eq!(matches.send(b"Leeds - Everton", Message::Score).await?, (1, 0));
//!
//! // A stateless handler is just a function.
//! let echo = sharding.start("echo", stateless(|_: Call, text: String| async move { text }))?;
//! assert_eq!(echo.send(b"any", "hello".to_owned()).await?, "hello");
//! # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
//! ```
//!
//! A [`Region`] is the set of all entities of one kind. [`send`](Region::send) takes an entity id and a message, and
//! works on any node. The [`Handler`] defines what the entities do. With [`LocalSharding`], one process owns all
//! entities.
#![cfg_attr(
    feature = "cluster",
    doc = "[`Sharding`] spreads the entities over the nodes of a cluster, with the same API."
)]
#![cfg_attr(
    not(feature = "cluster"),
    doc = "`Sharding` (feature `cluster`) spreads the entities over nodes, with the same API."
)]
//!
//! The model follows Akka and Pekko *Cluster Sharding* (regions, shards, passivation, hand-over) and Orleans, whose
//! *virtual actors* are activated by their first message (Bernstein et al., *Orleans: Distributed Virtual Actors for
//! Programmability and Scalability*, 2014).
//!
//! # The life of a message
//! 1. **Admitted.** A node has at most [`Config::callers_max`] messages in flight per entity. Further callers wait in
//!    order, and fail as *busy* at their deadline. This is the back-pressure.
//! 2. **Routed.** An entity's shard is the bucket that holds its data. If another node owns the bucket, the encoded
//!    message is forwarded in one call. [`Config::calls_max`] and [`Config::calls_bytes_max`] limit the calls to each
//!    node.
//! 3. **Queued.** At the owner, the message waits in the entity's mailbox. [`Config::mailbox_max`] limits each mailbox,
//!    and [`Config::held_bytes_max`] all forwarded messages together. The sender retries a refused message until its
//!    deadline.
//! 4. **Handled.** The handler starts in the caller's task and moves to its own task when it first waits, so cancelling
//!    the caller doesn't interrupt it. With [`Handled::Later`], the next message starts while the reply still waits,
//!    for example for replication.
//! 5. **Replied.** The caller gets the reply, or a [`SendError`] that says whether the message may have been handled.
//!
//! An entity's in-memory state is created by its first message and dropped after an idle period (*passivation*,
//! [`Handler::keep`]). Only active entities take memory.
//!
//! # When owners change
//! When a node loses a bucket, running handlers finish, and queued messages are refused as *not applied* with a
//! redirect to the new owner. `send` follows redirects, with exponential backoff and a retry limit, so the caller only
//! sees a delay. A message to a bucket without a quorum fails within about two seconds.
//!
//! If a response is lost, the message may have been handled. It is retried only if it has a [command
//! id](kvs_core::CommandId), which the handler uses to apply it once, as [`entity::run`](kvs_core::entity::run) does.
//! Otherwise the caller gets an *unknown* outcome.
//!
//! # Limits of the guarantee
//! **Routing is not a lock.** Nodes learn of a new owner at different times, and a partitioned node may still consider
//! itself the owner. Two nodes can therefore briefly handle messages for the same entity. Safety comes from fencing:
//! the bucket's log rejects the writes of a deposed owner. State that is only in memory has no such protection, and is
//! lost when the entity moves.
//!
//! A handler that blocks its thread can't be cancelled at the deadline.
//!
//! # Failures
//! | event | the caller gets | the entity |
//! |---|---|---|
//! | the handler panics | [`Cause::Panicked`] | continues with fresh state |
//! | the handler misses the deadline | [`Cause::Deadline`], unknown | continues with fresh state |
//! | too many messages | [`Cause::Busy`], not applied | is unaffected |
//! | the reply is too large | [`Cause::ReplyTooLarge`] | has handled the message |
//! | the owner can't decode the message | [`Cause::UnknownMessage`], not applied | is unaffected |
//! | the owner hasn't started the region | [`Cause::UnknownRegion`], not applied | – |

#[cfg(feature = "cluster")]
mod cluster;
mod config;
mod dispatcher;
mod error;
mod handler;
mod limiter;
mod local;
mod mailbox;
mod region;

#[cfg(feature = "cluster")]
pub use cluster::{PATIENCE, Sharding, TRIES_MAX};
pub use config::{Config, DEADLINE_MAX, REGION_NAME_BYTES_MAX, TEXT_BYTES_MAX};
pub use error::{Cause, SendError, StartError};
pub use handler::{Call, Failure, Handled, Handler, KEEP, Stateless, stateless};
pub use local::LocalSharding;
pub use region::Region;
