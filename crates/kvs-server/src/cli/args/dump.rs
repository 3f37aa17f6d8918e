//! Arguments of `kvs dump`.

use clap::Subcommand;

#[cfg(feature = "server")]
use super::pins::{PinArgs, ScheduledArchiveArgs};
#[cfg(feature = "server")]
use super::point_in_time::{ChangesArgs, ReplayArgs, ResolveArgs};
use super::{ListBackupsArgs, RestoreArgs, SaveArgs, VerifyArgs};

#[derive(Debug, Subcommand)]
pub(crate) enum DumpCommand {
    /// Back up the whole store, with all databases, to a zip archive in a file, a pipe or S3
    ///
    /// The backup is a point-in-time snapshot, and writes continue. A cluster that uses the fs or leveldb backend
    /// cannot take snapshots. It refuses writes until the backup is done, unless you add --online.
    ///
    /// An existing archive is replaced only when the new one is complete. For a pipe or S3, the archive is first written
    /// to TMPDIR. S3 credentials come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
    ///
    /// With --backup-key-file, the archive is written to TMPDIR too, and encrypted on its way to LOCATION.
    Save(SaveArgs),
    /// List the archives in a directory or under an S3 prefix, oldest first
    ///
    /// If the location has a continuous backup, the spans of time that it can restore are listed before the archives.
    /// Forks and missing objects are reported on stderr. To find damage too, use `kvs dump verify`.
    List(ListBackupsArgs),
    /// Show the state of a cluster's scheduled and continuous backups, or of a standby; needs --connect
    #[cfg(feature = "server")]
    Status,
    #[cfg(feature = "server")]
    #[command(visible_alias = "base")]
    Now(super::promote::NowArgs),
    /// Verify an archive, and then restore all or part of it
    ///
    /// Restored keys overwrite those with the same names, and other data stays unless you add --replace. An archive from a
    /// pipe or S3 is first copied to TMPDIR. If a restore is interrupted, run it again.
    ///
    /// With --until, a continuous backup is first replayed to an archive in TMPDIR, as by `kvs dump replay`.
    Load(RestoreArgs),
    /// List the flushes in a continuous backup, and the changes to some keys, to find the time to restore
    ///
    /// Without --name or --prefix, only flushes are listed. To undo a change, restore to a millisecond before its time.
    /// Changes to plain records are not listed. Needs no store.
    #[cfg(feature = "server")]
    Changes(ChangesArgs),
    /// Write an ordinary archive of any time in a continuous backup; needs no store
    ///
    /// The log is replayed onto its base, the last scheduled backup before that time. If that base is damaged, an
    /// older one is used. Plain records may lack their last seconds of writes.
    /// TMPDIR needs space for twice the uncompressed base and log.
    #[cfg(feature = "server")]
    Replay(ReplayArgs),
    /// Read a whole archive or continuous backup, check it for damage, and show what it holds; needs no store
    ///
    /// If LOCATION is a directory or an S3 prefix, all bases and segments of its continuous backup are read and checked.
    ///
    /// The exit status is 0 if the backup is intact. It is 1 if an object is damaged, missing or unreadable, if a fork is
    /// unresolved, or if the backup is older than --max-age. It is 2 for wrong arguments, and 3 if the directory or prefix
    /// has no continuous backup. If such an S3 prefix has no final slash, it counts as a missing archive, with status 1.
    Verify(VerifyArgs),
    /// Choose the side of a fork that a continuous backup keeps; needs no store
    ///
    /// A backup forks if a copy of the cluster ships to the same location, or if the cluster starts from older disks.
    /// Restores and standbys then follow the side that you choose, and retention may delete the other side. Until it has
    /// done so, you can choose again.
    ///
    /// First stop the unwanted copy, or give it another --backup-to. Otherwise the backup forks again.
    #[cfg(feature = "server")]
    Resolve(ResolveArgs),
    /// Keep retention from deleting a scheduled backup; needs no store
    ///
    /// The pin is an empty file beside the archive, and replaces the archive's earlier pins.
    #[cfg(feature = "server")]
    Pin(PinArgs),
    /// Let retention delete a pinned backup again; needs no store
    #[cfg(feature = "server")]
    Unpin(ScheduledArchiveArgs),
    /// Open a cluster or a store again after an interrupted `kvs dump load`, keeping the partly restored data
    Abort,
    /// Create a key for --backup-key-file; needs no store
    ///
    /// The file is an age identity file, so `age -d -i FILE` also decrypts an archive. To rotate, append a new key to the
    /// file on all nodes and standbys, and then move it to the top. Keep the old key for as long as its backups.
    #[cfg(feature = "server")]
    Keygen {
        /// The file to create; it must not exist
        #[arg(value_parser = kvs_terminal::paths::parser())]
        file: std::path::PathBuf,
    },
    #[cfg(feature = "server")]
    Promote(super::promote::PromoteArgs),
    #[cfg(feature = "server")]
    Switch(super::promote::SwitchArgs),
    #[cfg(feature = "server")]
    Resume(super::promote::ResumeArgs),
}
