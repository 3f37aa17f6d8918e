//! `/v1/commands`: runs commands of the Redis port.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use kvs::entities::Bytes;
use kvs::env::uncancelled;
use kvs::{Database, Outcome};
use kvs_frontend::access::users::User;
use kvs_frontend::port::command_line::{
    CommandFailure, CommandLine, CommandLineError, CommandOutput, CommandUsage, Effect,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::app::App;
use crate::audit::Reported;
use crate::auth::Caller;
use crate::connection::Peer;
use crate::error::ErrorCode;
use crate::idempotency::claim::{Claim, End, NO_NAME};
use crate::idempotency::{self, RequestKey};
use crate::keyed_request::KeyedRequest;
use crate::operation::{Describe, Operation};
use crate::request::{JsonBody, Parameters};
use crate::response::{ApiError, ApiResult, Json};
use crate::route::{Needs, Route};
use crate::stored_response::StoredResponse;

/// A command to run.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct CommandRequest {
    /// The command and its arguments, quoted as in `redis-cli`.
    command: String,
}

/// The commands of the Redis port.
#[derive(Serialize, ToSchema)]
struct CommandList {
    commands: Vec<CommandUsage>,
}

fn command_line(app: &App) -> ApiResult<&dyn CommandLine> {
    // A node has its command line before it has its store.
    app.node.kvs().ok_or_else(ApiError::starting)?;
    let missing = || ApiError::not_found("commands need a Redis port, and this server has none");
    app.command_line.get().map(Box::as_ref).ok_or_else(missing)
}

async fn list(State(app): State<App>) -> ApiResult<Json<CommandList>> {
    Ok(Json(CommandList { commands: command_line(&app)?.commands() }))
}

async fn run(
    State(app): State<App>,
    Caller(user): Caller,
    Extension(Peer { address: from, .. }): Extension<Peer>,
    RequestKey(sent): RequestKey,
    mut parameters: Parameters,
    JsonBody(request): JsonBody<CommandRequest>,
) -> ApiResult<Reply> {
    let call = Call { app, user, from, database: parameters.database()?, line: request.command };
    let Some(sent) = sent else { return call.run(None).await.map(Reply::from) };
    let Call { app, user, database, line, .. } = &call;
    let claim = match command_line(app)?.effect(user, *database, line) {
        Effect::None => return call.run(None).await.map(Reply::from),
        Effect::Admin => Claim::in_memory(sent.admin_slot(app, line.as_bytes()), false),
        Effect::Transaction => return call.run(Some(&sent.text)).await.map(Reply::from),
        _ => {
            let kvs =
                app.node.kvs().ok_or_else(ApiError::starting)?.database(user.resolve(*database));
            let request = KeyedRequest::new(sent.key.request(line.as_bytes()), None);
            Claim::new(&kvs, NO_NAME, request, false)
        }
    };
    uncancelled(call.run_claimed(claim)).await.map(Reply)
}

/// The reply to a command, which has an error status if it is an error reply.
struct Reply(StoredResponse);

impl From<CommandOutput> for Reply {
    fn from(output: CommandOutput) -> Self {
        let Some(failure) = output.failure else {
            let body = Bytes(serde_json::to_vec(&output).unwrap_or_default());
            return Self(StoredResponse { status: 200, body, request_digest: None });
        };
        let text = output.output.trim_start_matches("(error) ");
        let refused = ApiError::from_outcome(&text, Outcome::NotApplied, false);
        let unknown = ApiError::from_outcome(&text, Outcome::Unknown, false);
        let conflict =
            |error: ApiError, code| error.with_status(StatusCode::CONFLICT).with_code(code);
        let error = match failure {
            CommandFailure::Unavailable => ApiError::from_outcome(&text, Outcome::NotApplied, true),
            CommandFailure::Unknown => unknown,
            CommandFailure::Partial => conflict(unknown, ErrorCode::Incomplete),
            CommandFailure::Script => unknown.with_status(StatusCode::BAD_REQUEST),
            CommandFailure::Forbidden => refused.with_status(StatusCode::FORBIDDEN),
            CommandFailure::Standby => conflict(refused, ErrorCode::Standby),
            CommandFailure::WrongType => conflict(refused, ErrorCode::WrongType),
            CommandFailure::Invalid => refused,
        };
        Self(error.into())
    }
}

impl IntoResponse for Reply {
    fn into_response(self) -> Response {
        (Extension(Reported), self.0).into_response()
    }
}

impl Describe for Reply {
    fn describe(operation: &mut Operation) {
        Json::<CommandOutput>::describe(operation);
    }
}

/// A command, and who runs it.
struct Call {
    app: App,
    user: Arc<User>,
    from: SocketAddr,
    database: Database,
    line: String,
}

impl Call {
    async fn run(&self, idempotency_key: Option<&[u8]>) -> ApiResult<CommandOutput> {
        let Self { app, user, from, database, line } = self;
        let output = command_line(app)?.run(user.clone(), *from, *database, line, idempotency_key);
        output.await.map_err(|error| match error {
            CommandLineError::TooManyClients => {
                ApiError::from_outcome(&error, Outcome::NotApplied, true)
            }
            CommandLineError::NoReply => ApiError::from_outcome(&error, Outcome::Unknown, false),
            CommandLineError::KeyReused => idempotency::reused(),
            _ => ApiError::bad_request(error.to_string()),
        })
    }

    /// Runs a command that can't store its reply with its writes.
    async fn run_claimed(self, claim: Claim) -> ApiResult<StoredResponse> {
        if let Some(first) = claim.take().await? {
            return Ok(first);
        }
        let reply = self.run(None).await.map(|it| (it.failure, Reply::from(it).0));
        let end = match &reply {
            Ok((Some(CommandFailure::Unknown), _)) => End::Unknown,
            Ok((Some(CommandFailure::Unavailable), _)) => End::NotApplied,
            // Any other error is a first reply too, because a script may fail after it has written.
            Ok((_, response)) => End::Done(response.clone()),
            Err(error) if error.may_have_changed() => End::Unknown,
            Err(_) => End::NotApplied,
        };
        claim.end(end).await;
        reply.map(|(_, response)| response)
    }
}

/// Returns the routes. The Redis port checks the user's rights to each command.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get("/v1/commands/usage", "list_commands", "Returns the syntax of each command of the Redis port", list)
            .without_database()
            .needs(Needs::Login),
        Route::post(
            "/v1/commands",
            "run_command",
            "Runs a command of the Redis port with the caller's rights, and returns the reply as redis-cli prints it",
            run,
        )
        .needs(Needs::Login)
        .example_body(r#"{"command":"STRLEN \"no such key\""}"#)
        .example_response(200, r#"{"output":"(integer) 0","is_error":false,"is_truncated":false}"#),
    ]
}
