//! A transaction as a message to the owner of its keys. The [`batch`](crate::batch) layer runs it.

use std::sync::Arc;

use kvs::entities::{Bytes, IdempotentRequest, Watched};
use kvs::limits::VALUE_BYTES_MAX;
use kvs::{Database, Raw};
use kvs_frontend::access::users::User;
use kvs_frontend::port::owners;
use serde::{Deserialize, Serialize};

use super::context::Call;
use crate::wire::{Detail, ErrorReply, Protocol, Request, Response};

/// Maximum total size of a transaction's replies.
const REPLIES_BYTES_MAX: usize = VALUE_BYTES_MAX;

/// The commands of one transaction.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Batch {
    /// Whether to encode the replies in RESP3.
    pub(crate) is_resp3: bool,
    /// The [stored names](Database::qualify) of the keys, here and in `unchanged`.
    pub(crate) keys: Vec<Bytes>,
    pub(crate) unchanged: Vec<(Bytes, Watched)>,
    pub(crate) steps: Vec<Step>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Step {
    /// The reply of a command that has already run on the client's node.
    Done(Response),
    /// A request to execute.
    Next(Vec<Bytes>),
    /// The transaction's idempotency key, as the last step.
    Once(IdempotentRequest),
    /// Sets the database of the following steps, which is 0 at first. It has no reply.
    Select(Database),
    /// The user whose rights apply to scripts and to undeclared keys, as the first step.
    User(#[serde(with = "shared")] Arc<User>),
}

/// Encodes a user for a node that may have another list of users.
mod shared {
    use std::sync::Arc;

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::User;

    pub(super) fn serialize<S: Serializer>(user: &Arc<User>, to: S) -> Result<S::Ok, S::Error> {
        user.with_listed_databases().serialize(to)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Arc<User>, D::Error> {
        User::deserialize(from).map(Arc::new)
    }
}

impl Step {
    /// Returns the step that starts a batch of `user`. A batch without one may read everything. That includes the stored users,
    /// which the read-only password must not read.
    pub(crate) fn user(user: &Arc<User>) -> Option<Self> {
        let is_needed = user.is_stored() || user.is_read_only_password();
        is_needed.then(|| Self::User(user.clone()))
    }

    /// Returns the step that starts a batch in `database`. Database 0 needs none.
    pub(crate) fn select(database: Database) -> Option<Self> {
        (!database.is_zero()).then_some(Self::Select(database))
    }

    /// Returns the step that executes `request`.
    pub(crate) fn next(request: Request) -> Self {
        Self::Next(request.into_iter().map(Bytes).collect())
    }
}

impl Batch {
    /// Returns the batch that runs only `request`. If it is repeated with the same `once`, it returns its first reply.
    pub(crate) fn single(call: &Call, request: Request, once: Option<IdempotentRequest>) -> Self {
        let preamble = Step::user(&call.user).into_iter().chain(Step::select(call.database));
        let keys = call.server.commands.keys(&request);
        let checkpoint = call.job.as_deref().and_then(|(name, _)| name.clone());
        let keys =
            keys.map(|key| call.database.qualify(key)).chain(checkpoint).map(Bytes).collect();
        Self {
            is_resp3: call.reply.protocol == Protocol::Resp3,
            keys,
            unchanged: Vec::new(),
            steps: preamble.chain([Step::next(request)]).chain(once.map(Step::Once)).collect(),
        }
    }
}

impl Call {
    /// Executes one command in its own transaction. A repeated call with the same `once` returns the first reply instead of
    /// executing the command again.
    pub(crate) async fn run_in_transaction(
        &self,
        request: Request,
        once: Option<IdempotentRequest>,
    ) -> Response {
        let batch = Batch::single(self, request, once);
        (self.server.run_batch)(batch, &self.server, &self.options()).await.only_element()
    }
}

/// Forwards each batch to the owner of one of its keys.
pub(crate) type Owners = owners::Owners<Batch, Raw>;

/// Fails if a transaction's replies so far, which have this many `bytes`, are too large.
pub(crate) fn check_replies(bytes: usize) -> Result<(), ErrorReply> {
    if bytes > REPLIES_BYTES_MAX {
        return Err(ErrorReply::new(format!(
            "ERR the transaction's replies exceed {REPLIES_BYTES_MAX} bytes; nothing was changed"
        ))
        .with_detail(Detail::RepliesTooLarge));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use kvs::Value;

    use super::*;

    #[test]
    fn the_encoding_of_a_batch_is_stable() {
        let select = Step::Select(Database::new(7).unwrap());
        let steps = vec![select, Step::next(vec![b"a".to_vec()])];
        let batch =
            Batch { is_resp3: true, keys: vec![Bytes(vec![9])], unchanged: Vec::new(), steps };
        let bytes = batch.to_bytes().unwrap();
        assert!(bytes.ends_with(&[1, 1, 1, 9, 0, 2, 3, 7, 1, 1, 1, b'a']), "{bytes:?}");
        let done = Step::Done(ErrorReply::new("ERR").into()).to_bytes().unwrap();
        assert_eq!(done, b"\x01\x01\x00\x06-ERR\r\n");
    }

    #[test]
    fn a_stored_user_travels_with_its_batch() {
        assert!(Step::user(&User::full()).is_none());
        let user = User::with_rules("app", "on ~app:* +get");
        let bytes = Step::user(&user).unwrap().to_bytes().unwrap();
        assert!(bytes.starts_with(b"\x01\x01\x04\x03app"), "{bytes:?}");
        assert!(matches!(Step::from_bytes(&bytes).unwrap(), Step::User(found) if found == user));
    }
}
