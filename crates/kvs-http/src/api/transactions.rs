//! `/v1/transactions`: checks a [transaction](crate::transactions) before it runs.

use axum::extract::{FromRequest, Request, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use kvs::Database;
use kvs::entities::Bytes;
use kvs_frontend::access::check_key;
use kvs_frontend::access::users::User;
use kvs_frontend::cluster::is_standby;

use crate::app::App;
use crate::auth::Caller;
use crate::idempotency::RequestKey;
use crate::operation::{Describe, Operation};
use crate::request::{FullBody, JsonBody, Store};
use crate::response::{ApiError, ApiResult};
use crate::rights::forbidden;
use crate::route::{Needs, Route};
use crate::stored_response::StoredResponse;
use crate::transactions::forward::{self, Message};
use crate::transactions::steps::{self, Step, TransactionRequest, TransactionResults};

/// Extracts the steps, and the JSON that they were parsed from.
struct StepsBody(Vec<Step>, Bytes);

impl FromRequest<App> for StepsBody {
    type Rejection = ApiError;

    async fn from_request(request: Request, app: &App) -> ApiResult<Self> {
        let FullBody(json) = FullBody::from_request(request, app).await?;
        Ok(Self(steps::parse(&json)?, Bytes(json.into())))
    }
}

impl Describe for StepsBody {
    fn describe(operation: &mut Operation) {
        JsonBody::<TransactionRequest<'_>>::describe(operation);
    }
}

/// The response that the owner has built.
struct OwnerResponse(StoredResponse);

impl IntoResponse for OwnerResponse {
    fn into_response(self) -> Response {
        self.0.into_response()
    }
}

impl Describe for OwnerResponse {
    fn describe(operation: &mut Operation) {
        operation.respond_json::<TransactionResults>(StatusCode::OK);
    }
}

async fn run(
    State(app): State<App>,
    Store(kvs): Store,
    Caller(user): Caller,
    RequestKey(sent): RequestKey,
    StepsBody(steps, json): StepsBody,
) -> ApiResult<OwnerResponse> {
    let database = kvs.selected_database();
    check_rights(&user, database, &steps)?;
    if steps.iter().any(Step::is_write) && is_standby(&kvs) {
        return Err(kvs::DbaError::Standby.into());
    }
    let key = steps.first().map_or("", Step::key);
    app.diagnostics.key_sampler.count(database, || Some(key.to_owned()));
    // Storing a response is a write, which a reader neither needs nor may make.
    let once = sent.filter(|_| steps.iter().any(Step::is_write)).map(|it| it.key.request(&json.0));
    let message = Message { database, json, once };
    forward::run(app.transactions.get(), kvs.entities(), &steps, message).await.map(OwnerResponse)
}

/// Checks the user's rights to each step.
fn check_rights(user: &User, database: Database, steps: &[Step]) -> ApiResult<()> {
    for (index, step) in steps.iter().enumerate() {
        let key = step.key();
        for &right in step.rights() {
            user.check_right(right)
                .and_then(|()| check_key(user, right, database, key.as_bytes()))
                .map_err(|denied| forbidden(denied).at_step(index))?;
        }
    }
    Ok(())
}

/// Returns the route. Its handler checks the rights, and charges the values that it reads to the budget for replies.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::post("/v1/transactions", "run_transaction", "Runs conditions, reads and writes in order, and applies all writes or none", run)
            .needs(Needs::Login)
            .small()
            .example_body(r#"{"steps":[{"check":{"key":"wallet","field":"bonus","exists":false}},{"set_fields":{"key":"wallet","fields":{"bonus":"paid"}}},{"increment":{"key":"wallet","field":"coins","by":30}}]}"#)
            .example_response(200, r#"{"results":[null,{"count":1},{"sum":30}]}"#),
    ]
}
