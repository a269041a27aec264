//! The timer of an open loop. tokio's own rounds up to whole milliseconds, which would count as the
//! library's latency, so on Linux this is a kernel timer, as in the suite.

pub use platform::Timer;

#[cfg(target_os = "linux")]
mod platform {
    use std::io;
    use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
    use std::time::Duration;

    use tokio::io::Interest;
    use tokio::io::unix::AsyncFd;

    pub struct Timer(AsyncFd<OwnedFd>);

    impl Timer {
        /// Returns a timer of the current runtime.
        pub fn new() -> io::Result<Self> {
            // SAFETY: the call takes no pointers.
            let fd = unsafe { libc::timerfd_create(libc::CLOCK_MONOTONIC, libc::TFD_NONBLOCK | libc::TFD_CLOEXEC) };
            if fd < 0 {
                return Err(io::Error::last_os_error());
            }
            // SAFETY: the descriptor is open, and only the timer owns it.
            Ok(Self(unsafe { AsyncFd::register_with_interest(OwnedFd::from_raw_fd(fd), Interest::READABLE) }?))
        }

        pub async fn pause(&mut self, time: Duration) -> io::Result<()> {
            let time = time.max(Duration::from_nanos(1)); // 0 would turn the timer off
            let setting = libc::itimerspec {
                it_interval: libc::timespec { tv_sec: 0, tv_nsec: 0 },
                it_value: libc::timespec { tv_sec: time.as_secs() as _, tv_nsec: time.subsec_nanos() as _ },
            };
            // SAFETY: the setting outlives the call, and the last argument may be null.
            if unsafe { libc::timerfd_settime(self.0.as_raw_fd(), 0, &setting, std::ptr::null_mut()) } < 0 {
                return Err(io::Error::last_os_error());
            }
            // Setting the timer resets its count, so it need not be read.
            self.0.readable().await?.clear_ready();
            Ok(())
        }
    }
}

#[cfg(not(target_os = "linux"))]
mod platform {
    use std::io;
    use std::time::Duration;

    pub struct Timer;

    impl Timer {
        pub fn new() -> io::Result<Self> {
            Ok(Self)
        }

        pub async fn pause(&mut self, time: Duration) -> io::Result<()> {
            tokio::time::sleep(time).await;
            Ok(())
        }
    }
}
