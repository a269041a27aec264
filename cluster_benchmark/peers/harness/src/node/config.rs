//! The configuration of a node: `Config` of the suite's package node, as one line of JSON.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, ErrorKind};

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Keys that ask for something that only Millrace's nodes have, with the reason for the refusal.
/// Other unknown keys are ignored.
const UNSUPPORTED: [(&str, &str); 6] = [
    ("certificate", "this program has no TLS"),
    ("key", "this program has no TLS"),
    ("authorities", "this program has no TLS"),
    ("event", "nothing happens to this program's nodes"),
    ("profiles", "this program writes no profiles"),
    ("http", "this program serves no metrics"),
];

#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Config {
    pub(crate) library: String,
    pub cluster: String,
    /// This node's number, from 1.
    pub node: u64,
    /// The host:port to listen on for other nodes, and for clients.
    pub(crate) peers: String,
    pub(crate) clients: String,
    /// "memory" or "wal".
    pub store: String,
    /// With store wal, the directory of the log; it is missing or empty.
    pub dir: String,
    /// The address at which each node is dialled. Invariant: the keys count from 1 and include `node`.
    pub members: BTreeMap<u64, String>,
    /// Set for the node whose process has the clients: it takes over the leadership from any other
    /// node.
    #[serde(skip)]
    pub must_lead: bool,
}

impl Config {
    /// Reads one line. The error says what is invalid or unsupported.
    pub(crate) fn read(mut input: impl BufRead, library: &str) -> Result<Self, String> {
        let unreadable =
            |e: &dyn ToString| format!("configuration on standard input: {}, want one line of JSON", e.to_string());
        let mut line = String::new();
        input.read_line(&mut line).map_err(|e| unreadable(&e))?;
        let mut keys: serde_json::Map<String, Value> = serde_json::from_str(&line).map_err(|e| unreadable(&e))?;
        keys.retain(|_, value| !is_unset(value));
        if let Some((key, why)) = UNSUPPORTED.iter().find(|(key, _)| keys.contains_key(*key)) {
            return Err(format!("not supported: {key} {}: {why}", keys[*key]));
        }
        let config: Self = serde_json::from_value(keys.into()).map_err(|e| format!("configuration: {e}"))?;
        config.check(library)?;
        Ok(config)
    }

    fn check(&self, library: &str) -> Result<(), String> {
        if self.library != library {
            return Err(format!("library {:?}, want {library}", self.library));
        }
        let count = self.members.len() as u64;
        if count == 0 || !self.members.keys().copied().eq(1..=count) {
            return Err(format!("members {:?}, want the address of each node, numbered from 1", self.members));
        }
        if !self.members.contains_key(&self.node) {
            return Err(format!("node {}, want one of the members, 1 to {count}", self.node));
        }
        let members = self.members.values().map(|address| ("members", address));
        for (key, address) in [("peers", &self.peers), ("clients", &self.clients)].into_iter().chain(members) {
            if address.rsplit_once(':').is_none_or(|(_, port)| port.parse::<u16>().is_err()) {
                return Err(format!("{key} {address:?}, want host:port"));
            }
        }
        match (self.store.as_str(), self.dir.as_str()) {
            ("memory", "") => Ok(()),
            ("memory", dir) | ("wal", dir @ "") => {
                Err(format!("dir {dir:?}, want a directory with store wal, none with store memory"))
            }
            ("wal", dir) => check_unused(dir),
            (store, _) => Err(format!("store {store:?}, want memory or wal")),
        }
    }
}

/// Reports whether a value is one that Go writes for a field that is not set.
fn is_unset(value: &Value) -> bool {
    value.is_null() || value == "" || value.as_object().is_some_and(|object| object.is_empty())
}

fn check_unused(dir: &str) -> Result<(), String> {
    match fs::read_dir(dir).map(|mut entries| entries.next()) {
        Ok(None) => Ok(()),
        Err(e) if e.kind() == ErrorKind::NotFound => Ok(()),
        Err(e) => Err(format!("dir {dir}: {e}, want an empty directory")),
        Ok(Some(_)) => Err(format!(
            "dir {dir} is not empty, and this program can't reopen a log: start all nodes again with empty directories"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads a valid configuration in which `from` is replaced by `to`.
    fn read(from: &str, to: &str) -> Result<Config, String> {
        let good = r#"{"library":"mine","cluster":"c","node":2,"peers":"localhost:2","clients":":0","store":"memory","dir":"","members":{"1":"a:1","2":"[::1]:2"},"insecure":false,"stages":""}"#;
        assert!(good.contains(from), "no {from} in the configuration");
        Config::read(good.replacen(from, to, 1).as_bytes(), "mine")
    }

    #[test]
    fn good() {
        let config = read(r#""stages":"""#, r#""colour":1,"event":"","profiles":{},"gomaxprocs":2"#).unwrap();
        assert_eq!((config.node, config.members[&2].as_str()), (2, "[::1]:2"));
        assert!(read(r#""memory","dir":"""#, r#""wal","dir":"/not/there/yet""#).is_ok());
    }

    #[test]
    fn bad() {
        for (from, to, want) in [
            ("{", "", "want one line of JSON"),
            ("mine", "etcd", r#"library "etcd", want mine"#),
            (r#""node":2"#, r#""node":3"#, "node 3, want one of the members, 1 to 2"),
            (r#""1":"#, r#""3":"#, "numbered from 1"),
            (r#"{"1":"a:1","2":"[::1]:2"}"#, "null", "members {}, want"),
            ("a:1", "a", r#"members "a", want host:port"#),
            (":0", ":70000", r#"clients ":70000", want host:port"#),
            ("memory", "tape", r#"store "tape", want memory or wal"#),
            ("memory", "wal", r#"dir "", want a directory with store wal"#),
            (r#""memory","dir":"""#, r#""wal","dir":"/""#, "dir / is not empty"),
            (r#""stages":"""#, r#""key":"k.pem""#, r#"not supported: key "k.pem": this program has no TLS"#),
            (r#""stages":"""#, r#""profiles":{"cpu":"c"}"#, "not supported: profiles"),
        ] {
            let problem = read(from, to).err().unwrap_or_default();
            assert!(problem.contains(want), "{to}: {problem:?}, want {want:?}");
        }
    }
}
