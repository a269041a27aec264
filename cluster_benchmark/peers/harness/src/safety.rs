//! The suite's safety check. On each replica, acknowledged <= applied <= acknowledged + unknown,
//! and each acknowledged write is found by its identity (client, serial). Replicas at the same
//! index have the same hash over (log ID, payload).

use std::io;

use bytes::{Buf, Bytes};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh64::xxh64;

use crate::serials::Serials;

/// A write's position in the log, in its answer and on each replica. With one leader per term,
/// `node` may stay unset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogId {
    pub term: u64,
    pub node: u64,
    pub index: u64,
}

/// The size of a write's identity, at the start of its payload.
pub const IDENTITY_BYTES: usize = 16;

const REASONS_MAX: usize = 10;

/// Odd constants without a pattern, so that different fields do not cancel out.
const ODD_TERM: u64 = 0x9fb2_1c65_1e98_df25;
const ODD_NODE: u64 = 0xd6e8_feb8_6659_fd93;
const ODD_SERIAL: u64 = 0xe703_7ed1_a0b4_28db;
const ODD_CLIENT: u64 = 0xa076_1d64_78bd_642f;

/// The finalizer of splitmix64 (Steele, Lea, Flood 2014): a bijection in which each input bit flips
/// half of the output bits.
pub fn mix(x: u64) -> u64 {
    let x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    x ^ (x >> 31)
}

/// Combines the fields of a log ID. Adjacent IDs give adjacent values, so the result must be mixed.
fn flat(id: &LogId) -> u64 {
    id.index.wrapping_add(id.term.wrapping_mul(ODD_TERM)).wrapping_add(id.node.wrapping_mul(ODD_NODE))
}

/// Binds a log ID to its write.
fn mix_put(id: &LogId, client: u64, serial: u64) -> u64 {
    mix(flat(id).wrapping_add(serial.wrapping_mul(ODD_SERIAL)).wrapping_add(client.wrapping_mul(ODD_CLIENT)))
}

/// The ID of a run on nodes that serve several, one after the other.
pub type RunId = [u8; 16];

/// Starts the entry with which a run begins. No write looks like it: a write of that size starts
/// with its client's number.
const BEGIN_MAGIC: [u8; 8] = *b"run\x01\xff\xff\xff\xff";

/// The size of that entry: the magic, the run, the number of clients and the size of their payloads.
const BEGIN_BYTES: usize = 8 + 16 + 4 + 4;

/// More than the suite ever starts. Each client takes memory on every replica.
const CLIENTS_MAX: u32 = 1 << 20;

/// Returns the entry with which a run begins: a replica that applies it starts over.
pub fn begin_entry(run: RunId, clients: u32, payload: u32) -> Result<Bytes, String> {
    if clients > CLIENTS_MAX {
        return Err(format!("a run with {clients} clients, want at most {CLIENTS_MAX}"));
    }
    Ok([&BEGIN_MAGIC[..], &run, &clients.to_le_bytes(), &payload.to_le_bytes()].concat().into())
}

/// A client's record of its writes.
pub struct Book {
    client: u64,
    identified: bool,
    issued: u64,
    sum: u64,
    /// Failed writes, which may still be committed.
    unknown: Serials,
}

impl Book {
    pub fn new(client: usize, payload: usize) -> Self {
        Self { client: client as u64, identified: payload >= IDENTITY_BYTES, issued: 0, sum: 0, unknown: Serials::default() }
    }

    /// Assigns the next serial and writes the identity into the payload if it fits.
    pub fn issue(&mut self, payload: &mut [u8]) -> u64 {
        let serial = self.issued;
        self.issued += 1;
        if self.identified {
            payload[..8].copy_from_slice(&self.client.to_le_bytes());
            payload[8..IDENTITY_BYTES].copy_from_slice(&serial.to_le_bytes());
        }
        serial
    }

    pub fn acknowledge(&mut self, serial: u64, id: &LogId) {
        let mixed = if self.identified { mix_put(id, self.client, serial) } else { mix(flat(id)) };
        self.sum = self.sum.wrapping_add(mixed);
    }

    pub fn fail(&mut self, serial: u64) {
        self.unknown.add(serial);
    }
}

/// What one replica applied. The serialized names are those of the suite's package safety, which
/// checks nodes in processes.
#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Applied {
    #[serde(skip)]
    run: RunId,
    identified: bool,
    clients: Vec<Serials>,
    #[serde(rename = "Applied")]
    pub count: u64,
    sum: u64,
    hash: u64,
    /// The index of the last write, 0 before the first.
    last: u64,
    /// The first violation, empty without one.
    violation: String,
}

impl Applied {
    pub fn new(clients: usize, payload: usize) -> Self {
        let identified = payload >= IDENTITY_BYTES;
        let clients = if identified { vec![Serials::default(); clients] } else { Vec::new() };
        Self { identified, clients, ..Default::default() }
    }

    /// The run that began last.
    pub(crate) fn run(&self) -> RunId {
        self.run
    }

    /// Returns the run, followed by the state as JSON.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = self.run.to_vec();
        serde_json::to_writer(&mut out, self).expect("BUG: a state machine can't be encoded");
        out
    }

    pub(crate) fn decode(encoded: &[u8]) -> io::Result<Self> {
        let (&run, state) = encoded.split_first_chunk().ok_or(io::ErrorKind::UnexpectedEof)?;
        Ok(Self { run, ..serde_json::from_slice(state)? })
    }

    fn begin(&mut self, mut fields: &[u8]) {
        let mut run = RunId::default();
        fields.copy_to_slice(&mut run);
        let (clients, payload) = (fields.get_u32_le().min(CLIENTS_MAX), fields.get_u32_le());
        *self = Self { run, ..Self::new(clients as usize, payload as usize) };
    }

    /// Applies a write, or the entry with which a run begins.
    pub fn apply(&mut self, id: &LogId, data: &[u8]) {
        if data.len() == BEGIN_BYTES && data.starts_with(&BEGIN_MAGIC) {
            return self.begin(&data[BEGIN_MAGIC.len()..]);
        }
        if id.index <= self.last {
            self.violate(format!("entry {} applied after index {}", id.index, self.last));
        }
        self.last = self.last.max(id.index);
        self.count += 1;
        let mixed = if self.identified { self.identify(id, data) } else { mix(flat(id)) };
        self.sum = self.sum.wrapping_add(mixed);
        let mut content = flat(id);
        if !data.is_empty() {
            content ^= xxh64(data, 0);
        }
        self.hash = mix(self.hash.rotate_left(23).wrapping_add(content));
    }

    fn identify(&mut self, id: &LogId, data: &[u8]) -> u64 {
        let Some((client, serial)) = identity(data) else {
            self.violate(format!(
                "entry {} has {} bytes, want at least the {IDENTITY_BYTES} of its identity",
                id.index,
                data.len()
            ));
            return 0;
        };
        match self.clients.get_mut(client as usize) {
            None => self.violate(format!("entry {} is of client {client}, want below {}", id.index, self.clients.len())),
            Some(serials) => {
                if !serials.add(serial) {
                    self.violate(format!("put {serial} of client {client} applied again, at {}", id.index));
                }
            }
        }
        mix_put(id, client, serial)
    }

    fn violate(&mut self, what: String) {
        if self.violation.is_empty() {
            self.violation = what;
        }
    }
}

fn identity(data: &[u8]) -> Option<(u64, u64)> {
    let client = data.get(..8)?.try_into().ok()?;
    let serial = data.get(8..IDENTITY_BYTES)?.try_into().ok()?;
    Some((u64::from_le_bytes(client), u64::from_le_bytes(serial)))
}

#[derive(Default)]
pub struct Verdict {
    pub acknowledged: u64,
    pub unknown: u64,
    pub applied: Vec<u64>,
    pub hashes: Vec<String>,
    pub ok: bool,
    /// Violations found.
    pub reasons: Vec<String>,
    /// Why something could not be checked.
    pub unproven: Vec<String>,
}

impl Verdict {
    fn fail(&mut self, what: String) {
        if self.reasons.len() < REASONS_MAX {
            self.reasons.push(what);
        }
    }
}

/// Compares the clients' records with what was applied. `unfinished` says why some replicas may not
/// have applied everything. A replica that could not be read is None.
pub fn check(books: &[Book], replicas: &[Option<Applied>], unfinished: Vec<String>) -> Verdict {
    let mut v = Verdict { unproven: unfinished, ..Default::default() };
    v.unknown = books.iter().map(|b| b.unknown.len()).sum();
    v.acknowledged = books.iter().map(|b| b.issued).sum::<u64>() - v.unknown;
    let sum = books.iter().fold(0_u64, |sum, b| sum.wrapping_add(b.sum));
    let finished = v.unproven.is_empty();
    let mut reference = None;
    for (node, r) in (1..).zip(replicas) {
        let Some(r) = r else {
            v.applied.push(0);
            v.hashes.push(String::new());
            v.unproven.push(format!("node {node} could not be looked at"));
            continue;
        };
        v.applied.push(r.count);
        v.hashes.push(format!("{:016x}", r.hash));
        if !r.violation.is_empty() {
            v.fail(format!("node {node}: {}", r.violation));
        }
        if r.count > v.acknowledged + v.unknown {
            v.fail(format!(
                "node {node}: {} entries applied, but only {} acknowledged and {} unknown",
                r.count, v.acknowledged, v.unknown
            ));
        }
        if !finished {
            continue; // the replica may be behind
        }
        check_acknowledged(&mut v, node, r, books, sum);
        let (other, first) = *reference.get_or_insert((node, r));
        if r.last != first.last {
            v.fail(format!("node {node} applied up to index {}, node {other} up to {}", r.last, first.last));
        } else if r.hash != first.hash {
            v.fail(format!("node {node} has hash {:016x} at index {}, node {other} {:016x}", r.hash, r.last, first.hash));
        }
    }
    if v.acknowledged == 0 {
        v.unproven.push("no put was acknowledged: nothing is proven".into());
    }
    v.ok = v.reasons.is_empty() && v.unproven.is_empty();
    v
}

fn check_acknowledged(v: &mut Verdict, node: usize, r: &Applied, books: &[Book], sum: u64) {
    if r.count < v.acknowledged {
        v.fail(format!("node {node}: {} entries applied, but {} acknowledged", r.count, v.acknowledged));
    }
    for (b, serials) in books.iter().zip(&r.clients) {
        if let Some(serial) = serials.missing(b.issued).find(|&s| !b.unknown.has(s)) {
            v.fail(format!("node {node}: put {serial} of client {} was acknowledged and is not applied", b.client));
        }
        if serials.end() > b.issued {
            v.fail(format!("node {node}: a put of client {} is applied and was never issued", b.client));
        }
    }
    if r.count == v.acknowledged && r.sum != sum {
        v.fail(format!("node {node}: the log ids of the {} answers are not those of the entries applied", v.acknowledged));
    } else if r.count > v.acknowledged && r.count <= v.acknowledged + v.unknown && !r.identified {
        let more = r.count - v.acknowledged;
        let text = format!(
            "node {node}: {more} puts of unknown fate were applied and can't be told from acknowledged ones in payloads below {IDENTITY_BYTES} bytes"
        );
        if v.unproven.len() < REASONS_MAX {
            v.unproven.push(text);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(index: u64) -> LogId {
        LogId { term: 3, node: 2, index }
    }

    /// Checks replicas as if they were in other processes.
    fn check(books: &[Book], replicas: &[Applied], unfinished: Vec<String>) -> Verdict {
        let fetched: Vec<_> = replicas.iter().map(|r| Some(Applied::decode(&r.encode()).unwrap())).collect();
        super::check(books, &fetched, unfinished)
    }

    /// Two clients with 20 acknowledged writes in total, on three replicas.
    fn run(payload: usize) -> (Vec<Book>, Vec<Applied>) {
        let mut books: Vec<_> = (0..2).map(|client| Book::new(client, payload)).collect();
        let mut replicas = vec![Applied::new(2, payload); 3];
        for i in 0..20 {
            put(&mut books[i % 2], &mut replicas, payload, Some(2 + i as u64), true);
        }
        (books, replicas)
    }

    fn put(book: &mut Book, replicas: &mut [Applied], payload: usize, at: Option<u64>, acknowledged: bool) {
        let mut data = vec![7; payload];
        let serial = book.issue(&mut data);
        if let Some(index) = at {
            replicas.iter_mut().for_each(|r| r.apply(&id(index), &data));
        }
        match at {
            Some(index) if acknowledged => book.acknowledge(serial, &id(index)),
            _ if acknowledged => book.acknowledge(serial, &id(999)),
            _ => book.fail(serial),
        }
    }

    #[test]
    fn good_runs() {
        for payload in [0, 8, 16, 128] {
            let (mut books, mut replicas) = run(payload);
            let v = check(&books, &replicas, Vec::new());
            assert!(v.ok, "{payload}: {:?} {:?}", v.reasons, v.unproven);
            assert_eq!((v.acknowledged, v.unknown, v.applied), (20, 0, vec![20, 20, 20]));
            put(&mut books[0], &mut replicas, payload, None, false);
            let v = check(&books, &replicas, Vec::new());
            assert!(v.ok && v.unknown == 1, "{payload}, with a failure: {:?}", v.reasons);
            put(&mut books[1], &mut replicas, payload, Some(30), false);
            let v = check(&books, &replicas, Vec::new());
            assert!(
                v.reasons.is_empty() && v.ok == (payload >= IDENTITY_BYTES),
                "{payload}: {:?} {:?}",
                v.reasons,
                v.unproven
            );
        }
    }

    #[test]
    fn bad_runs() {
        for payload in [0, 16] {
            let wrong = |what: &str, change: &dyn Fn(&mut Vec<Book>, &mut Vec<Applied>)| {
                let (mut books, mut replicas) = run(payload);
                change(&mut books, &mut replicas);
                let v = check(&books, &replicas, Vec::new());
                assert!(!v.ok && !v.reasons.is_empty(), "{payload} bytes: {what} is not seen");
            };
            wrong("a lost put", &|books, replicas| put(&mut books[0], replicas, payload, None, true));
            wrong("a put too many", &|_, replicas| replicas[1].apply(&id(40), &[9; 16]));
            wrong("another order", &|_, replicas| replicas[1].apply(&id(3), &[9; 16]));
            wrong("a replica behind", &|books, replicas| put(&mut books[0], &mut replicas[..2], payload, Some(50), true));
            wrong("another place", &|books, replicas| {
                let mut data = vec![7; payload];
                let serial = books[0].issue(&mut data);
                replicas.iter_mut().for_each(|r| r.apply(&id(60), &data));
                books[0].acknowledge(serial, &id(61));
            });
            wrong("another content", &|books, replicas| {
                let mut data = vec![7; payload];
                let serial = books[0].issue(&mut data);
                let (one, others) = replicas.split_at_mut(1);
                one[0].apply(&id(70), &data);
                data.push(1);
                others.iter_mut().for_each(|r| r.apply(&id(70), &data));
                books[0].acknowledge(serial, &id(70));
            });
        }
    }

    #[test]
    fn nothing_is_proven() {
        let (books, replicas) = run(16);
        let v = check(&books, &replicas, vec!["a node is behind".into()]);
        assert!(!v.ok && v.reasons.is_empty() && v.unproven.len() == 1);
        assert!(!check(&[], &[Applied::new(0, 0)], Vec::new()).ok);
        let v = super::check(&books, &[None, Some(replicas[1].clone())], Vec::new());
        assert!(!v.ok && v.reasons.is_empty());
        assert_eq!((v.applied, v.unproven), (vec![0, 20], vec!["node 1 could not be looked at".to_string()]));
    }

    #[test]
    fn a_run_starts_over() {
        let (_, mut replicas) = run(0);
        let begin = begin_entry([7; 16], 1, 32).unwrap();
        replicas.iter_mut().for_each(|r| r.apply(&id(30), &begin));
        let mut books = [Book::new(0, 32)];
        put(&mut books[0], &mut replicas, 32, Some(31), true);
        let v = check(&books, &replicas, Vec::new());
        assert!(v.ok && v.applied == [1, 1, 1] && replicas[0].run() == [7; 16], "{:?}", v.reasons);
        assert!(begin_entry([7; 16], u32::MAX, 32).is_err());
    }
}
