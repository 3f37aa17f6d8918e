//! Garbage collection of the chunks of files that clients have deleted or replaced.

use kvs::{Files, env};

/// Deletes the directory's unreferenced chunks in the background. If that fails, the next call deletes them.
pub fn collect_garbage(files: Files) {
    env::spawn(async move {
        if let Err(error) = files.cleanup().await {
            tracing::debug!(target: "kvs::frontend::file_gc", %error, "file garbage collection failed; the next run will retry");
        }
    });
}
