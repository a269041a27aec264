package site

// Usage counts the work of disks and links.
type Usage struct {
	// Syncs counts the syncs of files and directories, and DiskBytes what they have written.
	Syncs, DiskBytes int64
	// Sends counts the writes to connections, and SentBytes their bytes, without TCP's headers.
	Sends, SentBytes int64
}

// Usage returns the sum over all machines since they were added.
func (s *Site) Usage() (u Usage) {
	for _, m := range s.machines {
		u.Syncs += m.Disk.Syncs()
		u.DiskBytes += m.Disk.WrittenBytes()
		u.Sends += m.Link.sends.Load()
		u.SentBytes += m.Link.SentBytes()
	}
	return u
}

// Since returns the work done after an earlier reading.
func (u Usage) Since(earlier Usage) Usage {
	return Usage{
		Syncs: u.Syncs - earlier.Syncs, DiskBytes: u.DiskBytes - earlier.DiskBytes,
		Sends: u.Sends - earlier.Sends, SentBytes: u.SentBytes - earlier.SentBytes,
	}
}
