//! Node ids, cluster ids and incarnations.

use std::fmt;
use std::str::FromStr;

use kvs_core::env::Env;
use serde::{Deserialize, Serialize};
use uuid::{Builder, Uuid};

/// A node's UUID, generated when its data directory is created. A node whose disk is wiped gets a new id.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct NodeId(Uuid);

/// A cluster's UUID, generated when the cluster is bootstrapped.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClusterId(Uuid);

/// The number of times that a node has started on its data directory. If two processes claim the same node id, the
/// higher incarnation wins.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Incarnation(pub u64);

macro_rules! uuid {
    ($name:ident, $what:literal) => {
        impl $name {
            #[doc = concat!("A new ", $what, ".")]
            pub fn new(env: &Env) -> Self {
                let mut random = [0; 16];
                env.random.fill(&mut random);
                Self(Builder::from_random_bytes(random).into_uuid())
            }

            /// Returns the id's 16 bytes.
            pub fn as_bytes(&self) -> &[u8; 16] {
                self.0.as_bytes()
            }

            #[doc = concat!("The ", $what, " with these bytes.")]
            pub const fn from_bytes(bytes: [u8; 16]) -> Self {
                Self(Uuid::from_bytes(bytes))
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }

        impl FromStr for $name {
            type Err = uuid::Error;

            fn from_str(text: &str) -> Result<Self, Self::Err> {
                text.parse().map(Self)
            }
        }
    };
}

uuid!(NodeId, "node id");
uuid!(ClusterId, "cluster id");
