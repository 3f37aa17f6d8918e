//! Arguments of `kvs ring`.

use clap::{ArgGroup, Args, Subcommand};
use kvs::Database;
use kvs::cluster::QuorumSetting;

#[derive(Debug, Subcommand)]
pub(crate) enum RingCommand {
    /// Print the server's view of the ring and its members
    ///
    /// "safe to stop" says whether one node can be stopped now. Wait for it between the steps of a rolling restart.
    ///
    /// "share" is the member's percentage of all replicas. "hints" counts the writes that the server holds for the
    /// member until it is reachable again. With --json, prints the server's reply unchanged.
    Status,
    /// Dry run: show how much data a change would move
    #[command(subcommand)]
    Plan(PlanCommand),
    /// Change the quorum, and rebalance data if the replica count changes
    Quorum {
        /// Replica count, write quorum and read quorum, e.g. 3,2,2; or `auto` to follow the members
        #[arg(value_name = "N,W,R")]
        quorum: QuorumSetting,
    },
    /// Decommission a node, whether it is up or down
    ///
    /// Its data is first moved to the other nodes while the ring keeps serving; `kvs ring status` shows the progress.
    /// Stop the node once it is no longer listed as a member.
    Leave {
        /// Node name or ID
        #[arg(value_name = "NODE")]
        node: String,
    },
    /// Forcibly remove a node that is permanently lost, together with its data
    ///
    /// The node stops counting towards quorums immediately, and its replicas are rebuilt from the other nodes. Use this
    /// when too few nodes remain to write or to reach consensus; otherwise use `kvs ring leave`. Never restart the node
    /// with its old data directory.
    Remove {
        /// Node name or ID
        #[arg(value_name = "NODE")]
        node: String,
        /// Confirm that data held only by this node may be lost
        #[arg(long)]
        accept_loss: bool,
    },
    /// Change a node's weight or zone, and rebalance data accordingly
    Place(PlaceArgs),
    /// Cancel the rebalance that is in progress
    ///
    /// Buckets that have already moved stay on their new nodes, and the rest stay on their old nodes. A leaving node
    /// remains a member. A change of the replica count or the quorum is rolled back completely.
    Cancel,
    /// Show or set the database that the Redis port serves as database 0
    ///
    /// Use this for a Redis client that can't select a database, but needs transactions or scripts on arbitrary keys.
    /// On a cluster, only databases 1 to 15 allow those, and each of them must fit on one node.
    ///
    /// Rust, HTTP and this command line still use the real database numbers.
    RedisDatabase {
        /// The database, from 1 to 15; 0 restores the default
        // The id `database` would also set the global `--db`.
        #[arg(id = "served", value_name = "N")]
        database: Option<Database>,
        /// Also move the keys of database 0 to that database, and wait until they have moved; the ring keeps serving
        #[arg(long = "move", requires = "served")]
        moves: bool,
    },
    /// Reset the ring's time to that of the system clocks
    ///
    /// The ring's time never goes back automatically. Run this after you have corrected clocks that were far ahead.
    /// Keys that expired only because of the wrong time may reappear.
    ResetClock,
    /// Verify the checksums of all members' data now, and wait for the repair of any damage
    ///
    /// The ring keeps serving, and the scrub continues if this command is interrupted. Exits with 1 if damage remains, or
    /// if a member was not scrubbed.
    Scrub {
        /// Then delete the records that the connected node can't read, and every key of which it can't read a part; only
        /// for a node without replicas. Run the command without this flag first, to see what would be deleted
        #[arg(long)]
        accept_loss: bool,
    },
    /// List the transactions that have locked keys for over a second, and what they wait for
    ///
    /// A transaction across buckets is decided in its home bucket. While that bucket has no majority, the transaction's
    /// keys in the other buckets stay locked.
    Transactions,
    /// Finish the blocked transactions, and print whether each has committed or was aborted
    ///
    /// Only its home bucket can decide a transaction. If that bucket has no majority, the command changes nothing, and
    /// names the nodes to start. If they are permanently lost, list them in --accept-loss. The command refuses even
    /// then if a blocked transaction could stay incomplete.
    Resolve {
        /// Remove these nodes from the ring for good, and lose the data that only they hold. Give exactly the names that the
        /// command prints without this flag, separated by commas
        #[arg(long, value_name = "NODES", value_delimiter = ',')]
        accept_loss: Vec<String>,
    },
    /// DANGER: make the stopped node in --data-dir the only voter of the layout's Raft group
    ///
    /// Run this on exactly one node, and only when a majority of the voters is permanently lost, never when they are
    /// just down or unreachable. Without --majority-is-lost-for-good, the command only prints the state in the data
    /// directory.
    ///
    /// Layout changes that this node has not received are lost, but records are not modified. The surviving nodes adopt
    /// the new configuration when they contact this one. Never restart the lost voters with their old data directories.
    RecoverVoters {
        /// Confirm that a majority of the voters will never come back
        #[arg(long)]
        majority_is_lost_for_good: bool,
    },
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("place").required(true).multiple(true).args(["weight", "zone"]))]
pub(crate) struct PlaceArgs {
    /// Node name or ID
    #[arg(value_name = "NODE")]
    pub(crate) node: String,
    /// Relative share of the data, from 1 to 1000; a node's default is 100
    #[arg(long, value_name = "N")]
    pub(crate) weight: Option<u32>,
    /// Failure domain, e.g. a rack or an availability zone
    #[arg(long, value_name = "ZONE")]
    pub(crate) zone: Option<String>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum PlanCommand {
    /// Plan the join of a new node
    Join {
        /// The new node's relative share of the data, from 1 to 1000
        #[arg(long, value_name = "N")]
        weight: Option<u32>,
        /// The new node's failure domain
        #[arg(long, value_name = "ZONE")]
        zone: Option<String>,
    },
    /// Plan a change of a node's weight or zone
    Place(PlaceArgs),
    /// Plan the decommissioning of a node
    Leave {
        /// Node name or ID
        #[arg(value_name = "NODE")]
        node: String,
    },
    /// Plan a change of the quorum
    Quorum {
        /// Replica count, write quorum and read quorum, e.g. 3,2,2; or `auto` to follow the members
        #[arg(value_name = "N,W,R")]
        quorum: QuorumSetting,
    },
}
