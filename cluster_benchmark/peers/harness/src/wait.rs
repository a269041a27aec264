//! Runtimes, and ways to wait.

use std::pin::pin;
use std::thread;
use std::time::Duration;

use futures_util::future::select;
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

/// The polling interval for state that signals no event.
const POLL_EVERY: Duration = Duration::from_millis(2);

/// Repeats an attempt until it succeeds. When the patience is used up, it returns the last error.
pub async fn poll<T, F>(patience: Duration, mut attempt: impl FnMut() -> F) -> Result<T, String>
where
    F: Future<Output = Result<T, String>>,
{
    let end = Instant::now() + patience;
    loop {
        match attempt().await {
            Ok(value) => return Ok(value),
            Err(e) if Instant::now() > end => return Err(format!("{e} after {} s", patience.as_secs())),
            Err(_) => {}
        }
        sleep(POLL_EVERY).await;
    }
}

/// Runs two futures in one task until either ends, and drops the other. `first` is always polled
/// first.
pub async fn race<T>(first: impl Future<Output = T>, second: impl Future<Output = T>) -> T {
    select(pin!(first), pin!(second)).await.factor_first().0
}

/// Runs a future and the tasks that it spawns on this thread. Tasks that outlive the future are
/// dropped.
pub(crate) fn block_on<T>(future: impl Future<Output = T>) -> Result<T, String> {
    let runtime = Builder::new_current_thread().enable_all().build().map_err(|e| e.to_string())?;
    let value = runtime.block_on(future);
    runtime.shutdown_background();
    Ok(value)
}

/// Starts a runtime on its own threads. Dropping the returned sender shuts it down without waiting
/// for its tasks.
pub(crate) fn runtime(name: &str, workers: usize) -> Result<(Handle, oneshot::Sender<()>), String> {
    let mut builder = if workers == 1 { Builder::new_current_thread() } else { Builder::new_multi_thread() };
    let runtime = builder.worker_threads(workers).thread_name(name).enable_all().build().map_err(|e| e.to_string())?;
    let handle = runtime.handle().clone();
    let (end, ended) = oneshot::channel();
    let thread = thread::Builder::new().name(name.into()).spawn(move || {
        let _ = runtime.block_on(ended); // always an error: the sender is only dropped
        runtime.shutdown_background();
    });
    thread.map_err(|e| e.to_string())?;
    Ok((handle, end))
}
