//! Ways to wait.

use std::pin::pin;
use std::time::Duration;

use futures_util::future::select;
use tokio::runtime::Builder;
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
