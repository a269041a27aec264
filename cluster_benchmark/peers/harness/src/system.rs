//! Facts about this program, its process and its machine.

use std::fs;
use std::path::Path;

use serde::Serialize;
use serde_json::{Value, json};

/// As in the suite's results. Unavailable values are "unknown" or 0.
#[derive(Serialize)]
pub struct Machine {
    os: &'static str,
    arch: &'static str,
    cpu: String,
    pub cores: usize,
    memory_bytes: u64,
    kernel: String,
    filesystem: String,
}

const UNKNOWN: &str = "unknown";

impl Machine {
    /// Describes this machine and the filesystem that holds a directory, with the Go programs'
    /// names. `dir` is empty for a node without files.
    pub fn this(dir: &str) -> Self {
        let arch = match std::env::consts::ARCH {
            "x86_64" => "amd64",
            "aarch64" => "arm64",
            other => other,
        };
        Self {
            os: std::env::consts::OS,
            arch,
            cpu: field("/proc/cpuinfo", "model name").unwrap_or_else(|| UNKNOWN.into()),
            cores: cores(),
            memory_bytes: kilobytes("/proc/meminfo", "MemTotal").unwrap_or(0),
            kernel: fs::read_to_string("/proc/sys/kernel/osrelease").map_or_else(|_| UNKNOWN.into(), |s| s.trim().into()),
            filesystem: if dir.is_empty() { "none".into() } else { filesystem(dir).unwrap_or_else(|| UNKNOWN.into()) },
        }
    }
}

/// The CPUs that this process may use.
pub fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// The value of the first line "name: value" in a file.
fn field(path: &str, name: &str) -> Option<String> {
    let text = fs::read_to_string(path).ok()?;
    let line = text.lines().filter_map(|line| line.split_once(':')).find(|(key, _)| key.trim() == name)?;
    Some(line.1.trim().to_string())
}

/// The value of a line "name: 123 kB", in bytes.
fn kilobytes(path: &str, name: &str) -> Option<u64> {
    Some(field(path, name)?.strip_suffix("kB")?.trim().parse::<u64>().ok()? << 10)
}

/// The filesystem type of the mount that holds a directory: the one with the longest matching path.
fn filesystem(dir: &str) -> Option<String> {
    let dir = fs::canonicalize(dir).ok()?;
    let mounts = fs::read_to_string("/proc/self/mounts").ok()?;
    let mounts = mounts.lines().filter_map(|line| {
        let mut words = line.split(' ').skip(1);
        Some((words.next()?, words.next()?))
    });
    let above = mounts.filter(|(path, _)| dir.starts_with(Path::new(path)));
    above.max_by_key(|(path, _)| path.len()).map(|(_, kind)| kind.to_string())
}

/// The CPU time of this process in seconds, user and system.
pub fn cpu_seconds() -> f64 {
    let mut usage = std::mem::MaybeUninit::<libc::rusage>::zeroed();
    // SAFETY: getrusage fills the given structure; all its fields are numbers, for which zero is
    // valid.
    let usage = unsafe {
        libc::getrusage(libc::RUSAGE_SELF, usage.as_mut_ptr());
        usage.assume_init()
    };
    let seconds = |t: libc::timeval| t.tv_sec as f64 + t.tv_usec as f64 / 1e6;
    seconds(usage.ru_utime) + seconds(usage.ru_stime)
}

/// The peak resident memory of this process in bytes, 0 if unavailable.
pub fn peak_memory() -> u64 {
    kilobytes("/proc/self/status", "VmHWM").unwrap_or(0)
}

/// Lets [`peak_memory`] start again from the present, where the system allows it.
pub fn reset_peak_memory() {
    let _ = fs::write("/proc/self/clear_refs", "5"); // otherwise the peak is that since the start
}

/// Raises the limit of open files as far as allowed, as Go programs do: the usual 1024 are too few
/// for a connection per client.
pub fn allow_all_descriptors() {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: both calls only use the given structure. If they fail, the limit stays as it is.
    unsafe {
        if libc::getrlimit(libc::RLIMIT_NOFILE, &mut limit) == 0 {
            limit.rlim_cur = limit.rlim_max;
            libc::setrlimit(libc::RLIMIT_NOFILE, &limit);
        }
    }
}

/// This program's build, as in the suite's results. Cargo does not record the commit.
pub fn build() -> Value {
    json!({"version": env!("CARGO_PKG_VERSION"), "commit": UNKNOWN, "dirty": null, "go": ""})
}

/// The crates, with the versions this program was built with.
pub fn library(crates: &[&str]) -> String {
    let version = |name: &&str| {
        let mut lines = include_str!("../../Cargo.lock").lines().skip_while(|line| *line != format!("name = {name:?}"));
        let line = lines.nth(1).unwrap_or_default();
        format!("{name} {}", line.trim_start_matches("version = ").trim_matches('"'))
    };
    crates.iter().map(version).collect::<Vec<_>>().join(", ")
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn tells() {
        let m = Machine::this("/");
        assert!(
            m.cores > 0 && m.memory_bytes > 1 << 20 && m.kernel.contains('.') && m.filesystem != UNKNOWN,
            "{}",
            m.filesystem
        );
        assert!(peak_memory() > 1 << 16 && cpu_seconds() < 1e6);
        assert_eq!(filesystem("/proc/self").as_deref(), Some("proc"));
    }

    #[test]
    fn names_crates() {
        let text = library(&["openraft", "tokio"]);
        assert!(text.starts_with("openraft 0.") && text.contains(", tokio 1."), "{text}");
    }
}
