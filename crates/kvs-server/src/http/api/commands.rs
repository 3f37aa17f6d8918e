//! `/v1/commands`: runs commands of the Redis port.

use std::net::SocketAddr;

use axum::extract::{ConnectInfo, State};
use kvs::Outcome;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::frontend::command_line::{CommandLine, CommandLineError, CommandOutput, CommandUsage};
use crate::http::auth::Caller;
use crate::http::request::{JsonBody, Parameters};
use crate::http::response::{ApiError, ApiResult, Json};
use crate::http::route::{Needs, Route};
use crate::http::router::App;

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
    app.command_line.get().map(Box::as_ref).ok_or_else(ApiError::starting)
}

async fn list(State(app): State<App>) -> ApiResult<Json<CommandList>> {
    Ok(Json(CommandList { commands: command_line(&app)?.commands() }))
}

async fn run(
    State(app): State<App>,
    Caller(user): Caller,
    ConnectInfo(from): ConnectInfo<SocketAddr>,
    mut parameters: Parameters,
    JsonBody(request): JsonBody<CommandRequest>,
) -> ApiResult<Json<CommandOutput>> {
    let (command_line, database) = (command_line(&app)?, parameters.database()?);
    let output = command_line.run(user, from, database, &request.command).await;
    output.map(Json).map_err(|error| match error {
        CommandLineError::TooManyClients => {
            ApiError::from_outcome(&error, Outcome::NotApplied, true)
        }
        CommandLineError::NoReply => ApiError::from_outcome(&error, Outcome::Unknown, false),
        _ => ApiError::bad_request(error.to_string()),
    })
}

/// Returns the routes. The Redis port checks the user's rights to each command.
pub(in crate::http) fn routes() -> Vec<Route> {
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
