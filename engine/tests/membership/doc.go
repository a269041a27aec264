// Package membership is not for programs: it tests changes of the membership and of the leader on
// real nodes, and which nodes belong to a cluster.
package membership
