package identity

import "github.com/millrace/millrace/codec"

// Verdict returns the last values of [Metadata.SaveVerdict], or zeros.
func (m *Metadata) Verdict() (first, record codec.Index) {
	m.registry.mu.Lock()
	defer m.registry.mu.Unlock()
	var saved verdictRecord
	m.read(m.registry.self, &saved)
	return codec.Index(saved.first), codec.Index(saved.record)
}

// SaveVerdict stores that this node's state machine differs from a record, whose entries begin at
// first. Zeros erase that. It is durable some time later, and at the latest when the log is closed.
func (m *Metadata) SaveVerdict(first, record codec.Index) {
	if savedFirst, savedRecord := m.Verdict(); savedFirst != first || savedRecord != record {
		m.write(m.registry.self, &verdictRecord{uint64(first), uint64(record)}, ignored)
	}
}
