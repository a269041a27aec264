//! An open loop: calls become due at a rate, whether or not earlier ones are answered. The limits
//! are those of the suite's package load. Times are nanoseconds on the run's clock.

use std::io;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use hdrhistogram::Histogram;
use serde::Serialize;
use tokio::sync::Semaphore;

use crate::load::Run;
use crate::recorder::{self, Recorder, Sample};
use crate::safety::mix;
use crate::timer::Timer;

/// The least time between two looks at the clock, and the most before a stop is noticed.
const PAUSE_LEAST: u64 = 100_000;
const PAUSE_MOST: u64 = 20_000_000;

/// The part of the due writes that may stay unissued although a client was free.
const SHORT_MAX: f64 = 0.01;

/// The times at which calls are due. They are the same in each run with the same rate.
#[derive(Clone)]
pub struct Arrivals {
    /// The mean distance.
    gap: f64,
    poisson: bool,
    count: u64,
    at: f64,
}

impl Arrivals {
    pub fn new(kind: &str, calls_per_s: f64) -> Self {
        let mut arrivals = Self { gap: 1e9 / calls_per_s, poisson: kind == "poisson", count: 0, at: 0.0 };
        arrivals.advance();
        arrivals
    }

    fn due(&self) -> u64 {
        self.at as u64
    }

    fn advance(&mut self) {
        self.count += 1;
        if self.poisson {
            let bits = mix(self.count.wrapping_mul(0x9e37_79b9_7f4a_7c15)) >> 11;
            let uniform = (bits + 1) as f64 / (1u64 << 53) as f64;
            self.at -= uniform.ln() * self.gap;
        } else {
            self.at = self.count as f64 * self.gap;
        }
    }
}

/// How the writes were issued; see Generator in the suite's package result.
#[derive(Clone, Default, Serialize)]
pub struct Generator {
    offered: u64,
    late_p99_us: f64,
    waited: u64,
    unissued: u64,
    #[serde(skip)]
    short: u64,
    behind: bool,
}

impl Generator {
    /// Says why the figures tell nothing about the library.
    pub fn problem(&self) -> Option<String> {
        self.behind.then(|| {
            format!(
                "the generator fell behind: {} of {} puts that were due were not issued in the measured time although a \
                 client was free, want at most {} %",
                self.short,
                self.offered,
                100.0 * SHORT_MAX
            )
        })
    }
}

/// Shared by all clients.
pub struct Schedule {
    /// Writes per call.
    batch: u64,
    /// A permit for each call that is due and not taken. Closed when no more will become due.
    due: Semaphore,
    taken: Mutex<Taken>,
}

struct Taken {
    next: Arrivals,
    seen: Generator,
    late: Histogram<u64>,
}

impl Schedule {
    pub fn new(next: Arrivals, batch: u64) -> Self {
        let taken = Taken { next, seen: Generator::default(), late: recorder::new_histogram() };
        Self { batch, due: Semaphore::new(0), taken: Mutex::new(taken) }
    }

    fn taken(&self) -> MutexGuard<'_, Taken> {
        self.taken.lock().expect("BUG: a panic in the schedule")
    }

    /// Releases calls as they become due, until the measured time ends. An error stops the run.
    pub async fn generate(&self, run: &Run) -> io::Result<()> {
        let result = self.release(run).await.inspect_err(|_| run.stop());
        self.due.close();
        result
    }

    async fn release(&self, run: &Run) -> io::Result<()> {
        let mut timer = Timer::new()?;
        let mut next = self.taken().next.clone();
        let mut now = run.now();
        while next.due() < run.end() {
            timer.pause(Duration::from_nanos(next.due().saturating_sub(now).clamp(PAUSE_LEAST, PAUSE_MOST))).await?;
            now = run.now();
            // All due calls are released together, so that a node on this thread can batch them.
            let before = next.count;
            while next.due() <= now {
                next.advance();
            }
            self.due.add_permits((next.count - before) as usize);
        }
        Ok(())
    }

    /// Waits for the next call and returns when it was due, or None if none are left.
    pub async fn take(&self, run: &Run) -> Option<u64> {
        let asked = run.now();
        // Once the semaphore is closed, all remaining calls are due.
        if let Ok(permit) = self.due.acquire().await {
            permit.forget();
        }
        let mut taken = self.taken();
        let (due, now) = (taken.next.due(), run.now());
        if due >= run.end() || now >= run.give_up() {
            return None;
        }
        taken.next.advance();
        if due >= run.warm_end {
            let free = due.max(asked);
            taken.seen.offered += self.batch;
            taken.late.saturating_record_n(now - free, self.batch);
            if due < asked {
                taken.seen.waited += self.batch;
            }
            if free < run.end() && now >= run.end() {
                taken.seen.short += self.batch;
            }
        }
        Some(due)
    }

    /// Counts the writes that were never issued, and records the time that they had waited.
    pub fn finish(&self, run: &Run, recorder: &mut Recorder) -> Generator {
        let mut taken = self.taken();
        let mut seen = taken.seen.clone();
        while taken.next.due() < run.end() {
            let due = taken.next.due();
            taken.next.advance();
            if due >= run.warm_end {
                seen.unissued += self.batch;
                if !run.stopped() {
                    recorder.add(None, &[Sample { nanoseconds: run.give_up() - due, puts: self.batch }]);
                }
            }
        }
        seen.offered += seen.unissued;
        seen.late_p99_us = recorder::at(&taken.late, 0.99) as f64 / 1e3;
        seen.behind = seen.short as f64 > SHORT_MAX * seen.offered as f64;
        seen
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arrivals_have_their_rate_and_distribution() {
        // Of exponential gaps, the part e^-2 is longer than twice the mean.
        for (kind, want) in [("constant", 0.0), ("poisson", 0.135)] {
            let (mut arrivals, mut long) = (Arrivals::new(kind, 1e5), 0);
            while arrivals.due() < 1_000_000_000 {
                let before = arrivals.due();
                arrivals.advance();
                long += u32::from(arrivals.due() - before > 20_000);
            }
            assert!(arrivals.count.abs_diff(100_000) < 1000, "{kind}: {} calls", arrivals.count);
            assert!((f64::from(long) / 1e5 - want).abs() < 0.005, "{kind}: {long} long gaps");
        }
    }
}
