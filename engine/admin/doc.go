// Package admin lets operators manage a running cluster: see its state, change its members, save and restore its data. Command engine/millrace
// is its client.
//
//	mux.Handle("/millrace/", admin.New(node, admin.Config{}))
//
// Serve it on every node. To serve it under another path, remove that path from requests, and tell the command about it:
//
//	mux.Handle("/ops/millrace/", http.StripPrefix("/ops", admin.New(node, admin.Config{})))    millrace status --at 10.0.0.1:8001/ops
//
// Give each node the URL of its server as [engine.Config].MemberData, such as http://10.0.0.1:8001/ops. The command then finds all nodes
// from one, whatever their ports.
//
// A host with several groups serves them all. Requests then name a group, as in /millrace/v1/status?group=2:
//
//	mux.Handle("/millrace/", admin.NewHost(host, admin.Config{}))    millrace status --group 2
//
// # Access
//
// With certificates, only clients and nodes of the cluster are admitted. [TLS] makes the configuration of the program's HTTP server from that of
// the node:
//
//	web := &http.Server{Handler: mux}
//	web.TLSConfig, err = admin.TLS(cfg)    millrace status --at 10.0.0.1:8001 --cert client.pem --key client.key --ca authorities.pem
//
// Without them there are no passwords: whoever reaches the handler can read and replace all data. Serve it on a loopback address or in a
// network that you trust. The handler refuses requests from web pages, which a browser on the same machine could send; see [Guard].
//
// # Requests
//
// Scripts and other tools may use the HTTP API. Requests and answers are JSON; unknown fields in answers are to be ignored.
//
//	GET  /millrace/v1/status                                             [Status], from any node; for each group if there are several and none is named
//	POST /millrace/v1/members   [Change], such as {"remove": ["3"]}      [Changed], from the leader
//	POST /millrace/v1/transfer  [Transfer], such as {"to": 2}            [Transferred], from the leader
//	POST /millrace/v1/snapshot  [Snapshot], such as {}                   [Snapshotted], from any node
//	POST /millrace/v1/backup                                             a tar archive, from any node
//	POST /millrace/v1/restore   a state, with its Content-Digest         [Restored], from the leader
//	POST /millrace/v1/trust-clock  [TrustClock], which is {}             [ClockTrusted], from the leader
//	POST /millrace/v1/lift-floor   [LiftFloor], such as {}               [FloorLifted], from any node
//
// Any other answer than 200 has a [Failure]. Requests with JSON say what is wanted, not what to do, so that they can be repeated: after five
// seconds at most, the handler answers that the work goes on, and the next request continues it. Repeat a request until it is done, or until
// the class is "refused" or "broken". If another node leads by then, send it there.
//
// A backup is what [engine.Raft.WriteExport] writes. If it can't be completed, the connection breaks, so that curl fails; [engine.OpenExport]
// verifies what has arrived. A restore takes what the [engine.Exported] reads, with its SHA-256 digest as a header or trailer. It passes through the
// logs of all nodes, whose disks need room for that. Timeouts of the program's http.Server end neither.
//
//	$ curl -d '{"add": [{"id": 4, "address": "10.0.0.4:7001"}]}' http://10.0.0.1:8001/millrace/v1/members
//	{"group":1,"entry":12,"members":[{"id":1,"address":"10.0.0.1:7001","admin":"10.0.0.1:8001","role":"voter"}, ...
package admin
