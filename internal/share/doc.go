// Package share divides a limit in bytes among the groups of a host, for queues of one kind.
//
// A group may hold as much as is still free: one busy group gets half of the limit, two get a third
// each, and a newcomer always finds room. The rule is the Dynamic Threshold of Choudhury and Hahne,
// "Dynamic queue length thresholds for shared-memory packet switches", IEEE/ACM Transactions on
// Networking 6(2), 1998. Every queue also accepts an item while it is empty, so no group waits
// until another one makes room.
//
// A group's bytes count in steps, so that most changes of its queue touch no memory that groups
// share. The groups may therefore exceed the limit by a step each.
package share
