//go:build !invariants

package replica

func (r *Replica) checkCostly() {}
