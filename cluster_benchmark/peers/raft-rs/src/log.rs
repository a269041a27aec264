//! A node's log in memory, from which raft reads.

use std::collections::VecDeque;

use raft::eraftpb::{ConfState, Entry, HardState, Snapshot};
use raft::util::limit_size;
use raft::{Error, GetEntriesContext, RaftState, StorageError};

/// Entries kept behind the last one that every node has. More would only fill the CPU cache.
const KEPT: u64 = 64;

/// Owner: the node's loop.
///
/// Invariant: entries are contiguous, starting right after `purged`.
pub struct Log {
    state: RaftState,
    entries: VecDeque<Entry>,
    /// Index and term of the last dropped entry.
    purged: (u64, u64),
}

impl Log {
    /// An empty log for a cluster of `nodes` members.
    pub fn new(nodes: u64) -> Self {
        let members = ConfState::from((1..=nodes, []));
        Self { state: RaftState::new(HardState::default(), members), entries: VecDeque::new(), purged: (0, 0) }
    }

    pub fn hard_state(&self) -> &HardState {
        &self.state.hard_state
    }

    /// The index of the last dropped entry.
    pub fn purged(&self) -> u64 {
        self.purged.0
    }

    pub fn set_hard_state(&mut self, state: HardState) {
        self.state.hard_state = state;
    }

    fn at(&self, index: u64) -> usize {
        (index - self.purged.0 - 1) as usize
    }

    /// Appends entries, replacing those with the same or a higher index.
    pub fn append(&mut self, entries: Vec<Entry>) {
        if let Some(first) = entries.first() {
            self.entries.truncate(self.at(first.index));
            self.entries.extend(entries);
        }
    }

    /// Drops entries up to an index, except the last few: a leader that has not yet heard which nodes have them may read them.
    pub fn purge(&mut self, up_to: u64) {
        if up_to > self.purged.0 + 2 * KEPT {
            let count = self.at(up_to - KEPT) + 1;
            let last = &self.entries[count - 1];
            self.purged = (last.index, last.term);
            self.entries.drain(..count);
        }
    }

    fn last(&self) -> u64 {
        self.purged.0 + self.entries.len() as u64
    }
}

impl raft::Storage for Log {
    fn initial_state(&self) -> raft::Result<RaftState> {
        Ok(self.state.clone())
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        _context: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        if low <= self.purged.0 {
            return Err(Error::Store(StorageError::Compacted));
        }
        let mut entries = self.entries.range(self.at(low)..self.at(high)).cloned().collect();
        limit_size(&mut entries, max_size.into());
        Ok(entries)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        if index == self.purged.0 {
            return Ok(self.purged.1);
        }
        if index < self.purged.0 {
            return Err(Error::Store(StorageError::Compacted));
        }
        self.entries.get(self.at(index)).map(|e| e.term).ok_or(Error::Store(StorageError::Unavailable))
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.purged.0 + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.last())
    }

    /// Never needed: entries are dropped only after all nodes have them.
    fn snapshot(&self, _request_index: u64, _to: u64) -> raft::Result<Snapshot> {
        Err(Error::Store(StorageError::SnapshotTemporarilyUnavailable))
    }
}
