//! The table of `/v1` routes, from which the router and the OpenAPI document are built.
//!
//! A new route needs a handler in `api`, and a row in that module's `routes()`. The handler's signature determines the
//! documented bodies, statuses and headers (`operation.rs`). The row declares the operation ID and the query
//! parameters, and `validate.rs` refuses all other parameters. A test runs each row's example, and validates the
//! response against the document.

use super::route::PathKey::{self, Directory, Entity, Ranking, Record};
use super::route::Route;
use super::{api, events};

/// The data type that a module's routes serve, what their first path parameter names, and the routes.
type Row = (Option<&'static str>, Option<PathKey>, fn() -> Vec<Route>);

/// One row for each module. A test runs the examples in this order, so an example may depend on earlier ones.
const ROWS: &[Row] = &[
    (None, None, api::ring::routes),
    (None, None, api::diagnostics::routes),
    (None, None, api::users::routes),
    (None, Some(Record), api::records::routes),
    (None, None, api::commands::routes),
    (Some("register"), Some(Entity), api::registers::routes),
    (Some("hash"), Some(Entity), api::hashes::routes),
    (Some("list"), Some(Entity), api::lists::routes),
    (Some("set"), Some(Entity), api::sets::routes),
    (Some("zset"), Some(Entity), api::zsets::routes),
    (Some("stream"), Some(Entity), api::streams::routes),
    (Some("feed"), Some(Entity), api::feeds::routes),
    (Some("sorted"), Some(Entity), api::sorted::routes),
    (Some("leaderboard"), Some(Ranking), api::leaderboards::routes),
    (Some("table"), Some(Entity), api::tables::routes),
    (None, None, api::keys::routes),
    (None, Some(Entity), api::names::routes),
    (Some("feed"), Some(Entity), api::feed_entries::routes),
    (Some("board"), Some(Ranking), api::boards::routes),
    (Some("board"), Some(Ranking), api::boards::league::routes),
    (Some("board"), Some(Ranking), api::boards::amend::routes),
    (None, None, api::boards::many::routes),
    (None, None, api::transactions::routes),
    (None, None, events::routes),
    // The handlers also check the followed feeds.
    (Some("timeline"), Some(Entity), api::timelines::routes),
    #[cfg(feature = "search")]
    (None, None, api::indexes::routes),
    (None, None, api::export::routes),
    (Some("directory"), Some(Directory), api::files::routes),
    (None, None, api::archives::routes),
    (None, None, api::jobs::routes),
    (None, None, api::backups::routes),
];

/// Returns all routes.
pub(super) fn routes() -> Vec<Route> {
    ROWS.iter().flat_map(routes_of).collect()
}

fn routes_of(&(_, key, routes): &Row) -> Vec<Route> {
    let declare = |route: Route| match key {
        Some(key) if route.path.contains('{') => route.keyed(key),
        _ => route,
    };
    routes().into_iter().map(declare).collect()
}

#[cfg(test)]
mod tests {
    use kvs_frontend::access::users::Right;

    use super::*;
    use crate::route::Needs;

    #[test]
    fn every_data_type_has_routes_that_read_and_write_its_keys() {
        for name in kvs::type_names() {
            let rows = ROWS.iter().filter(|(data_type, ..)| *data_type == Some(name));
            let needs: Vec<_> = rows.flat_map(routes_of).map(|route| route.needs).collect();
            for right in [Right::Read, Right::Write] {
                assert!(needs.contains(&Needs::Key(right)), "no route can {right:?} a {name}");
            }
        }
    }
}
