package measure

// IsLive reports whether the line is shown on a terminal.
func (p *Progress) IsLive() bool { return p.columns != nil }
