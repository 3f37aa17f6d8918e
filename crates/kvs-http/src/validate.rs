//! Refuses a request that contains something its route would ignore. Ignoring a mistyped parameter or a
//! precondition could delete or overwrite more than the client asked for.

use axum::body::HttpBody;
use axum::extract::{Request, State};
use axum::http::Method;
use axum::http::header::CONTENT_RANGE;
use axum::middleware::Next;
use kvs::Condition;

use super::preconditions::Preconditions;
use super::request::Parameters;
use super::response::{ApiError, ApiResult};
use super::route::Accepts;
use super::tokens;

/// Runs before the handler of every route of `/v1`.
pub(super) async fn check(
    State(accepts): State<Accepts>,
    request: Request,
    next: Next,
) -> ApiResult {
    check_parameters(&accepts, &Parameters::from_uri(request.uri())?)?;
    if !request.method().is_safe() {
        check_write(&accepts, &request)?;
    }
    Ok(next.run(request).await)
}

fn check_parameters(accepts: &Accepts, given: &Parameters) -> Result<(), ApiError> {
    let known = || accepts.parameters.iter().map(|parameter| parameter.name);
    let accepted = || known().chain([tokens::PARAMETER]);
    if let Some(name) = given.names().find(|name| accepted().all(|known| known != *name)) {
        let known = known().collect::<Vec<_>>().join(", ");
        let known = if known.is_empty() { "none" } else { &known };
        return Err(ApiError::bad_request(format!(
            "unknown parameter {name:?} (this route takes {known}); nothing was done"
        )));
    }
    let is_repeated = |known: &&str| given.names().filter(|name| name == known).count() > 1;
    let single = accepts.parameters.iter().filter(|parameter| !parameter.is_repeatable);
    match single.map(|parameter| parameter.name).chain([tokens::PARAMETER]).find(is_repeated) {
        Some(name) => Err(ApiError::bad_request(format!(
            "the parameter {name:?} is given twice; nothing was done"
        ))),
        None => Ok(()),
    }
}

fn check_write(accepts: &Accepts, request: &Request) -> Result<(), ApiError> {
    // RFC 9110, section 14.5.
    if request.headers().contains_key(CONTENT_RANGE) {
        return Err(ApiError::bad_request(
            "partial writes (Content-Range) are not supported; nothing was done. Send the whole content, or append to a file \
             with POST",
        ));
    }
    if request.method() == Method::DELETE && request.body().size_hint().lower() > 0 {
        return Err(ApiError::bad_request("DELETE takes no body; nothing was done"));
    }
    let preconditions = Preconditions::from_headers(request.headers());
    if !accepts.preconditions && preconditions.on_existence() != Some(Condition::Always) {
        return Err(preconditions.unsupported());
    }
    Ok(())
}
