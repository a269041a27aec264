// Package client has the callers' side of sessions. Package session has the table that every node
// keeps.
//
// A [Session] numbers commands, knows which are open, and retries them. A [Pool] gives each call a
// command in one of its sessions.
//
// Read session.go, then pool.go. pool_slots.go assigns calls to sessions, pool_limit.go decides how
// many may run, and pool_results.go keeps the results that a shared session drops.
package client
