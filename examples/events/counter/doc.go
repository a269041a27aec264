// Command counter is the smallest service on package pebblestate: replicated counters on disk, with
// snapshots, behind HTTP. Start three nodes, give them a few seconds, and use any of them:
//
//	cd examples/events/counter && go build
//	for i in 1 2 3; do ./counter -dir counter-data/$i -listen 127.0.0.1:700$i -http 127.0.0.1:800$i & done
//	curl -X POST 127.0.0.1:8001/visits     # adds 1, and prints the count
//	curl 127.0.0.1:8002/visits             # prints the count
//
// Command millrace reaches the nodes at the same ports. For more than the status, export the same
// MILLRACE_TOKEN for it and for the nodes, such as from "openssl rand -hex 16".
package main
