//! `kvs ring`.

use clap::{ArgGroup, Args, Subcommand};
use kvs::cluster::Quorum;

#[derive(Debug, Subcommand)]
pub(crate) enum RingCommand {
    /// Prints the ring and its members, as the server sees them
    ///
    /// "safe to stop" says whether one node can be stopped now: wait for it between the steps of a
    /// rolling restart.
    ///
    /// The share is the part of all replicas that a member holds; hints are writes that the server
    /// keeps for it until it is back. With --json: what the server says, as it is.
    Status,
    /// Tells what a change would move, before anything does
    #[command(subcommand)]
    Plan(PlanCommand),
    /// Changes the quorum; data moves to as many nodes as that asks for
    Quorum {
        /// Replicas of each key, and how many of them a write and a read need, as in 3,2,2
        #[arg(value_name = "N,W,R")]
        quorum: Quorum,
    },
    /// Takes a node out of the ring, whether it is up or not
    ///
    /// Its data moves to the others first, while the ring serves: kvs ring status tells how far that is. Stop the node
    /// when it is no member any more.
    Leave {
        /// The name or id of the node
        #[arg(value_name = "NODE")]
        node: String,
    },
    /// Takes a node out of the ring that is gone for good, with all that it held
    ///
    /// It counts for nothing at once, and its copies are made anew from the others. That is the way out when too few nodes
    /// are left to write or to agree without it; otherwise kvs ring leave does the same. Never start it again on its old
    /// folder.
    Remove {
        /// The name or id of the node
        #[arg(value_name = "NODE")]
        node: String,
        /// That what only this node held may be lost
        #[arg(long)]
        accept_loss: bool,
    },
    /// Changes how much a node holds compared with others, or its zone; data moves for it
    Place(PlaceArgs),
    /// Stops a change for which data is moving
    ///
    /// What has arrived stays there, everything else stays where it was. A node that was to leave stays a member. If the
    /// number of copies was to change, or the quorum, what has arrived goes back.
    Cancel,
    /// Raises the ring's feature level after the last node was upgraded
    ///
    /// Until then new features between nodes stay off, and any node can be rolled back to the older release. Afterwards
    /// older releases are refused. Every member must be up.
    Upgrade,
    /// DANGER: makes the stopped node in --data-dir the only voter on the layout
    ///
    /// For one node only, and only when a majority of the voters is lost for good: never when they
    /// are merely down or out of reach. Changes of the layout that this node has not heard of are
    /// lost, and the lost voters must never be started again on their old folders. The other nodes
    /// that are left follow as soon as they meet this one. Records are not touched. Without
    /// --majority-is-lost-for-good it only shows what the folder holds.
    RecoverVoters {
        /// That you know that a majority of the voters will never come back
        #[arg(long)]
        majority_is_lost_for_good: bool,
    },
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("place").required(true).multiple(true).args(["weight", "zone"]))]
pub(crate) struct PlaceArgs {
    /// The name or id of the node
    #[arg(value_name = "NODE")]
    pub(crate) node: String,
    /// How much it holds compared with others, 1 to 1000; 100 is ordinary
    #[arg(long, value_name = "N")]
    pub(crate) weight: Option<u32>,
    /// What it shares a fate with, as a room or a rack
    #[arg(long, value_name = "ZONE")]
    pub(crate) zone: Option<String>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum PlanCommand {
    /// If a node had another weight or zone
    Place(PlaceArgs),
    /// If a node left the ring
    Leave {
        /// The name or id of the node
        #[arg(value_name = "NODE")]
        node: String,
    },
    /// If the quorum were another one
    Quorum {
        /// Replicas of each key, and how many of them a write and a read need, as in 3,2,2
        #[arg(value_name = "N,W,R")]
        quorum: Quorum,
    },
}
