//! Numbered databases.

use async_trait::async_trait;
use kvs_core::{Batch, CallOptions, Database, Dba, DbaError, Key, Page, Result, Scan};

use crate::kvs::{Kvs, Mode};

impl Kvs {
    /// Returns a handle to one of the store's 16 databases, like Redis' `SELECT`. A new `Kvs` is in database 0.
    ///
    /// Each database has its own entities, files and full-text indexes. On a cluster, each of the databases 1 to 15 is in
    /// one bucket. A transaction can therefore include any of its keys, but the database must fit on one node.
    ///
    /// Records exist only in database 0: in another one, [`get`](Self::get), [`put`](Self::put) and the other calls on records
    /// fail with [`Unsupported`](DbaError::Unsupported). [`save`](Self::save), [`load`](Self::load),
    /// [`compact`](Self::compact) and [`shutdown`](Self::shutdown) always apply to the whole store.
    ///
    /// ```
    /// use kvs::{Database, Kvs};
    ///
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let kvs = Kvs::memory();
    /// let jobs = kvs.database(Database::try_from(1)?);
    /// jobs.increment("done", 7).await?;
    /// assert_eq!(kvs.register::<i64>("done").get().await?, None);
    /// assert_eq!(jobs.selected_database().number(), 1);
    /// # Ok::<(), kvs::Error>(()) }).unwrap();
    /// ```
    #[must_use]
    pub fn database(&self, database: Database) -> Self {
        Self { entities: self.entities.database(database), ..self.clone() }
    }

    /// Returns the [database](Self::database) of this handle.
    pub fn selected_database(&self) -> Database {
        self.entities.selected()
    }

    /// Fails outside database 0.
    pub(crate) fn check_records(&self) -> Result<()> {
        if self.selected_database().is_zero() { Ok(()) } else { Err(no_records()) }
    }

    /// Like [`check_records`](Self::check_records), but also fails if an embedded restore has closed keys under `prefix`.
    pub(crate) fn check_records_under(&self, prefix: &[u8]) -> Result<()> {
        self.check_records()?;
        match &self.mode {
            Mode::Embedded { gate, .. } => gate.check_prefix(Database::ZERO, prefix),
            #[cfg(any(feature = "cluster", feature = "client"))]
            _ => Ok(()),
        }
    }
}

fn no_records() -> DbaError {
    DbaError::Unsupported {
        operation: "access to records",
        on: "in databases 1 to 15; use a register, or database 0",
    }
}

/// The records of databases 1 to 15, which refuse every call.
pub(crate) struct NoRecords;

#[async_trait]
impl Dba for NoRecords {
    async fn get_with(&self, _: &Key, _: &CallOptions) -> Result<Option<Vec<u8>>> {
        Err(no_records())
    }

    async fn put_with(&self, _: &Key, _: Vec<u8>, _: &CallOptions) -> Result<()> {
        Err(no_records())
    }

    async fn delete_with(&self, _: &Key, _: &CallOptions) -> Result<()> {
        Err(no_records())
    }

    async fn write_with(&self, _: &[u8], _: Batch, _: &CallOptions) -> Result<()> {
        Err(no_records())
    }

    async fn scan_with(&self, _: &[u8], _: &Scan, _: &CallOptions) -> Result<Page> {
        Err(no_records())
    }
}
