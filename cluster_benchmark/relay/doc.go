// Package relay is a part of the benchmark suite and not for programs: it puts a round trip between
// nodes on one machine, for any library and without privileges.
//
//	node 1 --dials Link.Address--> relay, which holds the bytes for half the round trip --> node 2 at Link.Listen
//
// # Promises
//
//   - Bytes arrive in order and never early. The end of a connection is delayed like its bytes.
//   - The delay limits no throughput below 32 MiB per half round trip and connection, or 4 GiB/s.
//
// # Decisions
//
//   - The relay has its own process. In the clients' process it would wait for their scheduler, and
//     its processor time would count as the target's.
//   - It delays bytes, not packets: TCP sees two short connections, so slow start and loss are not
//     emulated.
//   - Each hop costs two more system calls and wakes a process, which can take longer than a short
//     delay. A run therefore measures the relay first, and holds bytes for that much less. Its
//     results record the round trip that was measured.
package relay
