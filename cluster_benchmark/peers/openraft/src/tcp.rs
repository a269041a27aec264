//! Messages over TCP, encoded with postcard. A connection carries either one rare call, or any
//! number of appends, which are answered in order and do not wait for each other.

use std::future::{Future, pending};
use std::io;
use std::pin::pin;
use std::sync::Arc;

use futures_util::future::{Either, select};
use futures_util::{Stream, StreamExt, stream};
use harness::wait::race;
use harness::wire::{self, Outbox, Reader, invalid};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{AppendEntriesRequest, AppendResult, SnapshotResponse, StreamAppendResult, VoteRequest, VoteResponse};
use openraft::{RaftNetworkFactory, RaftNetworkV2};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::net::tcp::OwnedReadHalf;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use crate::machine::{Snapshot, SnapshotMeta, State};
use crate::types::{Raft, Types, Vote, unreachable};

/// The most appends in flight on a connection, as for raft-rs.
const APPENDS_MAX: usize = 512;

#[derive(Deserialize, Serialize)]
enum Request {
    Append(AppendEntriesRequest<Types>),
    Vote(VoteRequest<Types>),
    PreVote(VoteRequest<Types>),
    Snapshot(Vote, SnapshotMeta, Box<State>),
}

/// One end of a connection. Dropping it closes the connection.
struct Connection {
    reader: Reader<OwnedReadHalf>,
    outbox: Arc<Outbox>,
    writer: JoinHandle<io::Error>,
}

impl Connection {
    fn new(stream: TcpStream) -> Self {
        let (input, output) = stream.into_split();
        let outbox = Arc::<Outbox>::default();
        let waiting = outbox.clone();
        // Task: writes to the connection; ends when the connection fails or is dropped.
        let writer = tokio::spawn(async move { waiting.write_to(output).await });
        Self { reader: Reader::new(input, usize::MAX), outbox, writer }
    }

    /// Cancelling the call loses nothing.
    async fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        postcard::from_bytes(&self.reader.message().await?).map_err(invalid)
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.writer.abort();
    }
}

fn send(outbox: &Outbox, message: &impl Serialize) {
    outbox.send(|out| {
        postcard::to_extend(message, out).expect("BUG: a message can't be encoded");
    });
}

/// Returns the form of an answer that openraft can serialize. It lacks only the hint of a conflict.
fn to_wire(answer: AppendResult<Types>) -> StreamAppendResult<Types> {
    answer.map_err(Into::into)
}

fn from_wire(answer: StreamAppendResult<Types>) -> AppendResult<Types> {
    answer.map_err(Into::into)
}

/// Answers a node's peers for ever.
pub async fn serve(listener: TcpListener, raft: Raft) {
    loop {
        let (stream, _) = wire::accept(&listener).await;
        // Task: answers one connection; ends with it. The caller notices an error as the end of the
        // connection.
        tokio::spawn(answer(Connection::new(stream), raft.clone()));
    }
}

async fn answer(mut connection: Connection, raft: Raft) -> io::Result<()> {
    loop {
        let (request, outbox) = (connection.receive().await?, &connection.outbox);
        match request {
            Request::Append(first) => return answer_appends(connection, raft, first).await,
            Request::Vote(request) => send(outbox, &raft.vote(request).await.map_err(io::Error::other)?),
            Request::PreVote(request) => send(outbox, &raft.pre_vote(request).await.map_err(io::Error::other)?),
            Request::Snapshot(vote, meta, snapshot) => {
                let installed = raft.install_full_snapshot(vote, Snapshot { meta, snapshot }).await;
                send(outbox, &installed.map_err(io::Error::other)?);
            }
        }
    }
}

/// Feeds a connection's appends to one stream of the node. That stream ends at the first rejection.
/// Later appends are read and dropped until the caller hangs up, because closing a connection with
/// unread bytes could discard the rejection.
async fn answer_appends(mut connection: Connection, raft: Raft, first: AppendEntriesRequest<Types>) -> io::Result<()> {
    let (appends, mut received) = mpsc::channel(APPENDS_MAX);
    let outbox = connection.outbox.clone();
    let answering = async {
        let mut answers = pin!(raft.stream_append(stream::poll_fn(move |cx| received.poll_recv(cx))));
        while let Some(answer) = answers.next().await {
            send(&outbox, &to_wire(answer.map_err(io::Error::other)?));
        }
        pending().await
    };
    let reading = async {
        let mut request = Request::Append(first);
        while let Request::Append(append) = request {
            let _ = appends.send(append).await; // fails after a rejection
            request = connection.receive().await?;
        }
        Err(invalid("another request among appends"))
    };
    race(answering, reading).await
}

/// The addresses of all nodes, ordered by ID from 1.
#[derive(Clone)]
pub struct Network(pub Arc<[String]>);

impl RaftNetworkFactory<Types> for Network {
    type Network = Link;

    async fn new_client(&mut self, target: u64, _node: &openraft::EmptyNode) -> Link {
        Link { address: self.0[target as usize - 1].clone(), idle: None }
    }
}

/// A link to one node.
pub struct Link {
    address: String,
    /// The connection of the last stream of appends, if all of them were accepted.
    idle: Option<Connection>,
}

impl Link {
    async fn dial(&self) -> io::Result<Connection> {
        wire::dial(&self.address).await.map(Connection::new)
    }

    async fn call<T: DeserializeOwned>(&self, request: Request) -> io::Result<T> {
        let mut connection = self.dial().await?;
        send(&connection.outbox, &request);
        connection.receive().await
    }
}

/// A stream of appends under way.
struct Appending<'s, S> {
    link: &'s mut Link,
    connection: Connection,
    /// None once it has ended.
    input: Option<S>,
    unanswered: usize,
}

impl<S: Stream<Item = AppendEntriesRequest<Types>> + Unpin> Appending<'_, S> {
    /// Sends appends until an answer arrives. Returns None when the input has ended and all appends
    /// are answered.
    async fn next_answer(&mut self) -> Option<io::Result<StreamAppendResult<Types>>> {
        loop {
            if self.input.is_none() && self.unanswered == 0 {
                return None;
            }
            let input = self.input.as_mut().filter(|_| self.unanswered < APPENDS_MAX);
            let append = async {
                match input {
                    Some(input) => input.next().await,
                    None => pending().await,
                }
            };
            let event = match select(pin!(self.connection.receive()), pin!(append)).await {
                Either::Left((answer, _)) => Either::Left(answer),
                Either::Right((append, _)) => Either::Right(append),
            };
            match event {
                Either::Left(answer) => {
                    self.unanswered = self.unanswered.saturating_sub(1); // an idle connection may fail too
                    return Some(answer);
                }
                Either::Right(Some(append)) => {
                    send(&self.connection.outbox, &Request::Append(append));
                    self.unanswered += 1;
                }
                Either::Right(None) => self.input = None,
            }
        }
    }
}

impl RaftNetworkV2<Types> for Link {
    type SnapshotData = Box<State>;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _option: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        self.call(Request::Append(request)).await.map(from_wire).map_err(unreachable)
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<AppendResult<Types>, RPCError<Types>>>, RPCError<Types>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + Send + Unpin + 'static,
    {
        Box::pin(async move {
            let connection = match self.idle.take() {
                Some(connection) => connection,
                None => self.dial().await.map_err(unreachable)?,
            };
            let appending = Appending { link: self, connection, input: Some(input), unanswered: 0 };
            let answers = stream::unfold(Some(appending), |appending| async {
                let mut appending = appending?;
                let Some(answer) = appending.next_answer().await else {
                    appending.link.idle = Some(appending.connection);
                    return None;
                };
                let accepted = matches!(answer, Ok(Ok(_)));
                Some((answer.map(from_wire).map_err(unreachable), accepted.then_some(appending)))
            });
            Ok(Box::pin(answers) as BoxStream<'s, _>)
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.call(Request::Vote(request)).await.map_err(unreachable)
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        _option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.call(Request::PreVote(request)).await.map_err(unreachable)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        _cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let installed = self.call(Request::Snapshot(vote, snapshot.meta, snapshot.snapshot)).await;
        installed.map_err(|e| StreamingError::Unreachable(Unreachable::new(&e)))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::Duration;

    use harness::wait::poll;
    use openraft::{Config, EmptyNode};

    use super::*;
    use crate::log::Log;
    use crate::machine::Replica;
    use crate::types::Put;

    const PATIENCE: Duration = Duration::from_secs(60);

    /// The leader has dropped the entries that the second node lacks, as it does under load when a
    /// follower falls behind.
    async fn catch_up() {
        let (listeners, addresses) = wire::listen_all(2, &[]).await.unwrap();
        let config = Arc::new(Config { max_in_snapshot_log_to_keep: 0, ..Default::default() }.validate().unwrap());
        let (network, replicas) = (Network(addresses.into()), [Replica::new(1, 0), Replica::new(1, 0)]);
        let mut rafts = Vec::new();
        for ((id, listener), replica) in (1..).zip(listeners).zip(&replicas) {
            let raft = Raft::new(id, config.clone(), network.clone(), Log::default(), replica.clone()).await.unwrap();
            tokio::spawn(serve(listener, raft.clone()));
            rafts.push(raft);
        }
        let leader = &rafts[0];
        leader.initialize(BTreeMap::from([(1, EmptyNode::new())])).await.unwrap();
        let put = || async { leader.client_write(Put("put".into())).await.map_err(|e| e.to_string()) };
        let first = poll(PATIENCE, put).await.unwrap().log_id;
        leader.trigger().snapshot().await.unwrap();
        leader.wait(Some(PATIENCE)).purged(Some(first), "after the snapshot").await.unwrap();

        leader.add_learner(2, EmptyNode::new(), false).await.unwrap();
        let second = put().await.unwrap().log_id;
        rafts[1].wait(Some(PATIENCE)).applied_index_at_least(Some(second.index), "the second put").await.unwrap();
        assert_eq!(replicas[1].applied().count, 2);
    }

    #[test]
    fn a_node_catches_up_from_a_snapshot() {
        tokio::runtime::Runtime::new().unwrap().block_on(catch_up());
    }
}
