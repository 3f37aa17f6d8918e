//! Finds out whether a run belongs to a directory, so that a server can check a client's access to its chunks.

use serde::{Deserialize, Serialize};

use super::command::{DirectoryAnswer, DirectoryCommand, Found, Step};
use super::rows::{FileId, Garbage, extent_position, run_of};
use super::{Files, Result};
use crate::page::RowRef;

/// The row by which a directory refers to a run: an extent, or else the run's garbage marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunRef {
    /// The run's id.
    pub run: FileId,
    /// The extent's file, and its offset in that file.
    extent: Option<(FileId, u64)>,
}

impl RunRef {
    /// Refers to the marker of a run that is not committed.
    pub fn marker(run: FileId) -> Self {
        Self { run, extent: None }
    }

    /// Returns the reference in a row of a directory, if there is one.
    pub fn in_row(row: RowRef<'_>) -> Option<Self> {
        Some(Self { run: run_of(row).ok()??, extent: extent_position(row) })
    }
}

/// The state of a run in its directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunState {
    /// Its chunks are being uploaded.
    Pending,
    /// It is part of a file.
    Committed,
    /// Its upload has failed, or its file is deleted.
    Garbage,
}

#[doc(hidden)]
impl Files {
    /// Returns the state of a run, or `None` if this directory doesn't have that reference to it.
    pub async fn run_state(&self, RunRef { run, extent }: RunRef) -> Result<Option<RunState>> {
        let Some((file, start)) = extent else {
            return Ok(match self.directory.marker(run).await? {
                Some(Garbage::Pending { .. }) => Some(RunState::Pending),
                Some(Garbage::Abandoned) => Some(RunState::Garbage),
                // That marker has the id of a file.
                Some(Garbage::Dropped) | None => None,
            });
        };
        if self.directory.extent_at(file, start).await?.is_none_or(|(_, it)| it.run != run) {
            return Ok(None);
        }
        let is_dropped = self.directory.marker(file).await? == Some(Garbage::Dropped);
        Ok(Some(if is_dropped { RunState::Garbage } else { RunState::Committed }))
    }

    /// Returns whether `run` has chunks, whichever directory it belongs to.
    pub async fn has_chunks(&self, run: FileId) -> Result<bool> {
        Ok(self.chunks.exist(run).await?)
    }
}

#[doc(hidden)]
impl DirectoryCommand {
    /// Returns the id of the upload that the command begins, renews, commits or abandons.
    pub fn upload_mut(&mut self) -> Option<&mut FileId> {
        match &mut self.0 {
            Step::Begin { run, .. } | Step::Renew { run, .. } | Step::Abandon { run } => Some(run),
            Step::Commit { staged, .. } => staged.as_mut().map(|staged| &mut staged.run),
            Step::CommitIf { staged, .. } | Step::CommitIfUnchanged { staged, .. } => {
                Some(&mut staged.run)
            }
            _ => None,
        }
    }

    /// Returns whether the command adds its upload to the directory. The others need it to be pending.
    pub fn adds_upload(&self) -> bool {
        matches!(self.0, Step::Begin { .. } | Step::Abandon { .. })
    }

    /// Returns the runs that `answer`, the reply to this command, reveals.
    pub fn runs_in(&self, DirectoryAnswer(answer): &DirectoryAnswer) -> Vec<RunRef> {
        let (file, extents) = match (&self.0, answer) {
            (Step::Extent { file, .. }, Found::Extent(extent)) => (*file, extent.as_slice()),
            (Step::Extents { file, .. }, Found::Extents(extents)) => (*file, extents.as_slice()),
            (_, Found::Garbage(markers)) => {
                let runs = markers.iter().filter(|(_, marker)| *marker != Garbage::Dropped);
                return runs.map(|(run, _)| RunRef::marker(*run)).collect();
            }
            _ => return Vec::new(),
        };
        let refs =
            extents.iter().map(|(start, it)| RunRef { run: it.run, extent: Some((file, *start)) });
        refs.collect()
    }
}
