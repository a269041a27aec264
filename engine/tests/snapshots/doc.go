// Package snapshots is not for programs: it tests snapshots, backup and recovery on real nodes, and
// that the data of released versions opens.
package snapshots
