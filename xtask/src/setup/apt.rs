//! Installs packages on Debian-based systems, without ever prompting for a password.

use std::process::Command;

use crate::sh::{self, Result};

/// Waits up to five minutes for a concurrent installation to finish.
const WAIT_FOR_OTHERS: &str = "DPkg::Lock::Timeout=300";

/// A way to run `apt-get` as root.
pub(crate) struct Apt {
    /// The command prefix, such as `sudo`.
    prefix: &'static [&'static str],
}

impl Apt {
    /// Returns `None` if `apt-get` is missing, or can't be run as root.
    pub(crate) fn find() -> Option<Self> {
        sh::ask(Command::new("apt-get").arg("--version"))?;
        if sh::ask(Command::new("id").arg("-u"))? == "0" {
            return Some(Self { prefix: &["env"] });
        }
        sh::ask(Command::new("sudo").args(["-n", "true"]))?;
        Some(Self { prefix: &["sudo", "-n", "env"] })
    }

    /// Installs packages by name.
    pub(crate) fn install(&self, packages: &[&str]) -> Result {
        // An outdated package list may still work. If it doesn't, the installation reports that.
        if let Err(sh::Error::Message(why)) = sh::run(&mut self.command(&["update"])) {
            eprintln!("warning: {why}");
        }
        sh::run(self.command(&["install", "-y", "--no-install-recommends"]).args(packages))
    }

    fn command(&self, args: &[&str]) -> Command {
        let apt_get = ["DEBIAN_FRONTEND=noninteractive", "apt-get", "-o", WAIT_FOR_OTHERS];
        let mut words = self.prefix.iter().chain(&apt_get);
        let mut command = Command::new(words.next().unwrap_or(&"env"));
        command.args(words).args(args);
        command
    }
}
