//! The cluster: all nodes run in this process.

use std::path::Path;
use std::time::Duration;

use harness::node::{Member as _, Status};
use harness::wait::poll;
use harness::{Applied, Counters, Link, Offer, Scenario, Threads, wire};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

use crate::call::{Client, Input};
use crate::member::Member;
use crate::network::Links;
use crate::node::Node;

pub struct Nodes(Vec<Member>);

/// Returns the links of each node, given the channel to each node's loop.
async fn connect(s: &Scenario, links: &[Link], inputs: Vec<UnboundedSender<Input>>) -> Result<Vec<Links>, String> {
    if s.net == "inproc" {
        return Ok(inputs.iter().map(|_| Links::Direct(inputs.clone())).collect());
    }
    let (listeners, addresses) = wire::listen_all(s.nodes, links).await?;
    let nodes = (1..).zip(listeners).zip(inputs);
    Ok(nodes.map(|((id, listener), input)| Links::tcp("benchmark", id, listener, &addresses, input)).collect())
}

/// Says which part of a scenario this program does not support.
fn lacks(s: &Scenario) -> Option<String> {
    if !matches!(s.store.as_str(), "memory" | "wal") {
        return Some(format!("store {}: this program has memory and wal", s.store));
    }
    (!matches!(s.net.as_str(), "inproc" | "tcp")).then(|| format!("net {}: this program has inproc and tcp", s.net))
}

impl harness::Cluster for Nodes {
    type Proposer = Client;

    const OFFER: Offer = Offer { target: "raft-rs", lacks };
    const CRATES: &'static [&'static str] = &["raft", "tokio"];
    const CONFIGURATION: &'static str = "a loop per node, connections and clients are tasks of one thread, with a worker \
         per core for many remote connections; one MsgPropose per drain, each put an entry and, except in a batch, a call with its own answer; \
         no snapshots, no checksums on the wire; appends before own sync, loops \
         go on beside it; preallocated segments with CRC32C; PreVote, CheckQuorum, skip_bcast_commit";
    const WAL_BACKEND: &'static str = "segments";
    const THREADS: Threads = Threads::One;

    async fn open(s: &Scenario, links: &[Link], dir: &Path, patience: Duration) -> Result<Self, String> {
        let channels: Vec<_> = (0..s.nodes).map(|_| unbounded_channel()).collect();
        let links = connect(s, links, channels.iter().map(|channel| channel.0.clone()).collect()).await?;
        let members = (1..).zip(channels).zip(links).map(|((id, channel), links)| {
            let node = Node::new(id, s.nodes, Applied::new(s.clients, s.payload_bytes))?;
            let dir = (s.store == "wal").then(|| dir.join(format!("node-{id}")));
            Member::start(node, channel, links, dir.as_deref())
        });
        let cluster = Self(members.collect::<Result<_, _>>()?);
        poll(patience, || async { cluster.leader().ok_or("no node leads".into()) }).await?;
        cluster.settle(patience).await?;
        Ok(cluster)
    }

    fn leader(&self) -> Option<Client> {
        self.0.iter().find_map(Member::proposer)
    }

    async fn counters(&self) -> Result<Counters, String> {
        Ok(self.0.iter().map(Member::counters).sum())
    }

    async fn settle(&self, patience: Duration) -> Result<(), String> {
        let attempt = || async {
            let mut all = Vec::new();
            for member in &self.0 {
                all.extend(member.status().await.ok()); // `close` reports a node that has stopped
            }
            Status::settled(&all)
        };
        poll(patience, attempt).await
    }

    async fn close(&self) -> Vec<Result<Applied, String>> {
        let mut all = Vec::new();
        for member in &self.0 {
            all.push(member.close().await);
        }
        all
    }
}
