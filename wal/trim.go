package wal

import "github.com/millrace/millrace/codec"

// Trim releases durable frames beyond [Config].RecentBytesMax. Submit does this too, so Trim only
// matters after the last write of a burst, whose frames would otherwise stay in memory. Call it
// from the group's loop.
func (g *Group) Trim() {
	if g.held.bytes > g.part.Max(g.log.cfg.RecentBytesMax) {
		g.evict(g.held.bytes)
	}
}

// releasedPart is the part of [Config].RecentBytesMax that frames may still take once they are
// released. A new leader sends them to a follower that was a little behind.
const releasedPart = 16

// Release says that the entries up to an index will probably not be read again. The group then
// keeps only the newest of them in memory. A heap that holds all recent frames needs fresh pages
// for new ones, and for large entries those cost more than the disk. Call it from the group's loop.
func (g *Group) Release(upTo codec.Index) {
	before := g.held.bytes
	if kept := g.part.Max(g.log.cfg.RecentBytesMax) / releasedPart; before > kept {
		g.held.release(upTo, g.log.durable.Load(), kept)
		g.countRecent(g.held.bytes - before)
	}
}
