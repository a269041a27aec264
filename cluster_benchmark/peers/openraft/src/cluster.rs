//! The cluster: all nodes run in this process.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use futures_util::{StreamExt, TryFutureExt};
use harness::wait::poll;
use harness::{Answer, Applied, Counters, Link, Offer, Scenario, Threads, wire};
use openraft::network::NetSnapshot;
use openraft::{Config, EmptyNode, RaftNetworkFactory};

use crate::log::Log;
use crate::machine::{Replica, State};
use crate::types::{Put, Raft, Types, flat};
use crate::{direct, tcp};

pub struct Nodes {
    rafts: Vec<Raft>,
    logs: Vec<Log>,
    replicas: Vec<Replica>,
}

impl Nodes {
    /// Starts the nodes, which do not call each other before they are initialized.
    async fn start<N>(s: &Scenario, network: N) -> Result<Self, String>
    where
        N: RaftNetworkFactory<Types, Network: NetSnapshot<Types, SnapshotData = Box<State>>> + Clone,
    {
        let config = config(s)?;
        let mut cluster = Self { rafts: Vec::new(), logs: Vec::new(), replicas: Vec::new() };
        for id in 1..=s.nodes as u64 {
            let (log, replica) = (Log::default(), Replica::new(s.clients, s.payload_bytes));
            let raft = Raft::new(id, config.clone(), network.clone(), log.clone(), replica.clone());
            cluster.rafts.push(raft.await.map_err(|e| format!("open node {id}: {e}"))?);
            cluster.logs.push(log);
            cluster.replicas.push(replica);
        }
        Ok(cluster)
    }

    async fn start_direct(s: &Scenario) -> Result<Self, String> {
        let network = direct::Network::default();
        let cluster = Self::start(s, network.clone()).await?;
        network.0.get_or_init(|| cluster.rafts.clone());
        Ok(cluster)
    }

    async fn start_tcp(s: &Scenario, links: &[Link]) -> Result<Self, String> {
        let (listeners, addresses) = wire::listen_all(s.nodes, links).await?;
        let cluster = Self::start(s, tcp::Network(addresses.into())).await?;
        for (listener, raft) in listeners.into_iter().zip(&cluster.rafts) {
            // Task: accepts a node's peers; ends with the runtime.
            tokio::spawn(tcp::serve(listener, raft.clone()));
        }
        Ok(cluster)
    }
}

/// The heartbeat interval in milliseconds. openraft gives up on a heartbeat after one interval, so
/// it must exceed the round trip.
fn heartbeat_ms(s: &Scenario) -> u64 {
    ((3e3 * s.delay_s).round() as u64).max(50)
}

fn config(s: &Scenario) -> Result<Arc<Config>, String> {
    let heartbeat = heartbeat_ms(s);
    let config = Config {
        heartbeat_interval: heartbeat,
        election_timeout_min: 4 * heartbeat,
        election_timeout_max: (8 * heartbeat).max(2000),
        purge_batch_size: 1024,
        max_payload_entries: 1024,
        ..Default::default()
    };
    Ok(Arc::new(config.validate().map_err(|e| e.to_string())?))
}

/// Says which part of a scenario openraft does not support.
fn lacks(s: &Scenario) -> Option<String> {
    if s.store != "memory" {
        return Some(format!("store {}: openraft has no log in files; only store memory is measured", s.store));
    }
    if s.processes {
        return Some("processes: this program has all nodes in one process".into());
    }
    (!matches!(s.net.as_str(), "inproc" | "tcp")).then(|| format!("net {}: this program has inproc and tcp", s.net))
}

impl harness::Cluster for Nodes {
    type Proposer = Client;

    const OFFER: Offer = Offer { target: "openraft", lacks };
    const CRATES: &'static [&'static str] = &["openraft", "tokio"];
    const CONFIGURATION: &'static str = "as its benchmarks/minimal: log in memory, messages are calls, several leaders per term, \
         append streams, 1024 entries per append, snapshots every 5000 entries; tokio with a worker per core for nodes, and as many for clients";
    const THREADS: Threads = Threads::Apart;

    fn configuration(s: &Scenario) -> String {
        if s.net == "inproc" {
            return Self::CONFIGURATION.into();
        }
        let network = format!("the suite's own TCP transport with postcard, heartbeats every {} ms", heartbeat_ms(s));
        Self::CONFIGURATION.replace("messages are calls", &network)
    }

    async fn open(s: &Scenario, links: &[Link], _dir: &Path, patience: Duration) -> Result<Self, String> {
        let cluster = if s.net == "tcp" { Self::start_tcp(s, links).await? } else { Self::start_direct(s).await? };
        let members: BTreeMap<_, _> = (1..=s.nodes as u64).map(|id| (id, EmptyNode::new())).collect();
        cluster.rafts[0].initialize(members).await.map_err(|e| format!("initialize the cluster: {e}"))?;
        poll(patience, || async { cluster.leader().ok_or("no node leads".into()) }).await?;
        cluster.settle(patience).await?;
        Ok(cluster)
    }

    fn leader(&self) -> Option<Client> {
        self.rafts.iter().find(|r| r.is_leader()).cloned().map(Client)
    }

    /// Frames are the batches that the first node applied.
    async fn counters(&self) -> Result<Counters, String> {
        let (frames, entries) = self.replicas[0].counts();
        Ok(Counters { frames, entries, ..Default::default() })
    }

    async fn settle(&self, patience: Duration) -> Result<(), String> {
        let attempt = || async {
            let want = self.logs.iter().map(Log::end).max().unwrap_or(0);
            match (1..).zip(self.replicas.iter().map(Replica::end)).find(|&(_, applied)| applied < want) {
                Some((node, applied)) => Err(format!("node {node} has applied {applied} of {want} entries")),
                None => Ok(()),
            }
        };
        poll(patience, attempt).await
    }

    async fn close(&self) -> Vec<Result<Applied, String>> {
        let mut all = Vec::new();
        for ((node, raft), replica) in (1..).zip(&self.rafts).zip(&self.replicas) {
            all.push(raft.shutdown().await.map(|()| replica.applied()).map_err(|e| format!("node {node}: {e}")));
        }
        all
    }
}

async fn put_one(leader: &Raft, put: Bytes) -> Answer {
    leader.client_write(Put(put)).map_ok(|a| flat(&a.log_id)).map_err(|e| e.to_string()).await
}

/// A client's handle to the leader.
pub struct Client(Raft);

impl harness::Proposer for Client {
    async fn put(&mut self, put: Bytes) -> Answer {
        put_one(&self.0, put).await
    }

    async fn window(&mut self, puts: Vec<Bytes>) -> Vec<Answer> {
        join_all(puts.into_iter().map(|put| put_one(&self.0, put))).await
    }

    async fn batch(&mut self, puts: Vec<Bytes>) -> Vec<Answer> {
        let size = puts.len();
        let mut answers = Vec::with_capacity(size);
        let mut problem = "no answer".to_string();
        match self.0.client_write_many(puts.into_iter().map(Put).collect::<Vec<_>>(), Default::default()).await {
            Ok(mut stream) => {
                while let Some(answer) = stream.next().await {
                    answers.push(match answer {
                        Ok(one) => one.map(|a| flat(&a.log_id)).map_err(|e| e.to_string()),
                        Err(e) => Err(e.to_string()),
                    });
                }
            }
            Err(e) => problem = e.to_string(),
        }
        answers.resize(size, Err(problem));
        answers
    }
}
