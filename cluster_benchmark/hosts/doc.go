// Package hosts is a part of the benchmark suite and not for programs: it makes measurements with a
// process per node on other machines, which it reaches with the system's ssh.
//
//	the user's machine          the first host                          each other host
//	runner -> [Cluster] --ssh-> [Agent] -> measurement -> node 1
//	              |                ^            |
//	              |                +------- [Launch], for each other node
//	              +-----------------------------ssh-------------------> [Agent] -> node
//
// The measurement is the program that --processes runs on one machine. Where that would start a
// node, it starts [Launch], which has the node started on its host and ends when the node does.
// The request travels through the user's machine, so hosts need no ssh access to each other.
// Writes and Raft's messages travel directly.
//
// # Promises
//
//   - An agent lives until its connection is closed, or has been silent for a minute. Then it kills
//     its processes and removes its directory. The next run removes the directory of an agent that
//     was itself killed.
//   - The commands for a host's shell are constants. Names and paths travel as data.
//   - The failure of any host ends every call with the same [Error].
//   - Each duration is the difference of two readings of one machine's clock.
//
// # Decisions
//
//   - The clients run on a host, since the user's machine may be far away, or behind a jump host.
//   - All processes of a host run in the agent's directory, so a relative path means the same
//     everywhere.
//   - Ports are fixed, so that a firewall can allow them.
//
// # Reading order
//
// The user's end: cluster.go, ssh.go, login.go, prompt.go, survey.go, measure.go and length.go.
// Both ends: call.go, silence.go, copy.go and load.go. A host's end: agent.go, processes.go,
// probe.go and launch.go.
package hosts
