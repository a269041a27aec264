// Command millrace operates nodes of package engine, whatever program they belong to.
// docs/operations.md has the procedures. The module is not published, so install it from a clone:
//
//	go install ./engine/millrace
//
// These commands operate a running cluster whose program serves package engine/admin. Set --at to
// that address on any node; the command finds the other members itself. On one machine with the
// ports 8001 to 8003, no flag is needed:
//
//	millrace status [NODE...]           show the members, and which of them don't answer; --wait waits until they are ready
//	millrace add ID=HOST:PORT...        add nodes
//	millrace remove NODE...             remove nodes
//	millrace replace OLD ID=HOST:PORT   replace a node, for example one that has lost its disk
//	millrace transfer [NODE]            make another node the leader
//	millrace snapshot [NODE...]         make nodes take a snapshot, which shortens their logs
//	millrace backup DIRECTORY           save the state
//	millrace restore BACKUP             save the current state, then replace it with a backup
//	millrace trust-clock                advance the entry time to the leader's clock
//	millrace lift-floor [NODE...]       show why nodes with restored disks don't vote; --accept-loss lets them vote
//	millrace accept                     let nodes serve although their results differ from the log
//	millrace delete-group --group ID    show which hosts have a group; --accept-loss deletes it on all of them
//
// All but status need a credential: the nodes' token, in the environment variable MILLRACE_TOKEN or
// in --token-file, or an operator's certificate, in --cert. Beyond loopback, the token needs TLS or
// --insecure. --cert, --ca or https:// in --at turns on TLS for all addresses.
//
// The command finds the members by the URLs that they publish in [engine.Config].MemberData.
// Without those, it assumes the same offset between the Raft port and the HTTP port on every node.
//
// All of them continue if the leader changes meanwhile, and are safe to repeat, except that each
// restore discards the writes since its backup again. If the program has several groups, status
// shows a line for each, and the others need --group.
//
// These work on files and need no running node. All but the last two only read:
//
//	millrace examine DIRECTORY...       show what stopped nodes and exports hold, the most complete node first
//	millrace dump DIRECTORY             print the entries in a stopped node's log, and describe its snapshot
//	millrace recover OLD NEW            make a new cluster from the data of one stopped node
//	millrace import EXPORT... NEW       make a new cluster from exports
//
// A program can do the same in Go:
//
//	status --wait          Raft.Ready
//	add, remove, replace   Raft.ChangeMembership, such as with AddVoter and Remove in one call
//	transfer               Raft.TransferLeadership
//	snapshot               Trigger.Snapshot, then Trigger.Purge
//	backup                 Raft.Export or Raft.WriteExport
//	restore                OpenExport, then Raft.Restore
//	lift-floor             Trigger.LiftFloor
//	accept                 Trigger.Accept
//	examine                StoppedNode.Examine
//	recover                Recover or RecoverHost; --until is StoppedNode.UpTo
//	import                 Import or ImportHost
//
// "millrace help COMMAND" explains each command with its flags, and "millrace completion" prints a
// script that completes them in a shell. "millrace help connections" covers HTTPS and proxies, and
// "millrace help limits" the sizes that the command accepts.
//
// Results go to standard output, as text or with --json as JSON lines; progress, warnings and
// errors go to standard error. Exit codes:
//
//	0    done
//	1    failed: no node answers, a directory can't be read or written, its data is damaged, or its node is running
//	2    a command, an argument or a flag is wrong, the cluster refuses it, or the requested data does not exist
//	3    recover would leave out data that may still exist
//
// Read main.go first, then a file for each command. cluster.go finds and asks the nodes of a
// running cluster, with request.go, network.go, token.go and limits.go. describe.go turns what the
// engine returns about files into output, and text.go escapes it. stuck.go finds leaders that commit
// nothing. topics.go has the help that belongs to no single command.
package main
