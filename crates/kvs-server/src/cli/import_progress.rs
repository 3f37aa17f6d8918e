//! Draws the progress of an import.

use indicatif::ProgressBar;
use kvs_transfer::export::{Progress, Update};

/// Returns a callback that draws an import's progress on `bar`.
pub(crate) fn callback(bar: ProgressBar) -> Progress {
    Progress::new(move |update| match update {
        Update::Total(total) => bar.set_length(total),
        Update::Position(position) => bar.set_position(position),
        Update::Checking => bar.set_message("checking"),
        Update::Importing => {
            bar.set_message("importing");
            bar.reset_eta();
        }
    })
}
