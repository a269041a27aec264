//! A node's log in files.
//!
//! Segments are filled with zeros before use, and reused once all their entries have been dropped, so a sync has no new size or
//! blocks to persist. A record holds the data to save from one or more Readies:
//!
//!     length u32 | CRC32C u32 of the segment's number and the body | body: term, vote, commit, then per entry index, term, length, data
//!
//! All numbers are little-endian; those in the body are u64. The checksum covers the segment's number, so records from an
//! earlier use of the file fail it. The segment ends there.

use std::collections::VecDeque;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use raft::eraftpb::{Entry, HardState};

/// The length of a segment, unless a single record needs more.
const SEGMENT_BYTES: u64 = 32 << 20;

const HEADER_BYTES: usize = 8;

/// The size of the state at the start of a body.
const STATE_BYTES: usize = 24;

/// A record, with room for its header before the body.
pub struct Record {
    body: Vec<u8>,
    /// The highest index in the record.
    last: u64,
}

impl Record {
    pub fn new(state: &HardState) -> Self {
        let mut body = vec![0; HEADER_BYTES];
        for number in [state.term, state.vote, state.commit] {
            body.extend(number.to_le_bytes());
        }
        Self { body, last: 0 }
    }

    pub fn add(&mut self, entries: &[Entry]) {
        self.body.reserve(entries.iter().map(|e| 24 + e.data.len()).sum());
        for e in entries {
            for number in [e.index, e.term, e.data.len() as u64] {
                self.body.extend(number.to_le_bytes());
            }
            self.body.extend(&e.data[..]);
            self.last = self.last.max(e.index);
        }
    }

    /// Merges the next record into this one: takes over its state and appends its entries.
    pub fn join(&mut self, next: &Self) {
        let (state, entries) = next.body[HEADER_BYTES..].split_at(STATE_BYTES);
        self.body[HEADER_BYTES..HEADER_BYTES + STATE_BYTES].copy_from_slice(state);
        self.body.extend(entries);
        self.last = self.last.max(next.last);
    }
}

/// Owner: the writer thread.
pub struct Wal {
    dir: PathBuf,
    file: File,
    /// The length of the file, and how much of it is used.
    length: u64,
    at: u64,
    /// Segment numbers, with the highest index in each; the last segment is being written.
    segments: VecDeque<(u64, u64)>,
}

fn path(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("{number:016x}.wal"))
}

fn checksum(number: u64, body: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&number.to_le_bytes()), body)
}

/// Creates a segment whose blocks are allocated and durable.
fn create(dir: &Path, number: u64) -> io::Result<File> {
    let file = OpenOptions::new().write(true).create_new(true).open(path(dir, number))?;
    let zeros = vec![0; 1 << 20];
    for at in (0..SEGMENT_BYTES).step_by(zeros.len()) {
        file.write_all_at(&zeros, at)?;
    }
    file.sync_all()?;
    File::open(dir)?.sync_all()?;
    Ok(file)
}

impl Wal {
    /// Creates an empty log in an empty or new directory. The first segment stays empty, for reuse when the
    /// second is full.
    pub fn create(dir: &Path) -> io::Result<Self> {
        fs::create_dir_all(dir)?;
        create(dir, 1)?;
        let file = create(dir, 2)?;
        Ok(Self { dir: dir.into(), file, length: SEGMENT_BYTES, at: 0, segments: VecDeque::from([(1, 0), (2, 0)]) })
    }

    /// Makes a record durable and returns the bytes written. Entries up to the index `purged` are no longer needed.
    pub fn append(&mut self, record: &mut Record, purged: u64) -> io::Result<u64> {
        let size = record.body.len() as u64;
        if self.at > 0 && self.at + size > self.length {
            self.advance(purged)?;
        }
        let (number, last) = self.segments.back_mut().expect("BUG: a log without a segment");
        *last = record.last.max(*last);
        let (header, body) = record.body.split_at_mut(HEADER_BYTES);
        header[..4].copy_from_slice(&(body.len() as u32).to_le_bytes());
        header[4..].copy_from_slice(&checksum(*number, body).to_le_bytes());
        self.file.write_all_at(&record.body, self.at)?;
        self.file.sync_data()?;
        self.at += size;
        self.length = self.length.max(self.at);
        Ok(size)
    }

    /// Switches to the next segment: the oldest if none of its entries is needed, otherwise a new one.
    fn advance(&mut self, purged: u64) -> io::Result<()> {
        let number = self.segments.back().map_or(1, |s| s.0 + 1);
        self.file = match self.segments.front() {
            Some(&(oldest, last)) if last <= purged => {
                self.segments.pop_front();
                let to = path(&self.dir, number);
                fs::rename(path(&self.dir, oldest), &to)?;
                File::open(&self.dir)?.sync_all()?;
                OpenOptions::new().write(true).open(to)?
            }
            _ => create(&self.dir, number)?,
        };
        self.length = self.file.metadata()?.len();
        self.at = 0;
        self.segments.push_back((number, 0));
        Ok(())
    }
}

/// Reads back the last state and the entries that no later one replaced.
#[cfg(test)]
pub fn read(dir: &Path) -> io::Result<(HardState, Vec<Entry>)> {
    let mut names: Vec<_> = fs::read_dir(dir)?.map(|entry| entry.map(|e| e.path())).collect::<Result<_, _>>()?;
    names.sort();
    let (mut state, mut entries) = (HardState::default(), Vec::<Entry>::new());
    for name in names {
        let number = name.file_stem().and_then(|s| u64::from_str_radix(s.to_str()?, 16).ok());
        let number = number.ok_or_else(|| io::Error::other(format!("{} is no segment", name.display())))?;
        let content = fs::read(&name)?;
        let mut rest = &content[..];
        while let Some((body, behind)) = record(number, rest) {
            rest = behind;
            replay(body, &mut state, &mut entries);
        }
    }
    Ok((state, entries))
}

/// Splits the first record off a segment's content.
#[cfg(test)]
fn record(number: u64, content: &[u8]) -> Option<(&[u8], &[u8])> {
    let (header, rest) = content.split_at_checked(HEADER_BYTES)?;
    let word = |at: usize| u32::from_le_bytes([header[at], header[at + 1], header[at + 2], header[at + 3]]);
    let (body, behind) = rest.split_at_checked(word(0) as usize)?;
    (!body.is_empty() && checksum(number, body) == word(4)).then_some((body, behind))
}

#[cfg(test)]
fn replay(mut body: &[u8], state: &mut HardState, entries: &mut Vec<Entry>) {
    use bytes::Buf;
    (state.term, state.vote, state.commit) = (body.get_u64_le(), body.get_u64_le(), body.get_u64_le());
    while body.has_remaining() {
        let (index, term, length) = (body.get_u64_le(), body.get_u64_le(), body.get_u64_le());
        entries.truncate(entries.partition_point(|e| e.index < index));
        let data = body.copy_to_bytes(length as usize);
        entries.push(Entry { index, term, data, ..Default::default() });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entries(range: std::ops::Range<u64>, term: u64, size: usize) -> Vec<Entry> {
        range.map(|index| Entry { index, term, data: vec![index as u8; size].into(), ..Default::default() }).collect()
    }

    fn state(term: u64, vote: u64, commit: u64) -> HardState {
        HardState { term, vote, commit, ..Default::default() }
    }

    fn save(wal: &mut Wal, state: &HardState, entries: &[Entry], purged: u64) {
        let mut record = Record::new(state);
        record.add(entries);
        wal.append(&mut record, purged).unwrap();
    }

    fn within(name: &str, test: impl FnOnce(&Path)) {
        let dir = std::env::temp_dir().join(format!("raft-rs-peer-{}-{name}", std::process::id()));
        test(&dir);
        fs::remove_dir_all(dir).unwrap();
    }

    #[test]
    fn reads_back() {
        within("reads_back", |dir| {
            let mut wal = Wal::create(dir).unwrap();
            assert_eq!(read(dir).unwrap(), (HardState::default(), Vec::new()));
            save(&mut wal, &state(1, 2, 0), &entries(1..6, 1, 100), 0);
            save(&mut wal, &state(2, 3, 3), &entries(4..5, 2, 0), 0);
            save(&mut wal, &state(3, 1, 4), &[], 0);
            let want = [entries(1..4, 1, 100), entries(4..5, 2, 0)].concat();
            assert_eq!(read(dir).unwrap(), (state(3, 1, 4), want.clone()));

            // An incomplete record is ignored.
            save(&mut wal, &state(4, 1, 5), &entries(5..9, 4, 1000), 0);
            wal.file.write_all_at(&[0xff], wal.at - 1).unwrap();
            assert_eq!(read(dir).unwrap(), (state(3, 1, 4), want));
        });
    }

    #[test]
    fn uses_segments_again() {
        within("uses_segments_again", |dir| {
            let mut wal = Wal::create(dir).unwrap();
            for i in 0..40 {
                save(&mut wal, &state(1, 1, i), &entries(4 * i + 1..4 * i + 5, 1, 1 << 20), (4 * i).saturating_sub(8));
            }
            assert!(fs::read_dir(dir).unwrap().count() < 5);
            let (end, left) = read(dir).unwrap();
            assert_eq!(end, state(1, 1, 39));
            let first = left[0].index;
            assert!(first <= 149, "{first}");
            assert_eq!(left, entries(first..161, 1, 1 << 20));
        });
    }
}
