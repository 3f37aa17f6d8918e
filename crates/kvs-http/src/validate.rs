//! Refuses a request that contains something its route would ignore. Ignoring a mistyped parameter or a
//! precondition could delete or overwrite more than the client asked for.

use axum::body::{Body, HttpBody};
use axum::http::header::CONTENT_RANGE;
use axum::http::request::Parts;
use axum::http::{Method, Uri};
use kvs::Condition;

use super::preconditions::Preconditions;
use super::request::query;
use super::response::ApiError;
use super::route::Accepts;
use super::tokens;

/// Runs before the handler of every route of `/v1`.
pub(super) fn check(accepts: &Accepts, head: &Parts, body: &Body) -> Result<(), ApiError> {
    if head.uri.query().is_some() {
        check_parameters(accepts, &head.uri)?;
    }
    if head.method.is_safe() { Ok(()) } else { check_write(accepts, head, body) }
}

fn check_parameters(accepts: &Accepts, uri: &Uri) -> Result<(), ApiError> {
    let given = || query(uri).map(|(name, _)| name);
    let known = || accepts.parameters.iter().map(|parameter| parameter.name);
    let accepted = || known().chain([tokens::PARAMETER]);
    if let Some(name) = given().find(|name| accepted().all(|known| known != name)) {
        let known = known().collect::<Vec<_>>().join(", ");
        let known = if known.is_empty() { "none" } else { &known };
        return Err(ApiError::bad_request(format!(
            "unknown parameter {name:?} (this route takes {known}); nothing was done"
        )));
    }
    let may_repeat =
        |name: &str| accepts.parameters.iter().any(|it| it.is_repeatable && it.name == name);
    let mut single = given().enumerate().filter(|(_, name)| !may_repeat(name));
    match single.find(|(index, name)| given().take(*index).any(|earlier| earlier == *name)) {
        Some((_, name)) => Err(ApiError::bad_request(format!(
            "the parameter {name:?} is given twice; nothing was done"
        ))),
        None => Ok(()),
    }
}

fn check_write(accepts: &Accepts, head: &Parts, body: &Body) -> Result<(), ApiError> {
    // RFC 9110, section 14.5.
    if head.headers.contains_key(CONTENT_RANGE) {
        return Err(ApiError::bad_request(
            "partial writes (Content-Range) are not supported; nothing was done. Send the whole content, or append to a file \
             with POST",
        ));
    }
    if head.method == Method::DELETE && body.size_hint().lower() > 0 {
        return Err(ApiError::bad_request("DELETE takes no body; nothing was done"));
    }
    let preconditions = Preconditions::from_headers(&head.headers);
    if !accepts.preconditions && preconditions.on_existence() != Some(Condition::Always) {
        return Err(preconditions.unsupported());
    }
    Ok(())
}
