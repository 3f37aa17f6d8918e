//! A wallet that a [restore](Operation::Restore) replaces, while clients read it and send its two credits again.
//!
//! The archive has the first credit, so a retry must not apply it again. The restore undoes the second, so a retry must.

use kvs_core::Database;
use serde_json::json;

use super::port::{Request, TIMEOUT_MS};
use crate::operations::Operation;
use crate::workloads::Context;

/// The wallet's key, which has the prefix of the restore, and its path.
const KEY: &str = "restored/http-wallet";
const PATH: &str = "/v1/registers/restored%2Fhttp-wallet";

/// A request for the wallet.
#[derive(Clone, Copy, Debug)]
pub(crate) enum WalletCall {
    /// The credit before the backup.
    SavedCredit,
    /// The credit after the backup.
    UndoneCredit,
    /// A read at any time after both credits.
    Read,
    /// A read after the restore has finished, and both credits were sent again.
    FinalRead,
}

impl WalletCall {
    /// Returns the request, and the bodies that its response may have.
    fn request(self, home: Database) -> (Request, &'static [&'static str]) {
        let credit = |key: &str, coins: i64| {
            let step = json!({ "increment": { "by": coins, "key": KEY } });
            Request::transaction(home, Some(key), &[step])
        };
        match self {
            Self::SavedCredit => (credit("saved", 100), &[r#"{"results":[{"sum":100}]}"#]),
            Self::UndoneCredit => (credit("undone", 7), &[r#"{"results":[{"sum":107}]}"#]),
            Self::Read => (Request::get(home, PATH), &["100", "107"]),
            Self::FinalRead => (Request::get(home, PATH), &["107"]),
        }
    }

    /// Makes one attempt, and fails unless it gets the right result. Does nothing in a scenario without the wallet.
    pub(crate) async fn send(self, context: &Context) -> Result<(), String> {
        let Some(port) = context.http.as_ref() else { return Ok(()) };
        let (request, bodies) = self.request(context.world.scenario.home());
        match port.send(&request, TIMEOUT_MS).await {
            Some(response) if bodies.contains(&response.body.as_str()) => Ok(()),
            response => Err(format!("{self:?} of the restored wallet got {response:?}")),
        }
    }
}

/// Makes a random call once the wallet has both credits, and describes a wrong response. The call may fail, but not because
/// of the wallet's data.
pub(super) async fn find_problem(context: &Context) -> Option<String> {
    use WalletCall::{Read, SavedCredit, UndoneCredit};

    let port = context
        .http
        .as_ref()
        .filter(|_| context.world.operations.is_prepared(Operation::Restore))?;
    let call = context.draw.pick([SavedCredit, UndoneCredit, Read, Read]);
    let (request, bodies) = call.request(context.world.scenario.home());
    let response = port.send(&request, TIMEOUT_MS).await?;
    let is_final = response.status == 200 || response.covers_all_attempts();
    let is_wrong = is_final && !bodies.contains(&response.body.as_str());
    is_wrong.then(|| format!("{call:?} of the restored wallet got {response:?}"))
}
