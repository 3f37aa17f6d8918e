//! The state of the HTTP port.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use axum::body::Bytes;
use axum::http::HeaderMap;
use kvs::internal::ReplyCache;
use kvs_frontend::access::auth::Passwords;
use kvs_frontend::access::token::TokenKeys;
use kvs_frontend::access::users::Users;
use kvs_frontend::parse::id_window::IdWindow;
use kvs_frontend::port::command_line::CommandLineSlot;
use kvs_frontend::status::Node;
use kvs_frontend::status::diagnostics::Diagnostics;
use kvs_transfer::location::{KeyFile, Location, S3Options};
use tokio::sync::Semaphore;

use super::events::{STREAMS_DEFAULT, Streams};
use super::idempotency::memory::MemoryKeys;
use super::jobs::Jobs;
use super::memory_budget::{MemoryBudget, transfers_max};
use super::transactions::forward::Forwarding;
use crate::telemetry::Telemetry;

/// The state that all handlers share.
pub(crate) type App = Arc<AppState>;

/// The headers and bodies of successful responses, for reads that [share them](super::max_age).
pub(super) type Responses = ReplyCache<(HeaderMap, Bytes)>;

/// The content of an [`App`].
pub(crate) struct AppState {
    pub(super) node: Arc<dyn Node>,
    pub(super) telemetry: Telemetry,
    pub(super) diagnostics: Arc<Diagnostics>,
    pub(super) jobs: Jobs,
    /// The directory of backup archives.
    pub(super) archives: Arc<Path>,
    /// The destination of scheduled backups, unless that is a command.
    pub(super) backups: Option<Arc<(Location, S3Options)>>,
    /// Encrypts the archives of save jobs, and decrypts those of load jobs.
    pub(super) backup_keys: Option<KeyFile>,
    pub(super) budget: MemoryBudget,
    pub(super) responses: Responses,
    /// A permit for each [transfer](super::transfer).
    pub(super) transfers: Arc<Semaphore>,
    /// The window of the idempotency keys that clients send.
    pub(super) id_window: IdWindow,
    /// The idempotency keys of administrative requests.
    pub(super) admin_keys: MemoryKeys,
    pub(super) streams: Arc<Streams>,
    pub(super) command_line: CommandLineSlot,
    /// Set once the node has joined a ring.
    pub(super) transactions: OnceLock<Forwarding>,
    pub(super) token_keys: TokenKeys,
    pub(super) users: Users,
}

impl AppState {
    /// Describes the stall of the node's disk, if there is one. It never blocks.
    pub(crate) fn stall(&self) -> Option<String> {
        self.node.kvs()?.node()?.disk().stall
    }

    /// Creates the state for `node`, with backups in the directory `archives`.
    pub(crate) fn new(node: Arc<dyn Node>, archives: PathBuf) -> Self {
        Self {
            node,
            telemetry: Telemetry::default(),
            diagnostics: Arc::default(),
            jobs: Jobs::new(),
            archives: archives.into(),
            backups: None,
            backup_keys: None,
            budget: MemoryBudget::default(),
            responses: Responses::default(),
            transfers: Arc::new(Semaphore::new(transfers_max())),
            id_window: IdWindow::default(),
            admin_keys: MemoryKeys::default(),
            streams: Arc::new(Streams::new(STREAMS_DEFAULT as usize)),
            command_line: CommandLineSlot::default(),
            transactions: OnceLock::new(),
            token_keys: TokenKeys::default(),
            users: Passwords::default().into(),
        }
    }
}
