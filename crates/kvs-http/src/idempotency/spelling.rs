//! The `Idempotency-Alias` header, by which clients that spell one idempotency key differently agree on a spelling.
//!
//! The Python client sends the key `50%` as `50%25`, and the TypeScript client as `50%`. If either changed that, a retry across
//! its upgrade would count twice. Unescaping at the node would merge two different keys. So both also send the unescaped key as
//! an alias, and all requests with that alias use the `Idempotency-Key` of the first one.

use std::collections::BTreeSet;

use axum::extract::FromRequestParts;
use axum::http::HeaderValue;
use axum::http::request::Parts;
use kvs::env::Env;
use kvs::{CallOptions, DbaError};
use kvs_frontend::access::idempotency_text;

use super::{HEADER, RequestKey, scope, unquoted};
use crate::app::App;
use crate::auth::Caller;
use crate::request::Store;
use crate::response::ApiResult;

pub(crate) const ALIAS_HEADER: &str = "idempotency-alias";

/// Replaces the request's idempotency key with the first one that was sent with its alias.
pub(crate) async fn adopt_first(app: &App, parts: &mut Parts) -> ApiResult<()> {
    // An invalid key must not be stored for later requests.
    RequestKey::from_request_parts(parts, app).await?;
    let (Some(own), Some(alias)) = (parts.headers.get(HEADER), parts.headers.get(ALIAS_HEADER))
    else {
        return Ok(());
    };
    let own = &own.as_bytes().to_vec();
    let alias = app.id_window.key(idempotency_text(&Caller::of(parts).0, unquoted(alias)))?;
    let alias = &alias.request(b"").alias(b"spelling");
    let Store(kvs) = Store::from_request_parts(parts, app).await?;
    let names = &BTreeSet::from([scope(parts).into_bytes()]);
    let (options, env) = (CallOptions::default(), Env::system());
    let first = kvs.entities().transact(names.clone(), &options, &env, |step| async move {
        let first = step.stored_reply(names, alias).await?.unwrap_or_else(|| own.clone());
        // Storing it again restarts its window, so that it lasts as long as this request's reply.
        step.store_reply(names, alias, first.clone()).await?;
        HeaderValue::from_bytes(&first).map_err(|error| DbaError::decode("idempotency key", error))
    });
    let first: Result<HeaderValue, DbaError> = first.await;
    parts.headers.insert(HEADER, first?);
    Ok(())
}
