//! The flags that select and open an embedded store.

use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use kvs::{Backend, Kvs, Options};
use kvs_frontend::error::{Failure, Result};
use serde::Serialize;

use crate::paths;

/// The default data directory.
const DATA_DIR: &str = "data";

/// The demo's default directory. It is separate because a data directory must contain only its store.
const DEMO_DIR: &str = "demo-data";

/// The environment variable for `--data-dir`.
const DATA_DIR_ENV: &str = "KVS_DATA_DIR";

/// The location and options of an embedded store.
#[derive(Clone, Debug, Args)]
pub struct StoreArgs {
    /// Data directory of the store [default: data, or demo-data/<backend> for the demo]
    #[allow(rustdoc::invalid_html_tags, reason = "this is the text of `--help`")]
    #[arg(long, global = true, env = DATA_DIR_ENV, hide_env_values = true, value_name = "DIR")]
    #[arg(value_parser = paths::parser())]
    pub data_dir: Option<PathBuf>,

    /// Storage engine: rocksdb, fjall, leveldb, fs, or memory (only for `kvs serve`) [default: the existing store's, or
    /// the first of these that is compiled in]
    #[arg(long, global = true)]
    pub backend: Option<Backend>,

    /// When writes are synced to disk: always (before each reply), interval (every second) or os (left to the operating
    /// system) [default: always]
    #[arg(long, global = true, value_enum, ignore_case = true, hide_possible_values = true)]
    pub durability: Option<Durability>,
}

/// When writes are synced to disk.
#[derive(Clone, Copy, Debug, Default, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Durability {
    /// Before each reply.
    #[default]
    Always,
    /// Every second.
    Interval,
    /// Left to the operating system.
    Os,
}

impl StoreArgs {
    /// Opens the store for a command that writes, creating it if necessary.
    pub async fn open_or_create(&self) -> Result<Kvs> {
        self.open_in(self.dir()).await
    }

    /// Opens an existing store for a command that reads or deletes.
    pub async fn open(&self) -> Result<Kvs> {
        self.check_exists()?;
        self.open_in(self.dir()).await
    }

    /// Fails unless the data directory has a store.
    pub fn check_exists(&self) -> Result {
        self.check_persistent()?;
        let dir = self.dir();
        if !Options::exists(dir)? {
            let dir = dir.display();
            return Err(Failure::Refused(format!("there is no store in {dir} (--data-dir)")));
        }
        Ok(())
    }

    /// Opens the store even if a restore has left it incomplete, creating it if necessary.
    pub async fn open_for_restore(&self) -> Result<Kvs> {
        self.check_persistent()?;
        Ok(self.options().allow_incomplete(true).open(self.dir()).await?)
    }

    /// Defaults the data directory to `demo-data/<prefix><backend>`.
    pub fn for_demo(self, prefix: &str) -> Self {
        let built_in = || Backend::ALL.into_iter().find(|backend| backend.is_built_in());
        let backend = self.backend.or_else(built_in).map_or("none", Backend::name);
        let own = || Path::new(DEMO_DIR).join(format!("{prefix}{backend}"));
        Self { data_dir: Some(self.data_dir.unwrap_or_else(own)), ..self }
    }

    /// Returns the name of a store flag that was given on the command line, if any. Environment variables do not count.
    pub fn explicit_flag(&self) -> Option<&'static str> {
        let from_env =
            std::env::var_os(DATA_DIR_ENV).map(|dir| paths::expand_tilde(Path::new(&dir)));
        if self.data_dir.is_some() && self.data_dir != from_env {
            Some("--data-dir")
        } else if self.backend.is_some() {
            Some("--backend")
        } else {
            self.durability.map(|_| "--durability")
        }
    }

    /// Returns the data directory.
    pub fn dir(&self) -> &Path {
        self.data_dir.as_deref().unwrap_or(Path::new(DATA_DIR))
    }

    async fn open_in(&self, dir: &Path) -> Result<Kvs> {
        self.check_persistent()?;
        Ok(self.options().open(dir).await?)
    }

    fn check_persistent(&self) -> Result {
        if self.backend == Some(Backend::Memory) {
            let lost = "--backend memory would lose the data when this command exits; it is for `kvs serve`";
            return Err(Failure::Refused(lost.to_owned()));
        }
        Ok(())
    }

    /// Returns the options for opening the store.
    pub fn options(&self) -> Options {
        let durability = match self.durability.unwrap_or_default() {
            Durability::Always => kvs::Durability::Always,
            Durability::Interval => kvs::Durability::Interval,
            Durability::Os => kvs::Durability::Os,
        };
        let options = Options::new().durability(durability);
        match self.backend {
            Some(backend) => options.backend(backend),
            None => options,
        }
    }
}
