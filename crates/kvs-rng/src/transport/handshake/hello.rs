//! The hello message, and the compatibility check between two nodes.

use std::net::SocketAddr;

use kvs_core::internal::binary;
use serde::{Deserialize, Serialize};

use super::{Cause, HandshakeError, Refusal};
use crate::identity::{ClusterId, Incarnation, NodeId};
use crate::transport::frame::{Frame, Kind};

/// The maximum length of a cluster name, in bytes.
pub const CLUSTER_NAME_MAX: usize = 128;
const MAGIC: &[u8; 4] = b"kvsR";
const LAYOUT: u8 = 1;

/// The purpose of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Channel {
    /// Small, latency-sensitive requests.
    Control,
    /// Bulk data transfers.
    Bulk,
}

/// A node's introduction in the handshake.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// The lowest protocol version it speaks.
    pub protocol_min: u16,
    /// The highest protocol version it speaks.
    pub protocol_max: u16,
    /// Its feature bits.
    pub features: u64,
    /// Its cluster's name.
    pub cluster_name: String,
    /// Its cluster, if it is a member of one already.
    pub cluster: Option<ClusterId>,
    /// Its id.
    pub node: NodeId,
    /// Its incarnation, which counts its starts.
    pub incarnation: Incarnation,
    /// Its advertised address.
    pub address: SocketAddr,
    /// The connection's purpose. The connecting side chooses it, and the listener echoes it.
    pub channel: Channel,
}

/// The other end of a connection, and the negotiated settings.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Peer {
    /// The peer's id.
    pub node: NodeId,
    /// Its incarnation, which counts its starts.
    pub incarnation: Incarnation,
    /// Its advertised address.
    pub address: SocketAddr,
    /// Its cluster, as it was when the connection was made; `None` if it was not a member yet.
    pub cluster: Option<ClusterId>,
    /// The protocol version of the connection.
    pub protocol: u16,
    /// The feature bits that both sides support.
    pub features: u64,
    /// The connection's purpose.
    pub channel: Channel,
}

impl Hello {
    pub(super) fn frame(&self) -> Result<Frame, HandshakeError> {
        let mut body = MAGIC.to_vec();
        body.push(LAYOUT);
        let body = binary::append(self, body).map_err(|error| {
            HandshakeError::NotANode(format!("can't encode the hello: {error}"))
        })?;
        Ok(Frame { body, ..Frame::bare(Kind::Hello) })
    }

    /// Decodes the body of a hello frame, and rejects trailing bytes.
    pub fn decode(body: &[u8]) -> Result<Self, HandshakeError> {
        let error = |what: String| Err(HandshakeError::NotANode(what));
        let Some((layout, rest)) = body.strip_prefix(MAGIC).and_then(|rest| rest.split_first())
        else {
            return error("the hello has the wrong magic bytes".to_owned());
        };
        if *layout != LAYOUT {
            return error(format!("unsupported hello version {layout} (expected {LAYOUT})"));
        }
        match binary::take::<Self>(rest) {
            Ok((_, [_, ..])) => error("the hello has trailing bytes".to_owned()),
            Ok((hello, [])) if hello.cluster_name.len() > CLUSTER_NAME_MAX => {
                error(format!("the cluster name is too long ({} bytes)", hello.cluster_name.len()))
            }
            Ok((hello, [])) => Ok(hello),
            Err(problem) => error(format!("invalid hello: {problem}")),
        }
    }

    /// Checks that `other` is compatible with this node, and negotiates the connection's settings.
    pub(super) fn judge(&self, other: &Self) -> Result<Peer, Refusal> {
        let (us, them) = (self.node, other.node);
        let refusal = |cause, reason| Err(Refusal { cause, reason });
        if self.cluster_name != other.cluster_name {
            let (ours, theirs) = (&self.cluster_name, &other.cluster_name);
            let reason = format!("cluster name {ours:?} at node {us}, {theirs:?} at node {them}");
            return refusal(Cause::ClusterName, reason);
        }
        if us == them {
            let same = (self.incarnation, self.address) == (other.incarnation, other.address);
            if same {
                return refusal(Cause::Itself, format!("node {us} connected to itself"));
            }
            let reason = format!(
                "node {us} is running at both {} and {}: one data directory is a copy of the other",
                self.address, other.address
            );
            return refusal(Cause::Copy, reason);
        }
        if let (Some(ours), Some(theirs)) = (self.cluster, other.cluster)
            && ours != theirs
        {
            let reason = format!(
                "node {us} is in cluster {ours}, node {them} in cluster {theirs}; a node that is started on an \
                 empty directory without a join address bootstraps its own cluster"
            );
            return refusal(Cause::Cluster, reason);
        }
        let protocol = self.protocol_max.min(other.protocol_max);
        if protocol < self.protocol_min.max(other.protocol_min) {
            let speaks = |hello: &Self| {
                let Self { node, protocol_min, protocol_max, .. } = hello;
                format!("node {node} speaks protocol versions {protocol_min} to {protocol_max}")
            };
            let older = if self.protocol_max < other.protocol_max { us } else { them };
            let (ours, theirs) = (speaks(self), speaks(other));
            let reason = format!(
                "{ours}, {theirs}: node {older} needs a newer release; restart all nodes together with the same one"
            );
            return refusal(Cause::Protocol, reason);
        }
        Ok(Peer {
            node: them,
            incarnation: other.incarnation,
            address: other.address,
            cluster: other.cluster,
            protocol,
            features: self.features & other.features,
            channel: other.channel,
        })
    }
}
