//! The simulated data directory, as a repair sees it.

use std::io;
use std::sync::Arc;

use kvs_core::engine::{Engine, EngineError, EngineResult, Volume};
use kvs_core::internal::disk::Loss;

use super::{Damage, Room, Rows, SimDisk, State};

impl SimDisk {
    /// Opens the engine. It begins a new log, and accepts writes again after a failed compaction.
    pub(crate) fn reopen(&self) -> Self {
        let mut state = self.state.lock();
        state.synced.clear();
        state.spare = None;
        state.directory.damage.blocks_writes = false;
        self.clone()
    }

    /// Replaces the engine's files with intact ones that hold `rows`.
    pub(super) fn replace_engine(&self, rows: Rows) {
        let mut state = self.state.lock();
        state.directory.rows = rows;
        state.directory.damage = Damage::default();
        state.clear_log();
        self.mints.orphan();
    }
}

impl State {
    /// Fails if not even the reserve is left for a file outside the engine.
    fn check_file_space(&mut self) -> io::Result<()> {
        if self.room == Room::Nothing {
            self.refused += 1;
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }
}

impl Volume for SimDisk {
    fn loss(&self) -> Loss {
        self.state.lock().directory.loss
    }

    fn forget_loss(&self) -> io::Result<()> {
        self.state.lock().directory.loss = Loss::None;
        Ok(())
    }

    fn read_vital(&self) -> Option<Vec<u8>> {
        self.state.lock().directory.vital.clone()
    }

    fn write_vital(&self, bytes: &[u8], appends: bool) -> io::Result<()> {
        let mut state = self.state.lock();
        state.check_file_space()?;
        let vital = &mut state.directory.vital;
        if appends {
            vital.as_mut().ok_or(io::ErrorKind::NotFound)?.extend_from_slice(bytes);
        } else {
            *vital = Some(bytes.to_vec());
        }
        Ok(())
    }

    fn create_spare(&self) -> EngineResult<Box<dyn Engine>> {
        let mut state = self.state.lock();
        state.check_file_space().map_err(EngineError::read)?;
        let spare = Self { state: Arc::default(), ..self.clone() };
        state.spare = Some(spare.clone());
        Ok(Box::new(spare))
    }

    fn remove_spare(&self) -> io::Result<()> {
        self.state.lock().spare = None;
        Ok(())
    }

    fn install_spare(&self) -> io::Result<()> {
        let spare = self.state.lock().spare.take().ok_or(io::ErrorKind::NotFound)?;
        self.replace_engine(std::mem::take(&mut spare.state.lock().directory.rows));
        Ok(())
    }

    fn open(&self) -> EngineResult<Box<dyn Engine>> {
        Ok(Box::new(self.reopen()))
    }

    fn remove_damaged(&self) -> io::Result<()> {
        Ok(())
    }
}
