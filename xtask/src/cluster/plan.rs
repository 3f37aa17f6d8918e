//! The settings of a local cluster, and its files on disk.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::options::UpOptions;
use crate::backend::Backend;
use crate::sh::{Error, Result};

/// The name of the settings file.
const FILE: &str = "cluster.json";
/// The default first port.
const BASE_PORT: u16 = 4343;
/// The number of ports per node.
const PORTS: u16 = 3;

/// A cluster's directory and settings.
pub(super) struct Plan {
    pub(super) dir: PathBuf,
    pub(super) settings: Settings,
}

/// The options that the cluster was created with.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Settings {
    pub(super) nodes: u16,
    /// `None` if the quorum follows the members.
    pub(super) quorum: Option<String>,
    pub(super) backend: Backend,
    pub(super) base_port: u16,
    pub(super) args: Vec<String>,
}

/// The paths and ports of one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Node {
    /// The node's name, such as `n1`.
    pub(super) name: String,
    /// The data directory.
    pub(super) data: PathBuf,
    /// The log file.
    pub(super) log: PathBuf,
    /// The pid file.
    pub(super) pid: PathBuf,
    /// The port for other nodes.
    pub(super) rpc: u16,
    /// The port for Redis clients.
    pub(super) resp: u16,
    /// The HTTP port.
    pub(super) http: u16,
}

impl Settings {
    fn new(options: &UpOptions) -> Self {
        Self {
            nodes: options.nodes.unwrap_or(3),
            quorum: options.quorum.clone(),
            backend: options.backend.unwrap_or(Backend::Rocksdb),
            base_port: options.base_port.unwrap_or(BASE_PORT),
            args: options.args.clone(),
        }
    }

    /// Returns the first flag in `options` that conflicts with these settings.
    fn conflicting_flag(&self, options: &UpOptions) -> Option<&'static str> {
        let same = |differs: bool, flag| differs.then_some(flag);
        same(options.nodes.is_some_and(|nodes| nodes != self.nodes), "--nodes")
            .or(same(options.quorum.is_some() && options.quorum != self.quorum, "--quorum"))
            .or(same(options.backend.is_some_and(|it| it != self.backend), "--backend"))
            .or(same(options.base_port.is_some_and(|it| it != self.base_port), "--base-port"))
            .or(same(
                !options.args.is_empty() && options.args != self.args,
                "the arguments after --",
            ))
    }
}

impl Plan {
    /// Returns the existing cluster in `dir`, or else a new one.
    ///
    /// # Errors
    /// Fails if the options conflict with the existing cluster.
    pub(super) fn for_up(dir: &Path, options: &UpOptions) -> Result<Self> {
        let plan = |settings| Self { dir: dir.to_owned(), settings };
        let existing = read(dir)?.map(plan);
        // Without data, the options can't conflict with anything.
        let Some(plan) = existing.filter(|plan| plan.nodes().any(|node| node.data.exists())) else {
            let plan = plan(Settings::new(options));
            plan.check_port_range()?;
            return Ok(plan);
        };
        let settings = &plan.settings;
        if let Some(flag) = settings.conflicting_flag(options) {
            return Err(Error::Message(format!(
                "{flag}: {} holds a cluster with other settings ({} nodes, quorum {}, {}, ports from {}); \
                 delete it with `cargo xtask cluster down --wipe`, or choose another directory with --dir",
                dir.display(),
                settings.nodes,
                settings.quorum.as_deref().unwrap_or("auto"),
                settings.backend.name(),
                settings.base_port
            )));
        }
        Ok(plan)
    }

    /// Loads the existing cluster in `dir`.
    pub(super) fn load(dir: &Path) -> Result<Self> {
        let none = || {
            let dir = dir.display();
            Error::Message(format!(
                "there is no cluster in {dir}; `cargo xtask cluster up` creates one"
            ))
        };
        Ok(Self { dir: dir.to_owned(), settings: read(dir)?.ok_or_else(none)? })
    }

    /// Saves the settings, so that the cluster can be restarted.
    pub(super) fn save(&self) -> Result {
        let json = serde_json::to_string_pretty(&self.settings)
            .map_err(|e| Error::Message(format!("{FILE}: {e}")))?;
        let path = self.dir.join(FILE);
        fs::create_dir_all(&self.dir).map_err(|e| Error::at(&self.dir, e))?;
        fs::write(&path, json + "\n").map_err(|e| Error::at(&path, e))
    }

    /// Returns all nodes.
    pub(super) fn nodes(&self) -> impl Iterator<Item = Node> {
        (0..self.settings.nodes).map(|index| {
            let name = format!("n{}", index + 1);
            let port = self.settings.base_port.saturating_add(PORTS * index);
            Node {
                data: self.dir.join(&name),
                log: self.dir.join(format!("{name}.log")),
                pid: self.dir.join(format!("{name}.pid")),
                rpc: port,
                resp: port.saturating_add(1),
                http: port.saturating_add(2),
                name,
            }
        })
    }

    /// Returns the node with this number, counted from 1.
    pub(super) fn node(&self, number: u16) -> Result<Node> {
        let nodes = self.settings.nodes;
        let node = number.checked_sub(1).and_then(|index| self.nodes().nth(index.into()));
        node.ok_or_else(|| {
            Error::Message(format!("node {number}: the nodes are numbered 1 to {nodes}"))
        })
    }

    /// Deletes the cluster's files, and no others.
    pub(super) fn wipe(&self) -> Result {
        for node in self.nodes() {
            ignore_missing(&node.data, fs::remove_dir_all(&node.data))?;
            ignore_missing(&node.log, fs::remove_file(&node.log))?;
            ignore_missing(&node.pid, fs::remove_file(&node.pid))?;
        }
        let file = self.dir.join(FILE);
        ignore_missing(&file, fs::remove_file(&file))?;
        // This fails, as intended, if the directory contains other files.
        let _ = fs::remove_dir(&self.dir);
        Ok(())
    }

    fn check_port_range(&self) -> Result {
        let last = u32::from(self.settings.base_port)
            + u32::from(PORTS) * u32::from(self.settings.nodes)
            - 1;
        if last > u32::from(u16::MAX) {
            return Err(Error::Message(format!("--base-port: the last port would be {last}")));
        }
        Ok(())
    }
}

fn read(dir: &Path) -> Result<Option<Settings>> {
    let path = dir.join(FILE);
    match fs::read_to_string(&path) {
        Ok(json) => serde_json::from_str(&json).map(Some).map_err(|e| Error::at(&path, e)),
        Err(e) if e.kind() == ErrorKind::NotFound => Ok(None),
        Err(e) => Err(Error::at(&path, e)),
    }
}

fn ignore_missing(path: &Path, removed: std::io::Result<()>) -> Result {
    match removed {
        Err(e) if e.kind() != ErrorKind::NotFound => Err(Error::at(path, e)),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(nodes: Option<u16>, base_port: Option<u16>) -> UpOptions {
        UpOptions {
            nodes,
            quorum: None,
            backend: None,
            base_port,
            dir: None,
            patience: 1,
            args: Vec::new(),
        }
    }

    #[test]
    fn nodes_have_three_ports_in_a_row() {
        let plan = Plan { dir: "d".into(), settings: Settings::new(&options(Some(5), None)) };
        let ports: Vec<_> =
            plan.nodes().flat_map(|node| [node.rpc, node.resp, node.http]).collect();
        assert_eq!(ports, (4343..4343 + 15).collect::<Vec<_>>());
        assert_eq!(plan.node(5).unwrap().name, "n5");
        assert!(plan.node(0).is_err() && plan.node(6).is_err());
        let high = Plan { settings: Settings::new(&options(Some(2), Some(65_531))), ..plan };
        assert!(high.check_port_range().is_err());
    }

    #[test]
    fn an_existing_cluster_keeps_its_settings() {
        let settings = Settings::new(&options(Some(5), None));
        assert_eq!(settings.conflicting_flag(&options(None, None)), None);
        assert_eq!(settings.conflicting_flag(&options(Some(5), Some(4343))), None);
        assert_eq!(settings.conflicting_flag(&options(Some(4), None)), Some("--nodes"));
        assert_eq!(settings.conflicting_flag(&options(None, Some(1))), Some("--base-port"));
    }
}
