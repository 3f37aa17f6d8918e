//! The table of `/v1` routes, from which the router and the OpenAPI document are built.

use super::route::Route;
use super::{api, events};

/// Returns all routes. A test runs their examples in this order, so an example may depend on earlier ones.
pub(super) fn routes() -> Vec<Route> {
    let routes = [
        api::ring::routes(),
        api::diagnostics::routes(),
        api::users::routes(),
        api::records::routes(),
        api::commands::routes(),
        api::registers::routes(),
        api::hashes::routes(),
        api::lists::routes(),
        api::sets::routes(),
        api::zsets::routes(),
        api::streams::routes(),
        api::feeds::routes(),
        api::sorted::routes(),
        api::leaderboards::routes(),
        api::tables::routes(),
        api::keys::routes(),
        api::names::routes(),
        api::feed_entries::routes(),
        api::boards::routes(),
        events::routes(),
        api::timelines::routes(),
        #[cfg(feature = "search")]
        api::indexes::routes(),
        api::export::routes(),
        api::files::routes(),
        api::archives::routes(),
        api::jobs::routes(),
        api::backups::routes(),
    ];
    routes.into_iter().flatten().collect()
}
