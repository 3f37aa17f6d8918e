//! Runs a [`KeyCommand`] at the entity's owner. The logic is in [`lifecycle`]; this adds the type checks.

use kvs_core::entity::expiry::Lifetime;
use kvs_core::entity::header;
use kvs_core::entity::operation::Context;
use kvs_core::entity::{Rows, idempotency, lifecycle, typed};
use kvs_core::{Batch, DbaError, Result};

use crate::protocol::key::{FoundReply, KeyCommand};
use crate::registry::remnants::keep_outbox;
use crate::registry::{DataType, check_header};
use crate::reply::Answer;

impl KeyCommand {
    pub(crate) async fn apply(self, context: Context<'_>) -> Result<Answer> {
        let clock = &*context.env.clock;
        let (now_ms, rows) = (clock.now_ms(), context.into_rows());
        let stored = rows.header().await?;
        let stored = stored.as_deref();
        let expires_at_ms = stored.and_then(header::expires_at_ms);
        Ok(match self {
            Self::Delete => {
                if let Some(header) = stored {
                    keep_outbox(&rows, header, clock).await?;
                    delete(&rows, header).await?;
                }
                Answer::value(stored.is_some())
            }
            Self::Expire { kind, expiry, condition } => {
                let Some(header) = stored else { return Ok(Answer::value(false)) };
                let found = check_type(&rows, header, kind)?;
                let Some(layout) = DataType::layout_of(&found) else {
                    // Such a key has no TTL to remove.
                    if expiry.end_ms(None, || now_ms).is_none() {
                        return Ok(Answer::value(condition.is_met(None, None)));
                    }
                    return Err(wrong_type(rows.name(), found, "a type that can expire"));
                };
                let end_ms = expiry.end_ms(expires_at_ms, || now_ms);
                if end_ms.is_some_and(|it| it <= now_ms) && condition.is_met(expires_at_ms, end_ms)
                {
                    keep_outbox(&rows, header, clock).await?;
                }
                Answer::value(
                    lifecycle::expire(&rows, header, layout, expiry, condition, now_ms).await?,
                )
            }
            Self::Lifetime { kind } => {
                stored.map(|header| check_type(&rows, header, kind)).transpose()?;
                Answer::value(stored.map(|_| Lifetime::new(expires_at_ms, now_ms)))
            }
            Self::Overwrite { must_exist: true, .. } if stored.is_none() => Answer::value(false),
            Self::Overwrite { header: new, expiry, .. } => {
                check_header(&new.0)?;
                let new_type = registered(&header::kind(&new.0)?)?;
                if let Some(found) = stored.map(header::kind).transpose()?
                    && !DataType::is_replaced_by_set(&found)
                {
                    return Err(wrong_type(rows.name(), found, new_type.name));
                }
                lifecycle::delete(&rows).await?;
                let expires_at_ms = expiry.end_ms(expires_at_ms, || now_ms);
                if expires_at_ms.is_none_or(|at_ms| at_ms > now_ms) {
                    let new = header::with_expiry(new.0, expires_at_ms);
                    rows.write(Batch::new().put(header::CLUSTERING, new)).await?;
                }
                Answer::value(true)
            }
            Self::Shapes => Answer::value(stored.map(typed::shapes_in).transpose()?.flatten()),
            Self::Size { exact_rows } => Answer::value(match stored {
                Some(header) => Some(super::size::of(&rows, header, exact_rows).await?),
                None => None,
            }),
            Self::Reserved => return Err(DbaError::decode("command", "its number is reserved")),
            Self::Idempotent { .. } => {
                return Err(DbaError::decode(
                    "command",
                    "an idempotency key needs an entity store",
                ));
            }
            Self::FindReply { request } => match idempotency::find(&rows, &request).await? {
                Some(reply)
                    if reply != redirection()
                        || idempotency::is_current(&rows, &request, now_ms).await? =>
                {
                    Answer::from_bytes(reply)
                }
                Some(_) => Answer::value(FoundReply::PerhapsElsewhere),
                None => Answer::value(FoundReply::Absent),
            },
            Self::StoreReply { request, reply: None } => {
                let absent = Answer::value(FoundReply::Absent).into_bytes();
                Answer::value(idempotency::store_new(&rows, &request, &absent, now_ms).await?)
            }
            Self::RedirectReply { request } => Answer::value(
                idempotency::store_first(&rows, &request, &redirection(), now_ms).await?,
            ),
            Self::StoreReply { request, reply } => {
                let reply = Answer::value(reply).into_bytes();
                Answer::value(idempotency::store(&rows, &request, &reply, now_ms).await?)
            }
        })
    }
}

/// Returns what [`KeyCommand::RedirectReply`] stores.
fn redirection() -> Vec<u8> {
    Answer::value(FoundReply::Elsewhere).into_bytes()
}

/// Deletes an existing entity with this header. A type without a layout has data elsewhere, so it must be empty.
async fn delete(rows: &Rows, header: &[u8]) -> Result<()> {
    let kind = header::kind(header).unwrap_or_default();
    let layout = DataType::layout_of(&kind);
    if layout.is_some_and(|layout| layout.is_header_only(header)) {
        return lifecycle::delete_header(rows).await;
    }
    // That includes an entity that is being loaded, and one whose header is malformed.
    if layout.is_some() || DataType::named(&kind).is_none() {
        return lifecycle::delete(rows).await;
    }
    if header::vacate(rows.dba(), rows.name(), &kind).await? {
        return Ok(());
    }
    Err(not_deletable(rows.name(), kind))
}

/// Returns the error for deleting a non-empty directory, or replacing an entity of an unregistered type.
pub(super) fn not_deletable(name: &[u8], kind: String) -> DbaError {
    wrong_type(name, kind, "a key that can be deleted as a whole")
}

/// Returns the type in `header`, and fails if it differs from `expected`.
fn check_type(rows: &Rows, header: &[u8], expected: Option<String>) -> Result<String> {
    let found = header::kind(header)?;
    match expected {
        Some(expected) if expected != found => {
            Err(wrong_type(rows.name(), found, registered(&expected)?.name))
        }
        _ => Ok(found),
    }
}

fn registered(kind: &str) -> Result<&'static DataType> {
    DataType::named(kind).ok_or_else(|| DbaError::decode("command", "it names an unknown type"))
}

fn wrong_type(name: &[u8], found: String, expected: &'static str) -> DbaError {
    DbaError::WrongType { name: name.escape_ascii().to_string(), found, expected }
}
