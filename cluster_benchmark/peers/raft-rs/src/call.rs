//! Client calls to the leader, and the inputs of a node's loop.

use bytes::Bytes;
use harness::node::{Failure, Reply};
use harness::{Answer, LogId};
use raft::eraftpb::Message;
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::oneshot;

use crate::node::Node;

/// An event for a node's loop.
pub enum Input {
    Call(Call),
    /// From another node, with its [`Node::replicated`].
    Message {
        message: Message,
        replicated: u64,
    },
    /// The connection to this node has ended, so messages may have been lost.
    Unreachable(u64),
    /// Reads the node's state.
    Inspect(Box<dyn FnOnce(&Node) + Send>),
    /// The Ready with this number, and all before it, are durable.
    Saved(u64),
    /// Writing the log failed.
    Failed(String),
    Tick,
    Close,
}

/// Writes that one client issued together. They are adjacent in the log and answered together.
pub struct Call {
    pub rest: Vec<Bytes>,
    pub last: Bytes,
    pub caller: Caller,
}

/// The client that waits for a call.
pub enum Caller {
    /// A task of this process.
    Local(oneshot::Sender<Answer>),
    /// A client of the front end.
    Remote(Reply),
}

impl Caller {
    /// Answers with the log ID of the call's first write.
    pub fn answer(self, first: Result<LogId, Failure>) {
        match self {
            Self::Local(answer) => drop(answer.send(first.map_err(|failure| failure.text().into()))),
            Self::Remote(reply) => reply.answer(first),
        }
    }
}

/// A client's channel to the leader's loop.
pub struct Client(pub UnboundedSender<Input>);

impl Client {
    /// Returns the log ID of the first write.
    async fn call(&mut self, rest: Vec<Bytes>, last: Bytes) -> Answer {
        let (answer, answered) = oneshot::channel();
        if self.0.send(Input::Call(Call { rest, last, caller: Caller::Local(answer) })).is_err() {
            return Err("the node has ended".into());
        }
        answered.await.unwrap_or_else(|_| Err("the node ended before it answered".into()))
    }
}

impl harness::Proposer for Client {
    async fn put(&mut self, put: Bytes) -> Answer {
        self.call(Vec::new(), put).await
    }

    async fn window(&mut self, puts: Vec<Bytes>) -> Vec<Answer> {
        self.batch(puts).await
    }

    async fn batch(&mut self, mut puts: Vec<Bytes>) -> Vec<Answer> {
        let size = puts.len() as u64;
        let Some(last) = puts.pop() else { return Vec::new() };
        let first = self.call(puts, last).await;
        (0..size).map(|i| first.clone().map(|id| LogId { index: id.index + i, ..id })).collect()
    }
}
