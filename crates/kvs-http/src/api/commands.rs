//! `/v1/commands`: runs commands of the Redis port.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use kvs::entities::Bytes;
use kvs::env::uncancelled;
use kvs::{Database, DbaError, Outcome};
use kvs_frontend::access::users::User;
use kvs_frontend::port::command_line::{
    CommandLine, CommandLineError, CommandOutput, CommandUsage, Effect,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::app::App;
use crate::auth::Caller;
use crate::connection::Peer;
use crate::idempotency::claim::{Claim, End, NO_NAME};
use crate::idempotency::{self, RequestKey};
use crate::keyed_request::KeyedRequest;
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
) -> ApiResult<Json<CommandOutput>> {
    let call = Call { app, user, from, database: parameters.database()?, line: request.command };
    let Some(sent) = sent else { return call.run(None).await.map(Json) };
    let Call { app, user, database, line, .. } = &call;
    let claim = match command_line(app)?.effect(user, *database, line) {
        Effect::None => return call.run(None).await.map(Json),
        Effect::Admin => Claim::in_memory(sent.admin_slot(app, line.as_bytes()), false),
        Effect::Transaction => return call.run(Some(&sent.text)).await.map(Json),
        _ => {
            let kvs =
                app.node.kvs().ok_or_else(ApiError::starting)?.database(user.resolve(*database));
            let request = KeyedRequest::new(sent.key.request(line.as_bytes()), None);
            Claim::new(&kvs, NO_NAME, request, false)
        }
    };
    uncancelled(call.run_claimed(claim)).await.map(Json)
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
    async fn run_claimed(self, claim: Claim) -> ApiResult<CommandOutput> {
        if let Some(first) = claim.take().await? {
            let output = serde_json::from_slice(&first.body.0);
            return Ok(output.map_err(|error| DbaError::decode("stored reply", error))?);
        }
        let output = self.run(None).await;
        let end = match &output {
            Ok(CommandOutput { failure: Some(Outcome::Unknown), .. }) => End::Unknown,
            Ok(CommandOutput { failure: Some(Outcome::NotApplied), .. }) => End::NotApplied,
            // Any other error is a first reply too, because a script may fail after it has written.
            Ok(it) => {
                let body = Bytes(serde_json::to_vec(it).unwrap_or_default());
                End::Done(StoredResponse { status: 200, body, request_digest: None })
            }
            Err(error) if error.may_have_changed() => End::Unknown,
            Err(_) => End::NotApplied,
        };
        claim.end(end).await;
        output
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
