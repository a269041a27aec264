//! Links between nodes. Over TCP, each node dials every other one and only sends on that connection:
//!
//!     hello: sender u64 | receiver u64 | number of members u64 | name of the cluster
//!     reply: empty, or the reason for a refusal
//!     then, for each message: replicated index u64 | protobuf
//!
//! Each of these is prefixed with its length; numbers are little-endian.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes};
use harness::wait::race;
use harness::wire::{self, Outbox, Reader, invalid};
use protobuf::Message as _;
use raft::eraftpb::Message;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::UnboundedSender;
use tokio::time::{sleep, timeout};

use crate::call::Input;

/// Bounds an attempt to connect, including the hello and its reply.
const HELLO_TIMEOUT: Duration = Duration::from_secs(10);
const HELLO_BYTES_MAX: usize = 4096;

/// The pause between attempts to connect doubles within these bounds.
const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// A node's links to all nodes, ordered by ID.
pub enum Links {
    /// To the nodes' loops.
    Direct(Vec<UnboundedSender<Input>>),
    /// None for the node itself.
    Tcp(Vec<Option<Arc<Link>>>),
}

/// The way to one peer, across all connections to it.
#[derive(Default)]
pub struct Link {
    outbox: Outbox,
    connected: AtomicBool,
}

/// A node's identity and the way to its loop.
struct Local {
    cluster: String,
    id: u64,
    members: u64,
    input: UnboundedSender<Input>,
}

impl Links {
    /// Starts to accept the node's peers and to dial them. `addresses` are those of all nodes,
    /// ordered by ID.
    pub fn tcp(cluster: &str, id: u64, listener: TcpListener, addresses: &[String], input: UnboundedSender<Input>) -> Self {
        let local = Arc::new(Local { cluster: cluster.into(), id, members: addresses.len() as u64, input });
        let links = (1..).zip(addresses).map(|(peer, address)| {
            let link = (peer != id).then(Arc::<Link>::default)?;
            // Task: keeps a connection to one peer; ends with the runtime.
            tokio::spawn(local.clone().keep_connected(peer, address.clone(), link.clone()));
            Some(link)
        });
        let links = Self::Tcp(links.collect());
        // Task: accepts peers; ends with the runtime.
        tokio::spawn(local.accept(listener));
        links
    }

    /// Queues messages and returns at once. Undeliverable ones are dropped, as a network may do.
    /// `replicated` travels with each, see [`crate::node::Node::replicated`].
    pub fn send(&self, messages: Vec<Message>, replicated: u64) {
        for message in messages {
            let to = message.to as usize - 1;
            match self {
                Self::Direct(inputs) => drop(inputs[to].send(Input::Message { message, replicated })),
                Self::Tcp(links) => {
                    links[to].as_ref().expect("BUG: a message to the node itself").send(&message, replicated)
                }
            }
        }
    }
}

impl Link {
    /// Without a connection only the newest message waits. That lets the first election succeed as
    /// soon as the peers are up, while a backlog of old heartbeats would make the leader send its
    /// missing entries once for each.
    fn send(&self, message: &Message, replicated: u64) {
        if !self.connected.load(Relaxed) {
            self.outbox.clear();
        }
        self.outbox.send(|out| {
            out.reserve(8 + message.compute_size() as usize);
            out.put_u64_le(replicated);
            let mut out = protobuf::CodedOutputStream::vec(out);
            let written = message.write_to_with_cached_sizes(&mut out).and_then(|()| out.flush());
            written.expect("BUG: a message can't be encoded");
        });
    }
}

impl Local {
    /// Dials a peer until it answers, and again whenever the connection ends. A refusal is reported
    /// once.
    async fn keep_connected(self: Arc<Self>, peer: u64, address: String, link: Arc<Link>) {
        let (mut pause, mut reported) = (PAUSE_MIN, Bytes::new());
        loop {
            match timeout(HELLO_TIMEOUT, self.dial(peer, &address)).await {
                Ok(Ok((mut stream, refusal))) if refusal.is_empty() => {
                    link.connected.store(true, Relaxed);
                    let (input, output) = stream.split();
                    // The peer sends nothing more. Reading notices the end of an idle connection
                    // before a message is lost on it.
                    let ended = async { drop(Reader::new(input, 0).message().await) };
                    race(async { drop(link.outbox.write_to(output).await) }, ended).await;
                    link.connected.store(false, Relaxed);
                    let _ = self.input.send(Input::Unreachable(peer)); // fails if the loop has ended
                    pause = PAUSE_MIN;
                }
                Ok(Ok((_, refusal))) if refusal != reported => {
                    eprintln!("{address} refuses node {}: {}", self.id, String::from_utf8_lossy(&refusal).escape_debug());
                    reported = refusal;
                }
                _ => {} // the peer is not up yet, or not any more
            }
            sleep(pause).await;
            pause = PAUSE_MAX.min(2 * pause);
        }
    }

    /// Returns a connection and the reply to its hello. Only the reply shows that the peer is up: a
    /// relay accepts regardless.
    async fn dial(&self, peer: u64, address: &str) -> io::Result<(TcpStream, Bytes)> {
        let mut stream = wire::dial(address).await?;
        let hello = Outbox::default();
        hello.send(|out| {
            [self.id, peer, self.members].into_iter().for_each(|number| out.put_u64_le(number));
            out.extend(self.cluster.as_bytes());
        });
        hello.flush(&mut stream).await?;
        let reply = Reader::new(&mut stream, HELLO_BYTES_MAX).message().await?;
        Ok((stream, reply))
    }

    async fn accept(self: Arc<Self>, listener: TcpListener) {
        loop {
            let (stream, _) = wire::accept(&listener).await;
            // Task: reads from one peer; ends with the connection, which the peer then dials again.
            tokio::spawn(self.clone().receive(stream));
        }
    }

    /// Delivers a peer's messages until the connection ends. Payloads stay in the read buffer,
    /// without a copy.
    async fn receive(self: Arc<Self>, mut stream: TcpStream) -> io::Result<()> {
        let (input, mut output) = stream.split();
        let mut reader = Reader::new(input, HELLO_BYTES_MAX);
        let peer = self.check_hello(timeout(HELLO_TIMEOUT, reader.message()).await??);
        let reply = Outbox::default();
        reply.send(|out| out.extend(peer.as_ref().err().map(ToString::to_string).unwrap_or_default().as_bytes()));
        reply.flush(&mut output).await?;
        let peer = peer?;
        reader.message_bytes_max = usize::MAX;
        loop {
            let mut bytes = reader.message().await?;
            let replicated = bytes.try_get_u64_le()?;
            let message = Message::parse_from_carllerche_bytes(&bytes)?;
            if message.from != peer {
                return Err(invalid(format!("a message of node {} from node {peer}", message.from)));
            }
            if self.input.send(Input::Message { message, replicated }).is_err() {
                return Ok(());
            }
        }
    }

    /// Returns the sender of a hello that is meant for this node.
    fn check_hello(&self, mut hello: Bytes) -> io::Result<u64> {
        let (from, to, members) = (hello.try_get_u64_le()?, hello.try_get_u64_le()?, hello.try_get_u64_le()?);
        let is_peer = from != self.id && (1..=self.members).contains(&from);
        if is_peer && (to, members) == (self.id, self.members) && hello == self.cluster.as_bytes() {
            return Ok(from);
        }
        let wanted = format!("node {to} of {members} of cluster {}", String::from_utf8_lossy(&hello));
        Err(invalid(format!("this is node {} of {} of cluster {}, not {wanted}", self.id, self.members, self.cluster)))
    }
}
