//! The life of a node's process.

use std::io::{self, Write};
use std::process::ExitCode;
use std::sync::Arc;
use std::thread;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::oneshot;

use super::{Config, Member, server};
use crate::system::{self, Machine};
use crate::wait::{block_on, race, runtime};
use crate::{Cluster, FAILED, REFUSED, fail, wire};

/// The argument that makes a program a node.
pub const COMMAND: &str = "node-process";

/// The line that a node writes once it serves: the addresses that it listens on.
#[derive(Deserialize, Serialize)]
pub struct Ready {
    pub clients: String,
    peers: String,
}

/// Runs a node until standard input ends or the node fails.
pub fn run<M: Member>() -> ExitCode {
    let target = M::Cluster::OFFER.target;
    let config = match Config::read(io::stdin().lock(), target) {
        Ok(config) => config,
        Err(problem) => return fail(REFUSED, &format!("{target}: {problem}")),
    };
    system::allow_all_descriptors();
    let ended = block_on(async {
        // Listening comes first, so that a port in use leaves the directory empty for the next
        // attempt.
        let peers = wire::listen(&config.peers).await.map_err(|e| (REFUSED, e))?;
        let clients = wire::listen(&config.clients).await.map_err(|e| (REFUSED, e))?;
        serve::<M>(&config, peers, clients).await.map_err(|e| (FAILED, e))
    });
    match ended.map_err(|e| (FAILED, e)).flatten() {
        Ok(()) => ExitCode::SUCCESS,
        Err((code, problem)) => fail(code, &format!("{target}: {problem}")),
    }
}

async fn serve<M: Member>(config: &Config, peers: TcpListener, clients: TcpListener) -> Result<(), String> {
    let ready = Ready { clients: wire::address(&clients)?, peers: wire::address(&peers)? };
    let (workers, _end_workers) = runtime("connections", system::cores())?;
    let member = Arc::new(M::open(config, peers)?);
    // Task: accepts clients; ends with the runtime.
    tokio::spawn(server::serve(clients, workers, member.clone(), config.node, about::<M::Cluster>(config, &ready.peers)));
    writeln!(io::stdout(), "{}", json!(ready)).map_err(|e| format!("standard output: {e}"))?;
    race(end_of_input(), member.stopped()).await;
    member.close().await.map(drop)
}

/// The node's description: `About` of the suite's package node.
fn about<C: Cluster>(config: &Config, peers: &str) -> Value {
    json!({
        "node": config.node, "cluster": config.cluster, "members": config.members.len(), "peers": peers,
        "store": config.store, "wal_backend": if config.store == "wal" { C::WAL_BACKEND } else { "" },
        "target": C::OFFER.target, "library": system::library(C::CRATES), "configuration": C::CONFIGURATION,
        "build": system::build(), "machine": Machine::this(&config.dir), "gomaxprocs": system::cores(),
    })
}

/// Waits until standard input ends, which it does with the parent process at the latest.
async fn end_of_input() {
    let (end, ended) = oneshot::channel::<()>();
    // Thread: reads standard input; ends with it, or with the process.
    thread::spawn(move || {
        let _ = io::copy(&mut io::stdin(), &mut io::sink()); // an error is an end too
        drop(end);
    });
    let _ = ended.await; // always an error: the sender is only dropped
}
