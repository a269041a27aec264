package consensus

// setSwitches replaces the switches. A node that may campaign again starts a new timeout.
func (c *Core) setSwitches(in *Input) {
	electionsResume := c.switches.NoElections && !in.Switches.NoElections
	c.switches = in.Switches
	c.early.wanted = c.early.wanted && !in.Switches.NoElections
	if electionsResume && c.role != Leader {
		c.election.reset(c)
	}
}
