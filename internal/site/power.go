// The last release has no package vfstest, so programs that are built with it lack this file.

//go:build !release

package site

import "github.com/millrace/millrace/wal/vfs/vfstest"

// CutPower ends the node or host, and treats the data that it has not synced as the crash says. It
// needs [Disk.UseMemory]. Unlike after a real power cut, the peers' connections are reset at once.
// The link works afterwards, even if it was cut before.
func (m *Machine) CutPower(crash vfstest.Crash) {
	m.site.t.Helper()
	files := m.Disk.mount()
	if files.memory == nil {
		m.site.t.Fatalf("machine %d has real files; call Disk.UseMemory before its first start", m.ID)
	}
	m.Link.Cut()
	files.isOff.Store(true)
	m.Disk.UseMemory(files.memory.Crash(crash))
	m.Disk.Resume()
	// This only ends the goroutines, which no longer reach a disk or a peer. Their syncs fail.
	_ = m.Close()
	m.Link.Heal()
}
