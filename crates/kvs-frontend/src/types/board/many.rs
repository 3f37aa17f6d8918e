//! Calls on many boards, with members as text. Boards whose members aren't strings take further requests of their own.

use std::collections::BTreeMap;
#[cfg(feature = "server")]
use std::sync::Arc;

use futures_util::{StreamExt, TryStreamExt, stream};
use kvs::board::{BoardError, BoardUpdate, Boards, Submission};
use kvs::entities::Executor;
use kvs::internal::Erasure;
use kvs::{BoxStream, CallOptions, DbaError, EntityName, OrderedBytes, Outcome};
use kvs_macros::boxed;
use serde::Serialize;

#[cfg(feature = "server")]
use super::parse::JsonData;
use super::{Update, query, reply};
#[cfg(feature = "server")]
use crate::access::{self, users::Right, users::User};
use crate::types::codec::{Codec, StoreError};
use crate::types::reply::Content;

/// The number of boards with other member types that are handled concurrently.
const CONCURRENCY: usize = 32;

/// What a call did on one board.
#[derive(Serialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct BoardOutcome {
    #[cfg_attr(feature = "server", schema(value_type = JsonData))]
    pub board: Content,
    /// `applied`; `refused`, which needs a change of the request or the board; `failed`, which changed nothing and may be retried; or `unknown`.
    pub status: &'static str,
    /// For each of the board's entries in the request, whether it changed anything.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "server", schema(nullable = false))]
    pub changed: Option<Vec<bool>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "server", schema(nullable = false))]
    pub error: Option<String>,
}

/// The result of a call on many boards.
#[derive(Serialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct BoardOutcomes {
    /// Whether all boards have applied their entries. A call for which that is false fails.
    pub complete: bool,
    /// In the order of the names.
    pub boards: Vec<BoardOutcome>,
}

/// A board or leaderboard, and the periods with a member's entries.
#[derive(Serialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct Membership {
    #[cfg_attr(feature = "server", schema(value_type = JsonData))]
    pub board: Content,
    pub periods: Vec<String>,
}

/// Where a member was found.
#[derive(Serialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct Memberships {
    pub boards: Vec<Membership>,
    /// The boards that still have the member after an erasure, because the user may not write them. Such an erasure fails.
    #[cfg_attr(feature = "server", schema(value_type = Vec<JsonData>))]
    pub denied: Vec<Content>,
}

impl Memberships {
    /// Returns why an erasure is incomplete, if it is.
    pub fn shortfall(&self) -> Option<String> {
        const NAMES_MAX: usize = 100;
        let (erased, denied) = (self.boards.len(), self.denied.len());
        let names = self.denied.iter().take(NAMES_MAX).map(|it| format!("{:?}", it.to_string()));
        let names = Vec::from_iter(names).join(", ");
        (denied > 0).then(|| {
            format!(
                "the member was erased from {erased} of {} boards; repeat the call as a user who may write the others: {names}",
                erased + denied
            )
        })
    }
}

fn handle(entities: &Executor) -> Boards {
    entities.boards()
}

/// Entries, each with the name of its board.
pub type Entries = Vec<(Vec<u8>, Submission)>;

async fn send(
    boards: Boards,
    update: &Update,
    entries: Entries,
) -> Result<Vec<BoardUpdate>, BoardError> {
    match update {
        Update::Submit(mode, period) => boards.submit_many(*mode, *period, entries).await,
        Update::Correct(correction) => boards.correct_many(correction, entries).await,
    }
}

/// Checks the size limits of an [`update`], and changes nothing.
#[boxed]
pub async fn check(
    entities: &Executor,
    update: &Update,
    entries: Entries,
) -> Result<(), BoardError> {
    send(handle(&entities.as_text()).dry_run(), update, entries).await.map(drop)
}

/// Applies entries.
///
/// # Errors
/// Those of [`Boards::submit_many`].
#[boxed]
pub async fn update(
    entities: &Executor,
    options: &CallOptions,
    update: &Update,
    entries: Entries,
) -> Result<Vec<BoardUpdate>, BoardError> {
    let boards = handle(&entities.as_text()).with(options.clone());
    let mut updates = match send(boards, update, entries.clone()).await {
        Err(BoardError::Incomplete { boards }) => boards,
        result => return result,
    };
    let mismatched =
        updates.iter_mut().filter(|it| it.result.as_ref().is_err_and(StoreError::is_mismatch));
    let mut typed: BTreeMap<_, _> =
        mismatched.map(|it| (it.board.clone(), (it, Vec::new()))).collect();
    for (name, submission) in entries {
        if let Some((_, submissions)) = typed.get_mut(&name) {
            submissions.push(submission);
        }
    }
    let retries = Vec::from_iter(typed.into_iter().map(|(name, (slot, submissions))| async move {
        slot.result = Box::pin(
            query::board(entities, name, None).with(options.clone()).update(update, &submissions),
        )
        .await;
    }));
    stream::iter(retries).buffer_unordered(CONCURRENCY).count().await;
    BoardUpdate::all_applied(updates)
}

/// Describes the result of [`update`].
pub fn outcomes(updates: &[BoardUpdate]) -> BoardOutcomes {
    let boards = updates.iter().map(|BoardUpdate { board, result, .. }| BoardOutcome {
        board: Content::Bytes(board.clone()),
        status: match result {
            Ok(_) => "applied",
            Err(error) if error.outcome() == Outcome::Unknown => "unknown",
            Err(error) if error.is_retryable() => "failed",
            Err(_) => "refused",
        },
        changed: result.as_ref().ok().map(|it| it.changed.clone()),
        error: result.as_ref().err().map(ToString::to_string),
    });
    BoardOutcomes { complete: updates.iter().all(|it| it.result.is_ok()), boards: boards.collect() }
}

/// A member, and the boards and leaderboards to look for it in.
pub struct Walk<'a> {
    entities: &'a Executor,
    prefix: &'a [u8],
    member: &'a str,
    /// The user, if its rights are restricted.
    #[cfg(feature = "server")]
    user: Option<&'a Arc<User>>,
}

impl<'a> Walk<'a> {
    /// Creates a walk on a store that checks the rights itself.
    pub fn new(entities: &'a Executor, prefix: &'a [u8], member: &'a str) -> Self {
        Self {
            entities,
            prefix,
            member,
            #[cfg(feature = "server")]
            user: None,
        }
    }

    /// Limits the walk to the rights of `user`.
    #[cfg(feature = "server")]
    pub fn by(self, user: &'a Arc<User>) -> Self {
        Self { user: Some(user).filter(|user| !user.is_unrestricted()), ..self }
    }

    /// Lists the member's boards.
    #[boxed]
    pub async fn memberships(self) -> Result<Memberships, BoardError> {
        Ok(Memberships { boards: self.run(false, |_| true).await?, denied: Vec::new() })
    }

    /// Returns whether the member is in the one board whose whole name is the prefix.
    #[boxed]
    pub async fn finds_member(self) -> Result<bool, BoardError> {
        // Most members are in the open period, which spares the owner a search of all periods.
        let board = super::query::board(self.entities, self.prefix, None);
        if let Ok(Some(_)) = board.rank(self.member).await {
            return Ok(true);
        }
        Ok(!self.in_typed(self.prefix.to_vec(), false).await?.is_empty())
    }

    /// Erases the member wherever the user may write.
    #[boxed]
    pub async fn erase_all(self) -> Result<Memberships, BoardError> {
        let may_write = |name: &[u8]| self.may_write(name);
        let log =
            self.allowed_part(Erasure::new(self.entities, self.prefix, true, self.member).await?);
        let mut denied = Vec::new();
        #[cfg(feature = "server")]
        if self.user.is_some() {
            let found = self.run(false, |name| !may_write(name)).await?;
            denied.extend(found.into_iter().map(|it| it.board));
        }
        let boards = self.run(true, may_write).await?;
        let (handle, names) = (handle(self.entities), self.names());
        let feeds =
            handle.finish_erasure(names, self.prefix, self.member, &log, &may_write).await?;
        denied.extend(feeds.into_iter().map(Content::Bytes));
        Ok(Memberships { boards, denied })
    }

    fn allowed_part(&self, erasure: Erasure) -> Vec<Erasure> {
        #[cfg(feature = "server")]
        if let Some(user) = self.user {
            return access::erasures::allowed_part(user, &erasure);
        }
        vec![erasure]
    }

    #[cfg_attr(not(feature = "server"), expect(unused_variables, reason = "there are no users"))]
    fn may_write(&self, name: &[u8]) -> bool {
        #[cfg(feature = "server")]
        if let Some(user) = self.user {
            return access::check_key(user, Right::Write, self.entities.selected(), name).is_ok();
        }
        true
    }

    fn names(&self) -> BoxStream<'static, EntityName> {
        #[cfg(feature = "server")]
        if let Some(user) = self.user {
            let names = access::names(self.entities, user, self.prefix);
            return kvs::internal::checked_listing(self.entities, self.prefix, names);
        }
        self.entities.names(self.prefix)
    }

    async fn run(
        &self,
        erases: bool,
        selects: impl Fn(&[u8]) -> bool + Sync,
    ) -> Result<Vec<Membership>, BoardError> {
        let Self { entities, prefix, member, .. } = *self;
        // The listing of a database that has moved may still have files, but no board.
        kvs::internal::check_listing(entities, prefix, true).await?;
        let names = self.names().try_filter(|it| std::future::ready(selects(&it.name))).boxed();
        let (mut report, mut result) = handle(&entities.as_text())
            .walk(names, OrderedBytes::new(member)?, member, erases)
            .await;
        let mut typed = stream::iter(std::mem::take(&mut report.skipped))
            .map(|name| self.in_typed(name, erases))
            .buffered(CONCURRENCY);
        while !result.as_ref().is_err_and(BoardError::is_retryable)
            && let Some(found) = typed.next().await
        {
            result = found.map(|found| report.boards.extend(found)).and(result);
        }
        result.map_err(|error| if erases { report.interrupted_by(error) } else { error })?;
        report.boards.sort_by(|one, other| one.board.cmp(&other.board));
        Ok(report
            .boards
            .into_iter()
            .map(|it| Membership {
                board: Content::Bytes(it.board),
                periods: reply::member_periods(&it.periods).periods,
            })
            .collect())
    }

    async fn in_typed(
        &self,
        name: Vec<u8>,
        erases: bool,
    ) -> Result<Vec<kvs::board::Membership>, BoardError> {
        let codec = Codec::new(self.entities, &*name).load().await?;
        // Text that doesn't fit the type is no member there.
        let Ok(member) = codec.member(self.member) else { return Ok(Vec::new()) };
        let name = self
            .entities
            .type_of(&*name)
            .await?
            .map(|kind| Ok::<_, DbaError>(EntityName { name, kind }));
        let (report, result) = handle(codec.entities())
            .walk(stream::iter(name).boxed(), member, self.member, erases)
            .await;
        result.map(|()| report.boards)
    }
}
