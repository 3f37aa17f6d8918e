//! `/v1/whoami` and `/v1/users`: the rights of the caller, and the list of users.

use axum::extract::State;
use kvs::Database;
use kvs_frontend::access::users::{Right, User};
use serde::Serialize;
use utoipa::ToSchema;

use crate::app::App;
use crate::auth::Caller;
use crate::response::Json;
use crate::route::{Needs, Route};

/// The user of a request, and what it may do over HTTP.
#[derive(Serialize, ToSchema)]
struct Identity {
    name: String,
    /// False if the server requires no login, and the request named no user.
    authenticated: bool,
    read: bool,
    write: bool,
    admin: bool,
    /// Whether the user may read jobs, archives and the plans of ring changes.
    inspect: bool,
    /// The database that the user's database 0 stands for.
    home: u8,
    databases: Vec<u32>,
    /// The glob patterns of the keys that the user may read.
    read_keys: Vec<String>,
    /// The glob patterns of the keys that the user may write.
    write_keys: Vec<String>,
}

/// All users, sorted by name.
#[derive(Serialize, ToSchema)]
struct UserListing {
    users: Vec<UserSummary>,
}

/// A user, without its passwords.
#[derive(Serialize, ToSchema)]
struct UserSummary {
    name: String,
    enabled: bool,
    admin: bool,
    /// The number of stored passwords. Those of `default` are in files.
    passwords: usize,
    home: u8,
    databases: Vec<u32>,
    /// The rules of `ACL SETUSER` that describe the user.
    rules: String,
}

fn databases(user: &User) -> Vec<u32> {
    Database::all()
        .filter(|database| user.may_use(*database))
        .map(|it| it.number().into())
        .collect()
}

async fn whoami(Caller(user): Caller) -> Json<Identity> {
    let keys =
        |right| user.patterns(right).map(|it| String::from_utf8_lossy(it).into_owned()).collect();
    Json(Identity {
        name: user.name().to_owned(),
        authenticated: !user.is_anonymous(),
        read: user.has_right(Right::Read),
        write: user.has_right(Right::Write),
        admin: user.has_admin_right(),
        inspect: user.has_admin_right() || user.is_read_only_password(),
        home: user.home().number(),
        databases: databases(&user),
        read_keys: keys(Right::Read),
        write_keys: keys(Right::Write),
    })
}

async fn list(State(app): State<App>) -> Json<UserListing> {
    let users = app.users.all().into_iter().map(|user| UserSummary {
        name: user.name().to_owned(),
        enabled: user.is_enabled(),
        admin: user.is_admin(),
        passwords: user.password_hashes().len(),
        home: user.home().number(),
        databases: databases(&user),
        rules: String::from_utf8_lossy(&user.rules(false)).into_owned(),
    });
    Json(UserListing { users: users.collect() })
}

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::get("/v1/whoami", "get_identity", "Returns the caller's user name and rights", whoami)
            .needs(Needs::Login),
        Route::get("/v1/users", "list_users", "Lists all users and their rules, without passwords", list)
            .example_response(200, r#"{"users":[{"name":"default","enabled":true,"admin":true,"passwords":0,"home":0,"databases":[0,1,2,3,4,5,6,7,8,9,10,11,12,13,14,15],"rules":"on nopass ~* &* +@all"}]}"#),
    ]
}
