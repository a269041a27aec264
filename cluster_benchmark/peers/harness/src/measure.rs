//! One measurement: open, warm up, measure, drain, settle, close, check, and the result line.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::{sleep, sleep_until, timeout};

use crate::load::{Client, Run};
use crate::recorder::{self, encode};
use crate::request::Request;
use crate::safety::{self, Verdict};
use crate::schedule::Generator;
use crate::system::{self, Machine, cores, cpu_seconds};
use crate::wait::{block_on, race, runtime};
use crate::{Applied, Cluster, Counters, Threads};

/// Timeout for opening, draining and settling, each.
const PATIENCE: Duration = Duration::from_secs(30);

/// The interval between progress lines.
const TELL_EVERY: Duration = Duration::from_millis(500);

pub struct Outcome {
    /// The result line; None if interrupted before any write was measured.
    pub line: Option<Value>,
    /// Why the figures can't be used.
    pub problem: Option<String>,
    pub interrupted: bool,
}

/// Read at the start and the end of the measured time.
struct Reading {
    at: u64,
    cpu: f64,
    counters: Result<Counters, String>,
}

async fn read<C: Cluster>(run: &Run, cluster: &C) -> Reading {
    Reading { at: run.now(), cpu: cpu_seconds(), counters: cluster.counters().await }
}

/// The state of a measurement after its cluster is closed.
struct Ending<C> {
    clients: Vec<Client<C>>,
    /// None for a node that failed.
    replicas: Vec<Option<Applied>>,
    /// The steps that did not finish.
    unfinished: Vec<String>,
}

/// Runs the measurement. This thread has its own runtime, so the readings at the start and end of the measured time are not
/// delayed. The error says why there is no result.
pub fn measure<C: Cluster>(q: &Request) -> Result<Outcome, String> {
    let workers = if C::THREADS == Threads::One { 1 } else { cores() };
    let (nodes, _end_nodes) = runtime("nodes", workers)?;
    let (clients, _end_clients) = match C::THREADS {
        Threads::One => (nodes.clone(), None),
        Threads::Apart => runtime("clients", workers).map(|(handle, end)| (handle, Some(end)))?,
    };
    block_on(run::<C>(q, &nodes, &clients)).flatten()
}

async fn run<C: Cluster>(q: &Request, nodes: &Handle, clients: &Handle) -> Result<Outcome, String> {
    let (s, links, dir) = (q.scenario.as_run(), q.links.clone(), PathBuf::from(&q.dir));
    let label = label(C::OFFER.target, q);
    eprintln!("> {label}  starting");
    let interrupt = interrupted()?;
    let opening = nodes.spawn(async move { C::open(&s, &links, &dir, PATIENCE).await });
    let cluster = Arc::new(opening.await.map_err(|e| e.to_string())??);

    let run = Arc::new(Run::new(q));
    let s = q.scenario.as_run();
    let mut tasks = Vec::new();
    for number in 0..s.clients {
        let client = Client::new(run.clone(), cluster.clone(), number, s.payload_bytes);
        tasks.push(clients.spawn(client.drive(s.inflight, s.batch)));
    }
    let generating = clients.spawn(run.clone().generate());
    let progress = tokio::spawn(tell(q.warmup(), label.clone(), run.clone()));
    let watched = run.clone();
    let stop = tokio::spawn(async move {
        interrupt.await;
        watched.stop();
    });
    until(&run, || run.warm_end.min(run.end())).await;
    let before = read(&run, &*cluster).await;
    until(&run, || run.end()).await;
    let after = read(&run, &*cluster).await;
    progress.abort();
    let interrupted = stop.is_finished();
    stop.abort();
    eprintln!("> {label}  checking");
    let ending = finish(tasks, cluster, nodes).await?;
    generating.await.map_err(|e| e.to_string())??;
    Ok(report(q, &run, ending, [before, after], interrupted))
}

/// Returns a future that ends at SIGINT or SIGTERM. Signals are caught from this call on.
fn interrupted() -> Result<impl Future<Output = ()> + Send, String> {
    use tokio::signal::unix::{SignalKind, signal};
    let mut interrupt = signal(SignalKind::interrupt()).map_err(|e| e.to_string())?;
    let mut terminate = signal(SignalKind::terminate()).map_err(|e| e.to_string())?;
    Ok(async move {
        race(interrupt.recv(), terminate.recv()).await;
    })
}

/// Waits for a time that may be brought forward.
async fn until(run: &Run, at: impl Fn() -> u64) {
    while run.now() < at() {
        let soon = run.now() + TELL_EVERY.as_nanos() as u64 / 10;
        sleep_until(run.instant(at().min(soon)).into()).await;
    }
}

fn label(target: &str, q: &Request) -> String {
    let mut text = format!("{target}  {} clients", q.scenario.clients);
    if q.scenario.inflight > 1 {
        text += &format!(" x {}", q.scenario.inflight);
    }
    if q.round > 1 {
        text += &format!("  round {}", q.round);
    }
    text
}

/// Prints progress.
async fn tell(warmup: Duration, label: String, run: Arc<Run>) {
    let mut before = 0;
    loop {
        sleep(TELL_EVERY).await;
        let (now, answered) = (run.now(), run.answered());
        let rate = (answered - before) as f64 / TELL_EVERY.as_secs_f64();
        before = answered;
        let seconds = |t: u64| t as f64 / 1e9;
        if now < run.warm_end {
            eprintln!("> {label}  warm-up  {:.1} of {:.1} s  {rate:.0} put/s", seconds(now), warmup.as_secs_f64());
        } else {
            let (at, of) = (seconds(now - run.warm_end), seconds(run.end().saturating_sub(run.warm_end)));
            eprintln!("> {label}  measure  {at:.1} of {of:.1} s  {rate:.0} put/s");
        }
    }
}

/// Waits until all writes are answered and applied, then closes the cluster.
async fn finish<C: Cluster>(
    tasks: Vec<JoinHandle<Client<C>>>,
    cluster: Arc<C>,
    nodes: &Handle,
) -> Result<Ending<C>, String> {
    let mut unfinished = Vec::new();
    let mut all = tokio::spawn(futures_util::future::join_all(tasks));
    let mut ended = timeout(PATIENCE, &mut all).await.ok();
    if ended.is_some() {
        let settling = cluster.clone();
        let settled = nodes.spawn(async move { settling.settle(PATIENCE).await });
        unfinished.extend(settled.await.map_err(|e| e.to_string())?.err());
    } else {
        unfinished.push(format!("puts were not answered within {} s after the end", PATIENCE.as_secs()));
    }
    let closing = cluster.clone();
    let closed = nodes.spawn(async move { closing.close().await });
    let closed = closed.await.map_err(|e| e.to_string())?;
    // The failure of a node says more than the steps that waited for it, so it comes first.
    unfinished.splice(..0, closed.iter().filter_map(|node| node.as_ref().err().cloned()));
    if ended.is_none() {
        ended = timeout(PATIENCE, &mut all).await.ok();
    }
    let ended = ended.ok_or("closing the cluster did not answer the puts")?.map_err(|e| e.to_string())?;
    let clients = ended.into_iter().collect::<Result<Vec<_>, _>>().map_err(|e| e.to_string())?;
    Ok(Ending { clients, replicas: closed.into_iter().map(Result::ok).collect(), unfinished })
}

fn report<C: Cluster>(
    q: &Request,
    run: &Run,
    Ending { clients, replicas, mut unfinished }: Ending<C>,
    [before, after]: [Reading; 2],
    interrupted: bool,
) -> Outcome {
    let (from, to) = before.counters.and_then(|from| Ok((from, after.counters?))).unwrap_or_else(|why| {
        unfinished.push(why);
        Default::default()
    });
    let ops: u64 = clients.iter().map(|c| c.ops).sum();
    let errors: u64 = clients.iter().map(|c| c.errors).sum();
    let first_error = clients.iter().find_map(|c| c.first_error.clone()).unwrap_or_default();
    let books: Vec<_> = clients.into_iter().map(|c| c.book).collect();
    let unfinished = unfinished.into_iter().map(|why| format!("did not finish: {why}")).collect();
    let verdict = safety::check(&books, &replicas, unfinished);
    if interrupted && ops == 0 && verdict.reasons.is_empty() {
        return Outcome { line: None, problem: None, interrupted };
    }
    let (measured, ends) = run.measured();
    let seconds = measured as f64 / 1e9;
    let (frames, entries) = (to.frames - from.frames, to.entries - from.entries);
    let s = &q.scenario;
    let mut recorder = run.recorder.lock().expect("BUG: a panic in the recorder");
    let generator = run.schedule.as_ref().map(|schedule| schedule.finish(run, &mut recorder));
    let behind = generator.as_ref().and_then(Generator::problem).unwrap_or_default();
    let invalid = if ops == 0 { "no put was answered in the measured time" } else { &behind };
    let points = recorder.finish(ends.len());
    let us = |nanoseconds: u64| nanoseconds as f64 / 1e3;
    let at = |quantile: f64| us(recorder::at(&recorder.total, quantile));
    let series = ends.iter().zip(&points).map(|(end, p)| {
        let mut point = json!({"t_s": end, "ops": p.ops, "p50": us(p.p50), "p99": us(p.p99), "max": us(p.max)});
        if !p.histogram.is_empty() {
            point["histogram"] = json!(p.histogram);
        }
        point
    });
    let series = series.collect();
    let wal_backend = if s.store == "wal" { C::WAL_BACKEND } else { "" };
    let machine = Machine::this(&q.dir);
    let (cores, build) = (machine.cores, system::build());
    let (own_cpu, others_cpu) = (after.cpu - before.cpu, to.cpu - from.cpu);
    let started = chrono::Utc::now() - chrono::Duration::nanoseconds(run.now() as i64);
    let mut line = json!({
        "schema": 1, "profile": q.profile, "target": C::OFFER.target, "round": q.round,
        "version": build["version"], "commit": build["commit"], "dirty": build["dirty"], "go": build["go"],
        "machine": machine, "started": started.to_rfc3339(),
        "nodes": s.nodes, "groups": 1, "clients": s.clients, "inflight": s.inflight, "batch": s.batch,
        "payload_bytes": s.payload_bytes, "rate": s.rate, "arrivals": s.arrivals, "generator": generator,
        "sync_time_s": s.sync_time_s, "store": s.store, "wal_backend": wal_backend, "net": s.net,
        "processes": s.processes, "embedded": s.embedded, "delay_s": s.delay_s, "callbacks": s.callbacks,
        "read_ratio": 0, "gogc": 0, "gomaxprocs": cores, "gomaxprocs_set": s.gomaxprocs_set, "awake": s.awake,
        "library": system::library(C::CRATES), "configuration": C::configuration(s),
        "node_details": node_details::<C>(q), "warmup_s": q.warmup().as_secs_f64(),
        "duration_s": seconds, "ops": ops, "put_per_s": if seconds > 0.0 { ops as f64 / seconds } else { 0.0 },
        "errors": errors, "first_error": first_error,
        "latency_us": {
            "mean": recorder.total.mean() / 1e3, "p50": at(0.5), "p90": at(0.9), "p99": at(0.99), "p99_9": at(0.999), "p99_99": at(0.9999),
            "max": us(recorder.total.max()),
        },
        "counted_s": (after.at - before.at) as f64 / 1e9, "cpu_s": own_cpu + others_cpu,
        "max_rss_bytes": system::peak_memory() + to.peak_rss, "alloc_bytes_per_op": 0,
        "wal_bytes": to.wal_bytes - from.wal_bytes, "wal_syncs": to.wal_syncs - from.wal_syncs,
        "frames": frames, "entries_per_frame": if frames > 0 { entries as f64 / frames as f64 } else { 0.0 },
        "safety": {
            "acknowledged": verdict.acknowledged, "unknown": verdict.unknown, "applied": verdict.applied, "state_hash": verdict.hashes,
            "ok": verdict.ok, "reasons": verdict.reasons, "unproven": verdict.unproven,
        },
        "invalid": invalid, "generator_at_fault": ops > 0 && !behind.is_empty(),
        "interrupted": interrupted, "series": Value::Array(series), "histogram": encode(&recorder.total),
    });
    if s.processes {
        // This process has the node that must lead, and the others have one follower each.
        line["leader"] = json!(1);
        line["hosts"] = json!(s.hosts);
        for i in 0..s.nodes {
            line["node_details"][i]["cpu_s"] = json!(if i == 0 { own_cpu } else { to.node_cpu[i] - from.node_cpu[i] });
        }
        line["leader_cpu_s"] = json!(own_cpu);
        line["follower_cpu_s"] = json!(others_cpu / (s.nodes - 1).max(1) as f64);
    }
    Outcome { line: Some(line), problem: problem(&verdict, invalid), interrupted }
}

/// Describes each node that had a process of its own. The suite corrects the machines of hosts.
fn node_details<C: Cluster>(q: &Request) -> Vec<Value> {
    let nodes = if q.scenario.processes { q.scenario.nodes } else { 0 };
    let (machine, library) = (Machine::this(&q.dir), system::library(C::CRATES));
    (1..=nodes).map(|node| json!({"node": node, "machine": machine, "build": system::build(), "library": library})).collect()
}

fn problem(v: &Verdict, invalid: &str) -> Option<String> {
    let words = v.reasons.first().or(v.unproven.first()).cloned();
    words.or((!invalid.is_empty()).then(|| invalid.to_string()))
}
