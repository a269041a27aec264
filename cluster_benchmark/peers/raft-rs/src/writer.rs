//! The thread that writes a node's log while the node's loop continues.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;

use raft::eraftpb::{Entry, HardState};
use tokio::sync::mpsc::UnboundedSender;

use crate::call::Input;
use crate::wal::{Record, Wal};

/// The data to save from a Ready.
struct Job {
    number: u64,
    record: Record,
    purged: u64,
}

#[derive(Default)]
pub struct Written {
    pub bytes: AtomicU64,
    pub syncs: AtomicU64,
}

/// The channel to the thread, which ends when this is dropped.
pub struct Writer(Sender<Job>);

impl Writer {
    /// Creates an empty log in a directory. The node's loop is told about completed saves and errors.
    pub fn start(dir: &Path, done: UnboundedSender<Input>, written: Arc<Written>) -> io::Result<Self> {
        let wal = Wal::create(dir)?;
        let (jobs, inbox) = channel();
        thread::Builder::new().name("wal".into()).spawn(move || {
            let result = write(wal, &inbox, &done, &written);
            if let Err(e) = result {
                let _ = done.send(Input::Failed(format!("write the log: {e}")));
            }
        })?;
        Ok(Self(jobs))
    }

    /// Saves the data of the Ready with this number. The loop is told when it is durable.
    pub fn save(&self, number: u64, state: &HardState, entries: &[Entry], purged: u64) {
        let mut record = Record::new(state);
        record.add(entries);
        let _ = self.0.send(Job { number, record, purged }); // fails only after a write error, which the loop is told about
    }
}

/// Writes all waiting jobs with one sync.
fn write(mut wal: Wal, jobs: &Receiver<Job>, done: &UnboundedSender<Input>, written: &Written) -> io::Result<()> {
    while let Ok(mut job) = jobs.recv() {
        for next in jobs.try_iter() {
            job.record.join(&next.record);
            (job.number, job.purged) = (next.number, next.purged);
        }
        written.bytes.fetch_add(wal.append(&mut job.record, job.purged)?, Relaxed);
        written.syncs.fetch_add(1, Relaxed);
        let _ = done.send(Input::Saved(job.number)); // fails if the loop has ended
    }
    Ok(())
}
