//! TCP connections that carry messages, each prefixed with its length (4 bytes, little-endian). The
//! front end for clients and the programs' networks between nodes both use them.

use std::io;
use std::mem;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream, lookup_host};
use tokio::sync::Notify;
use tokio::time::sleep;

use crate::request::Link;

/// The address of a free port on loopback.
pub(crate) const ANY_PORT: &str = "127.0.0.1:0";

/// The accept queue has room for all connections of a run, which may arrive at once.
const BACKLOG: u32 = 4096;

/// The pause after a failed accept: descriptors may be free by then.
const ACCEPT_PAUSE: Duration = Duration::from_millis(10);

/// Detects a machine that is gone, within the same time as the suite's own nodes.
const KEEPALIVE: TcpKeepalive =
    TcpKeepalive::new().with_time(Duration::from_secs(5)).with_interval(Duration::from_secs(2)).with_retries(3);

const LENGTH_BYTES: usize = 4;

/// Bounds of the free space for a read. It follows the traffic, so thousands of quiet connections
/// need little memory.
const READ_BYTES_MIN: usize = 1 << 10;
const READ_BYTES_MAX: usize = 256 << 10;

/// The largest buffer that an outbox keeps for its next write.
const KEPT_BYTES_MAX: usize = 2 << 20;

/// Listens on host:port. As in Go, an empty host means all interfaces, and a name prefers its IPv4
/// address.
pub async fn listen(address: &str) -> Result<TcpListener, String> {
    let bound = async {
        if let Some(port) = address.strip_prefix(':').and_then(|port| port.parse().ok()) {
            return bind((Ipv6Addr::UNSPECIFIED, port).into()).or_else(|_| bind((Ipv4Addr::UNSPECIFIED, port).into()));
        }
        bind(lookup_host(address).await?.min_by_key(SocketAddr::is_ipv6).ok_or(io::ErrorKind::AddrNotAvailable)?)
    };
    bound.await.map_err(|e| format!("listen on {address}: {e}"))
}

fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// The host:port that a listener is bound to.
pub(crate) fn address(listener: &TcpListener) -> Result<String, String> {
    listener.local_addr().map(|address| address.to_string()).map_err(|e| format!("address of a listener: {e}"))
}

/// Returns a listener for each node in this process, and the addresses at which the nodes dial each
/// other. Without links, the nodes use free ports.
pub async fn listen_all(nodes: usize, links: &[Link]) -> Result<(Vec<TcpListener>, Vec<String>), String> {
    let (mut listeners, mut addresses) = (Vec::new(), Vec::new());
    for link in (0..nodes).map(|i| links.get(i)) {
        let listener = listen(link.map_or(ANY_PORT, |link| &link.listen)).await?;
        addresses.push(link.map_or_else(|| address(&listener), |link| Ok(link.address.clone()))?);
        listeners.push(listener);
    }
    Ok((listeners, addresses))
}

/// Waits for the next usable connection.
pub async fn accept(listener: &TcpListener) -> (TcpStream, SocketAddr) {
    loop {
        match listener.accept().await {
            Ok((stream, from)) if tune(&stream).is_ok() => return (stream, from),
            Ok(_) => {} // it has already ended
            Err(_) => sleep(ACCEPT_PAUSE).await,
        }
    }
}

/// Makes one attempt to connect to host:port.
pub async fn dial(address: &str) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address).await?;
    tune(&stream)?;
    Ok(stream)
}

fn tune(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    SockRef::from(stream).set_tcp_keepalive(&KEEPALIVE)
}

/// The error for bytes that break a protocol.
pub fn invalid(what: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what.to_string())
}

/// Reads messages. They share the read buffer, so payloads are not copied.
pub struct Reader<R> {
    from: R,
    buffer: BytesMut,
    /// The size of the last read.
    read_bytes: usize,
    /// Longer messages are an error.
    pub message_bytes_max: usize,
}

impl<R: AsyncRead + Unpin> Reader<R> {
    pub fn new(from: R, message_bytes_max: usize) -> Self {
        Self { from, buffer: BytesMut::new(), read_bytes: 0, message_bytes_max }
    }

    /// Returns the next message without its length. The end of the connection is an error.
    /// Cancelling the call loses nothing.
    pub async fn message(&mut self) -> io::Result<Bytes> {
        loop {
            let mut missing = LENGTH_BYTES;
            if let Some(size) = self.buffer.first_chunk().map(|&size| u32::from_le_bytes(size) as usize) {
                if size > self.message_bytes_max {
                    return Err(invalid(format!("a message of {size} bytes, want at most {}", self.message_bytes_max)));
                }
                missing = (LENGTH_BYTES + size).saturating_sub(self.buffer.len());
                if missing == 0 {
                    self.buffer.advance(LENGTH_BYTES);
                    return Ok(self.buffer.split_to(size).freeze());
                }
            }
            self.make_room(missing);
            self.read_bytes = self.from.read_buf(&mut self.buffer).await?;
            if self.read_bytes == 0 {
                return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the connection has ended"));
            }
        }
    }

    /// Makes room for the rest of a message and for a read like the last. While earlier messages
    /// are in use that takes a new buffer, which is made large enough for several reads.
    fn make_room(&mut self, missing: usize) {
        let wanted = |reads: usize| (reads * self.read_bytes).clamp(READ_BYTES_MIN, READ_BYTES_MAX);
        if self.buffer.capacity() - self.buffer.len() < missing.max(wanted(2) / 2) {
            self.buffer.reserve(missing + wanted(8));
        }
    }
}

/// The messages that wait for a connection. All that wait when the connection becomes free leave in
/// one write.
#[derive(Default)]
pub struct Outbox {
    /// There is no single owner: any task sends, and the connection's task writes.
    waiting: Mutex<Vec<u8>>,
    ready: Notify,
}

impl Outbox {
    fn waiting(&self) -> MutexGuard<'_, Vec<u8>> {
        self.waiting.lock().expect("BUG: a panic while an outbox was held")
    }

    /// Queues the message that `encode` appends to a buffer, and returns at once.
    pub fn send(&self, encode: impl FnOnce(&mut Vec<u8>)) {
        let mut waiting = self.waiting();
        let start = waiting.len();
        waiting.extend([0; LENGTH_BYTES]);
        encode(&mut waiting);
        let size = u32::try_from(waiting.len() - start - LENGTH_BYTES).expect("BUG: a message of 4 GiB or more");
        waiting[start..start + LENGTH_BYTES].copy_from_slice(&size.to_le_bytes());
        drop(waiting);
        if start == 0 {
            self.ready.notify_one();
        }
    }

    /// Drops the messages that wait.
    pub fn clear(&self) {
        self.waiting().clear();
    }

    /// Writes the messages that wait now.
    pub async fn flush(&self, to: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
        let waiting = mem::take(&mut *self.waiting());
        to.write_all(&waiting).await
    }

    /// Writes messages until the connection fails. Another connection may follow: it starts with a
    /// whole message.
    pub async fn write_to(&self, mut to: impl AsyncWrite + Unpin) -> io::Error {
        let mut out = Vec::new();
        loop {
            mem::swap(&mut out, &mut *self.waiting());
            if out.is_empty() {
                self.ready.notified().await;
            } else if let Err(e) = to.write_all(&out).await {
                return e;
            }
            out.clear();
            if out.capacity() > KEPT_BYTES_MAX {
                out = Vec::new();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wait::{block_on, race};

    #[test]
    fn messages_survive_any_split() {
        let sent: Vec<_> = [0, 1, 5000, 3, 600_000, 0, 17].iter().map(|&size| vec![size as u8; size]).collect();
        for pipe_bytes in [3, 1000, 1 << 20] {
            let (near, far) = tokio::io::duplex(pipe_bytes);
            let (outbox, mut reader) = (Outbox::default(), Reader::new(far, 600_000));
            let reading = async {
                for message in &sent {
                    outbox.send(|out| out.extend(message));
                }
                for message in &sent {
                    assert_eq!(reader.message().await.unwrap(), message);
                }
                outbox.send(|out| out.extend(vec![0; 600_001]));
                reader.message().await.unwrap_err()
            };
            let end = block_on(race(outbox.write_to(near), reading)).unwrap();
            assert_eq!(end.to_string(), "a message of 600001 bytes, want at most 600000");
        }
    }
}
