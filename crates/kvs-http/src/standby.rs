//! Refuses writes on a standby before their bodies are read. The store would refuse them too, but only once they change something.

use axum::http::request::Parts;
use kvs::DbaError;
use kvs_frontend::cluster::is_standby;

use super::app::App;
use super::idempotency;
use super::response::ApiResult;
use super::route::{Needs, Route};

/// What a standby does with the requests of a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OnStandby {
    /// The route reads or administers, or its handler decides.
    Served,
    /// Readers send this declaration too. It fails only if it changes something.
    Tried,
    Refused,
}

impl OnStandby {
    pub(super) fn of(route: &Route) -> Self {
        match route.id {
            "declare_board" | "create_table" | "create_index" => Self::Tried,
            _ if route.is_write() && matches!(route.needs, Needs::Write | Needs::Key(_)) => {
                Self::Refused
            }
            _ => Self::Served,
        }
    }

    pub(super) fn check(self, app: &App, head: &mut Parts) -> ApiResult<()> {
        if self == Self::Served || !app.node.kvs().is_some_and(|kvs| is_standby(&kvs)) {
            return Ok(());
        }
        if self == Self::Refused {
            return Err(DbaError::Standby.into());
        }
        // Storing the key would be a write, and a declaration is safe to repeat.
        head.headers.remove(idempotency::HEADER);
        Ok(())
    }
}
