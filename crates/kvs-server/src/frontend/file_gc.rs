//! What files leave behind that were deleted or replaced through a server.

use kvs::{Files, env};

/// Has the room of it given back, in the background. Should that fail, the next time does it.
pub(crate) fn clean(files: Files) {
    env::spawn(async move {
        if let Err(error) = files.cleanup().await {
            tracing::debug!(%error, "what is left of files is removed another time");
        }
    });
}
