//! The types that configure openraft, and the write.

use std::fmt;

use bytes::Bytes;
use openraft::EmptyNode;
use openraft::errors::{RPCError, Unreachable};
use openraft::impls::leader_id_adv::LeaderId;
use serde::{Deserialize, Serialize};

/// A write. Clones share its bytes.
#[derive(Debug, Clone, Deserialize, Serialize)]
pub struct Put(pub Bytes);

impl fmt::Display for Put {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "put of {} bytes", self.0.len())
    }
}

/// As in openraft's own benchmark: several leaders per term are allowed, and a batch of one needs no allocation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Types;

impl openraft::RaftTypeConfig for Types {
    type D = Put;
    type R = ();
    type NodeId = u64;
    type Node = EmptyNode;
    type Term = u64;
    type LeaderId = LeaderId<u64, u64>;
    type Vote = openraft::Vote<Self::LeaderId>;
    type Membership = openraft::impls::Membership<u64, EmptyNode>;
    type MembershipEdit = openraft::impls::ChangeMembers<u64, EmptyNode>;
    type Payload = openraft::alias::EntryPayloadOf<Self>;
    type Entry = openraft::alias::DefaultEntryOf<Self>;
    type AsyncRuntime = openraft_rt_tokio::TokioRuntime;
    type Responder<T>
        = openraft::impls::OneshotResponder<Self, T>
    where
        T: Send + 'static;
    type Batch<T>
        = openraft::impls::InlineBatch<T>
    where
        T: Send + 'static;
    type ErrorSource = openraft::AnyError;
}

pub type Raft = openraft::Raft<Types, crate::machine::Replica>;
pub type Entry = openraft::alias::EntryOf<Types>;
pub type LogId = openraft::alias::LogIdOf<Types>;
pub type Vote = openraft::alias::VoteOf<Types>;
pub type Membership = openraft::alias::StoredMembershipOf<Types>;

/// Converts a log ID for the safety check.
pub fn flat(id: &LogId) -> harness::LogId {
    harness::LogId { term: id.leader_id.term, node: id.leader_id.node_id, index: id.index }
}

/// Converts the error of a call to another node.
pub fn unreachable(e: impl std::error::Error + 'static) -> RPCError<Types> {
    RPCError::Unreachable(Unreachable::new(&e))
}
