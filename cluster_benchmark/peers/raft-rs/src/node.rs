//! One node: raft, its log and state machine, and the clients waiting for it.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use harness::node::{Failure, Role, Status};
use harness::{Applied, LogId};
use raft::eraftpb::{Entry, Message, MessageType};
use raft::{Config, INVALID_ID, RawNode, Ready, StateRole};

use crate::call::{Call, Caller};
use crate::log::Log;

/// The part of a node's state that any thread may read.
#[derive(Default)]
pub struct Published {
    pub leading: AtomicBool,
    /// Proposals, and the writes in them.
    pub frames: AtomicU64,
    pub entries: AtomicU64,
}

/// Writes in the log that are not yet answered.
struct Waiting {
    first: u64,
    count: u64,
    term: u64,
    caller: Caller,
}

/// Owner: the node's loop.
pub struct Node {
    pub raw: RawNode<Log>,
    pub applied: Applied,
    pub published: Arc<Published>,
    /// Whether the node takes over the leadership from any other.
    pub must_lead: bool,
    /// Entries up to this index are committed and in every node's log, so no node will ask for
    /// them. The leader computes it, and the others learn it from its messages.
    pub replicated: u64,
    /// Ordered by index.
    waiting: VecDeque<Waiting>,
    /// Of the last applied entry.
    term: u64,
}

const LOST: &str = "the node lost its leadership before the put was committed";

impl Node {
    /// Returns a node with an empty log. Node 1 stands for election at once.
    pub fn new(id: u64, members: usize, applied: Applied) -> Result<Self, String> {
        let config = Config {
            id,
            election_tick: 10,
            heartbeat_tick: 1,
            max_size_per_msg: raft::NO_LIMIT,
            max_inflight_msgs: 512,
            check_quorum: true,
            pre_vote: true,
            skip_bcast_commit: true,
            ..Default::default()
        };
        let quiet = slog::Logger::root(slog::Discard, slog::o!());
        let mut raw = RawNode::new(&config, Log::new(members as u64), &quiet).map_err(|e| e.to_string())?;
        if id == 1 {
            raw.campaign().map_err(|e| e.to_string())?;
        }
        let (published, waiting) = (Arc::default(), VecDeque::new());
        Ok(Self { raw, applied, published, must_lead: false, replicated: 0, waiting, term: 0 })
    }

    pub fn status(&self) -> Status {
        let raft = &self.raw.raft;
        let role = match raft.state {
            StateRole::Follower => Role::Follower,
            StateRole::PreCandidate | StateRole::Candidate => Role::Candidate,
            StateRole::Leader => Role::Leader,
        };
        let (last, applied) = (raft.raft_log.last_index(), raft.raft_log.applied);
        Status { node: raft.id, role, term: raft.term, leader: raft.leader_id, last, applied }
    }

    /// Stores a Ready's hard state and publishes whether the node leads.
    pub fn note(&mut self, ready: &Ready) {
        if let Some(state) = ready.hs() {
            self.raw.mut_store().set_hard_state(state.clone());
        }
        if let Some(state) = ready.ss() {
            self.published.leading.store(state.raft_state == StateRole::Leader, Relaxed);
        }
    }

    /// Takes a peer's message. The error says that this node was restarted while the others went
    /// on: raft would panic.
    pub fn step(&mut self, message: Message, replicated: u64) -> Result<(), String> {
        // A heartbeat's commit index is never beyond what its receiver has acknowledged.
        let committed = if message.get_msg_type() == MessageType::MsgHeartbeat { message.commit } else { 0 };
        let (acknowledged, last) = (replicated.max(committed), self.raw.raft.raft_log.last_index());
        if acknowledged > last {
            return Err(format!(
                "its log ends at index {last}, but node {} knows that it had {acknowledged} entries: a node can't rejoin after \
                 a restart; stop all nodes, then start them again",
                message.from
            ));
        }
        self.replicated = self.replicated.max(replicated);
        // An error means that the message came too late to matter, which happens on any network.
        let _ = self.raw.step(message);
        Ok(())
    }

    pub fn tick(&mut self) {
        self.raw.tick();
        let (id, leader) = (self.raw.raft.id, self.raw.raft.leader_id);
        if self.must_lead && leader != id && leader != INVALID_ID {
            self.raw.transfer_leader(id);
        }
    }

    pub fn leads(&self) -> bool {
        self.raw.raft.state == StateRole::Leader
    }

    /// Proposes all waiting calls as one message.
    pub fn propose(&mut self, calls: &mut Vec<Call>) {
        if calls.is_empty() {
            return;
        }
        if !self.leads() {
            for call in calls.drain(..) {
                call.caller.answer(Err(Failure::NotLeader { leader: self.raw.raft.leader_id }));
            }
            return;
        }
        let term = self.raw.raft.term;
        let start = self.raw.raft.raft_log.last_index() + 1;
        let waited = self.waiting.len();
        let mut entries = Vec::with_capacity(calls.len());
        for call in calls.drain(..) {
            let first = entries.len() as u64;
            entries.extend(call.rest.into_iter().chain([call.last]).map(|data| Entry { data, ..Default::default() }));
            let count = entries.len() as u64 - first;
            self.waiting.push_back(Waiting { first: start + first, count, term, caller: call.caller });
        }
        let count = entries.len() as u64;
        let mut message = Message { from: self.raw.raft.id, ..Default::default() };
        message.set_msg_type(MessageType::MsgPropose);
        message.set_entries(entries.into());
        if let Err(e) = self.raw.step(message) {
            for w in self.waiting.drain(waited..) {
                w.caller.answer(Err(Failure::Busy(e.to_string())));
            }
            return;
        }
        self.published.frames.fetch_add(1, Relaxed);
        self.published.entries.fetch_add(count, Relaxed);
    }

    /// Applies committed entries and answers the calls they complete.
    pub fn apply(&mut self, entries: &[Entry]) {
        let Some(last) = entries.last() else { return };
        for e in entries {
            // A leader starts its term with an entry of its own; all others are writes.
            if e.term == self.term {
                self.applied.apply(&LogId { term: e.term, node: 0, index: e.index }, &e.data);
            }
            self.term = e.term;
        }
        while let Some(w) = self.waiting.front() {
            let end = w.first + w.count - 1;
            if end > last.index {
                break;
            }
            let entry = &entries[(end - entries[0].index) as usize];
            let first = LogId { term: w.term, node: 0, index: w.first };
            let answer = if entry.term == w.term { Ok(first) } else { Err(Failure::Unknown(LOST.into())) };
            if let Some(w) = self.waiting.pop_front() {
                w.caller.answer(answer);
            }
        }
    }

    /// Answers the calls that wait at a node that no longer leads. Its entries may never be
    /// committed nor replaced.
    pub fn release_calls(&mut self) {
        if !self.leads() {
            for w in self.waiting.drain(..) {
                w.caller.answer(Err(Failure::Unknown(LOST.into())));
            }
        }
    }

    /// Drops the entries that this node has applied and every node has in its log.
    pub fn purge(&mut self) {
        let raft = &self.raw.raft;
        if self.leads() {
            let matched = raft.prs().iter().map(|(_, progress)| progress.matched);
            self.replicated = self.replicated.max(matched.fold(raft.raft_log.committed, u64::min));
        }
        let up_to = self.replicated.min(raft.raft_log.applied);
        self.raw.mut_store().purge(up_to);
    }
}
