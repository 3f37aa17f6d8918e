//! Everything that a running node reloads: certificates, passwords, token keys, cluster keys and the log level.
//!
//! SIGHUP reloads each item separately. If its file is unusable, the node keeps what it had, logs the reason, and sets
//! `kvs_reload_failed` until a later reload succeeds. Certificates are also polled. The other files are not, so that an
//! operator can change several of them in one step.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use kvs::Kvs;
use kvs::cluster::ClusterKeyError;
use kvs::env::{Env, blocking};
use kvs_frontend::access::auth::Passwords;
use kvs_frontend::access::token::TokenKeys;
use kvs_frontend::access::users::Users;
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::message::one_line;
use kvs_frontend::parse::secret::{self, Secret};
use kvs_frontend::status::Node;
use tokio::signal::unix::Signal;
use tokio::time::sleep;

use super::certificates::CertificateFiles;
use super::cluster_keys::{self, ClusterKeys};
use super::logging::Logger;
use super::options::{self, ServeOptions};
use super::settings::Settings;

const TARGET: &str = "kvs::serve::reload";

/// The interval between checks of the certificate files.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The parts of a running node that can be reloaded.
pub(super) struct Reloader {
    pub(super) settings: Settings,
    /// The flags and environment variables, which override the config file.
    pub(super) options: ServeOptions,
    pub(super) node: Arc<dyn Node>,
    pub(super) users: Users,
    /// The passwords that `users` has.
    pub(super) passwords: Passwords,
    pub(super) token_keys: TokenKeys,
    pub(super) logger: Logger,
}

impl Reloader {
    /// Reloads on every SIGHUP, and keeps `certificates` up to date. Never returns.
    pub(super) async fn run(mut self, mut certificates: CertificateFiles, mut hangup: Signal) {
        let (clock, mut is_hangup) = (Env::system().clock, false);
        // Whether the last reload of each item failed.
        let mut failed = BTreeMap::from([("log-level", false)]);
        loop {
            if is_hangup {
                tracing::info!(target: TARGET, "SIGHUP: reloading certificates, passwords, keys and the log level");
                for (item, result) in self.reload().await {
                    if let Err(error) = &result {
                        let error = one_line(error);
                        tracing::error!(target: TARGET, item, %error, "reload failed; the previous value stays in use");
                    }
                    failed.insert(item, result.is_err());
                }
            }
            let now = Duration::from_millis(clock.now_ms());
            certificates = certificates.reload(now, is_hangup).await;
            failed.extend(certificates.failures());
            // A gauge that isn't set regularly is no longer exported.
            for (item, has_failed) in &failed {
                metrics::gauge!("kvs_reload_failed", "item" => *item).set(f64::from(*has_failed));
            }
            if is_hangup {
                let failures = failed.values().filter(|has_failed| **has_failed).count();
                tracing::info!(target: TARGET, failures, "reload finished; other settings need a restart");
            }
            is_hangup = tokio::select! {
                biased;
                _ = hangup.recv() => true,
                () = sleep(POLL_INTERVAL) => false,
            };
        }
    }

    /// Reloads each configured item, except the certificates.
    async fn reload(&mut self) -> Vec<(&'static str, Result)> {
        let mut results = Vec::new();
        if let Some(path) = self.options.config().cloned() {
            results.push(("log-level", self.reload_log_level(path).await));
        }
        if let Some(path) = self.settings.password_file.clone() {
            let reloaded = reload_password(&mut self.passwords.full, path, "--password-file");
            results.push(("password", reloaded.await));
        }
        if let Some(path) = self.settings.read_password_file.clone() {
            let reloaded =
                reload_password(&mut self.passwords.read_only, path, "--read-password-file");
            results.push(("read-password", reloaded.await));
        }
        self.users.set_passwords(self.passwords.clone());
        if let Some(path) = self.settings.token_key_file.clone() {
            results.push(("token-key", self.reload_token_keys(path).await));
        }
        if let Some(path) = self.settings.cluster_key_file.clone() {
            results.push(("cluster-key", self.reload_cluster_keys(path).await));
        }
        results
    }

    async fn reload_log_level(&mut self, config: PathBuf) -> Result {
        let level = reread(config, options::read).await?.0.log_level;
        match self.options.log_level() {
            None => self.logger.set_level(level.as_deref()),
            Some(fixed) => {
                if level.is_some_and(|level| level != *fixed) {
                    tracing::warn!(target: TARGET, "--log-level or KVS_LOG overrides log-level in the config file");
                }
                Ok(())
            }
        }
    }

    async fn reload_token_keys(&mut self, path: PathBuf) -> Result {
        let keys = reread(path, |path| TokenKeys::read(path, "--token-key-file")).await?;
        if self.token_keys.replace(&keys) {
            tracing::info!(target: TARGET, "reloaded the token keys");
        }
        Ok(())
    }

    async fn reload_cluster_keys(&mut self, path: PathBuf) -> Result {
        let alternate = self.settings.alt_cluster_key_file.clone();
        let keys = reread(path, move |path| {
            alternate.as_deref().map_or(Ok(()), check_regular)?;
            ClusterKeys::read(path, alternate.as_deref())
        });
        let keys = keys.await?;
        let kvs = self.node.kvs();
        let node = kvs.as_ref().and_then(Kvs::node).ok_or_else(|| {
            let starting = "the node is still starting; send SIGHUP once it serves, or restart it";
            Failure::Refused(starting.to_owned())
        })?;
        let before = node.cluster_keys();
        node.set_cluster_keys(keys.key(), keys.alternate()).await.map_err(|error| match error {
            ClusterKeyError::Invalid(error) => keys.invalid(error),
            error => Failure::Refused(error.to_string()),
        })?;
        if let Some(now) = node.cluster_keys() {
            let has_changed = before.as_ref() != Some(&now);
            let message = if has_changed {
                "reloaded the cluster keys"
            } else {
                "the cluster keys are unchanged"
            };
            cluster_keys::log(message, &now);
        }
        Ok(())
    }
}

async fn reload_password(
    current: &mut Option<Secret>,
    path: PathBuf,
    flag: &'static str,
) -> Result {
    let password = reread(path, move |path| secret::password_of(path, flag)).await?;
    let password = Some(Secret::from(&*password));
    if *current != password {
        *current = password;
        tracing::info!(target: TARGET, flag, "reloaded a password");
    }
    Ok(())
}

/// Runs `read` on the blocking pool, unless `path` is not a regular file.
async fn reread<T: Send + 'static>(
    path: PathBuf,
    read: impl FnOnce(&Path) -> Result<T> + Send + 'static,
) -> Result<T> {
    blocking(move || check_regular(&path).and_then(|()| read(&path))).await
}

/// Fails for anything but a regular or missing file. A pipe can be read only once, and a second read may block.
fn check_regular(path: &Path) -> Result {
    if path.metadata().is_ok_and(|file| !file.is_file()) {
        let name = path.display();
        return Err(Failure::Refused(format!("{name}: only regular files can be reloaded")));
    }
    Ok(())
}
