// Package admin lets operators manage a running cluster: show its status, change its members, and
// back up and restore its data. Command engine/millrace is its client.
//
//	mux.Handle("/millrace/", admin.New(node, admin.Config{}))
//
// Serve it on every node. To serve it under another path, remove that path from requests, and tell
// the command about it:
//
//	mux.Handle("/ops/millrace/", http.StripPrefix("/ops", admin.New(node, admin.Config{}))) // millrace status --at 10.0.0.1:8001/ops
//
// Give each node the URL of its server as [engine.Config].MemberData, such as
// https://10.0.0.1:8001/ops. The command then needs only one address to find all nodes, whatever
// their ports.
//
// A host with several groups serves them all. Requests then name a group, as in
// /millrace/v1/status?group=2:
//
//	mux.Handle("/millrace/", admin.NewHost(host, admin.Config{})) // millrace status --group 2
//
// # Access
//
// Without a credential, the handler answers only requests for the status. All others get 401, from
// loopback too, since a proxy makes every client look local. There are three ways in.
//
// A bearer token: give the nodes and the command the same secret, of at least 16 bytes, in the
// environment variable MILLRACE_TOKEN, or set [Config].Token. Plain HTTP shows the token to anyone
// who can read the traffic, so beyond loopback the command wants HTTPS or --insecure.
//
//	export MILLRACE_TOKEN=$(openssl rand -hex 16)
//
// A certificate of an operator or node of the cluster, which the handler verifies by the node's
// [engine.Config].TLS. A client's certificate gets only the status. [TLS] derives the configuration
// of the program's HTTP server from the node's:
//
//	web := &http.Server{Handler: mux}
//	web.TLSConfig, err = admin.TLS(cfg) // millrace status --at 10.0.0.1:8001 --cert operator.pem --key operator.key --ca authorities.pem
//
// The program's own authentication, in front of the handler: set [Config].AlreadyAuthenticated.
//
// The status shows the members, their addresses and [engine.Config].MemberData, but nothing of the
// state. The handler refuses requests from web pages; see [Guard].
//
// # Requests
//
// Scripts and other tools may use the HTTP API. Requests and responses are JSON; clients must
// ignore unknown fields in responses.
//
//	GET  /millrace/v1/status                                             [Status], from any node; for each group if there are several and none is named
//	GET  /millrace/v1/groups                                             [GroupsHeld], from any node
//	POST /millrace/v1/members   [Change], such as {"remove": ["3"]}      [Changed], from the leader
//	POST /millrace/v1/transfer  [Transfer], such as {"to": 2}            [Transferred], from the leader
//	POST /millrace/v1/snapshot  [Snapshot], such as {}                   [Snapshotted], from any node
//	POST /millrace/v1/backup                                             a tar archive, from any node
//	POST /millrace/v1/restore   a state, with its Content-Digest         [Restored], from the leader
//	POST /millrace/v1/trust-clock  [TrustClock], which is {}             [ClockTrusted], from the leader
//	POST /millrace/v1/accept       [Accept], which is {}                 [Accepted], from the leader
//	POST /millrace/v1/lift-floor   [LiftFloor], such as {}               [FloorLifted], from any node
//	POST /millrace/v1/delete-group?group=2  [DeleteGroup]                [GroupDeleted], from each host; see [Config].DeleteGroup
//
// To these requests, every response with a status other than 200 contains a [Failure]. JSON
// requests describe the desired result, so they are safe to repeat. After at most five seconds, the
// handler responds that the work is still in progress, and the next request continues it. Repeat a
// request until it succeeds, or until the class is "refused" or "broken". If the leader has
// changed, send it to the new one.
//
// Behind a load balancer, name the node that a request is for, as in ?cluster=orders&node=2. Any
// other node answers 421, and does nothing.
//
// A backup is the output of [engine.Raft.WriteExport], and states its length. If it can't be
// completed, the handler also panics with [http.ErrAbortHandler], so the download fails;
// [engine.OpenExport] verifies the received data. A restore takes the state as it is read from an
// [engine.Exported], with its SHA-256 digest as a header or trailer; proxies drop trailers. The state
// passes through the logs of all nodes, so their disks need room for it. The timeouts of the
// program's [http.Server] apply to neither request.
//
//	$ echo "Authorization: Bearer $MILLRACE_TOKEN" | curl -H @- -d '{"add": [{"id": 4, "address": "10.0.0.4:7001"}]}' http://127.0.0.1:8001/millrace/v1/members
//	{"group":1,"entry":12,"members":[{"id":1,"address":"10.0.0.1:7001","admin":"10.0.0.1:8001","role":"voter"}, ...
package admin
