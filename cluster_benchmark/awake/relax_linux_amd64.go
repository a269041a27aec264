package awake

// relax executes PAUSE, which leaves the execution units to the other hardware thread of the core.
func relax()
