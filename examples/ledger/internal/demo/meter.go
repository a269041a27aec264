package demo

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// span describes the answers in a period.
type span struct {
	transfers int64
	length    time.Duration
	pause     time.Duration // the longest time without an answer to any client
}

func (s span) rate() float64 { return float64(s.transfers) / s.length.Seconds() }

func (s *span) add(other span) {
	s.transfers += other.transfers
	s.length += other.length
	s.pause = max(s.pause, other.pause)
}

// meter records the answers. Latencies are in microseconds.
type meter struct {
	batch int64
	begin time.Time // of the measurement

	mu       sync.Mutex // all clients record here
	requests *hdrhistogram.Histogram
	// interval counts each transfer, so that the log shows their rate.
	interval      *hdrhistogram.Histogram
	log           *hdrhistogram.HistogramLogWriter
	logErr        error
	answeredAt    time.Time
	current, past span
}

func newMeter(log io.Writer, batch int) *meter {
	return &meter{
		batch:    int64(batch),
		requests: hdrhistogram.New(1, time.Hour.Microseconds(), 3),
		interval: hdrhistogram.New(1, time.Hour.Microseconds(), 2),
		log:      hdrhistogram.NewHistogramLogWriter(log),
	}
}

func (m *meter) start(at time.Time) {
	m.begin, m.answeredAt = at, at
	m.logErr = cmp.Or(
		m.log.OutputLogFormatVersion(),
		m.log.OutputComment(" unit: microseconds"),
		m.log.OutputComment(fmt.Sprint(" values per request: ", m.batch)),
		m.log.OutputLegend(),
	)
}

// noteFault writes a comment for "bench.sh report", which marks the fault in its charts. Other
// readers of the log skip it.
func (m *meter) noteFault(name string, from, to time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	comment := fmt.Sprintf(" fault: at %.3f s for %.3f s: %s", from.Sub(m.begin).Seconds(), to.Sub(from).Seconds(), name)
	m.logErr = cmp.Or(m.logErr, m.log.OutputComment(comment))
}

func (m *meter) record(sent time.Time) {
	if sent.Before(m.begin) {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	m.requests.RecordValue(now.Sub(sent).Microseconds())
	m.interval.RecordValues(now.Sub(sent).Microseconds(), m.batch)
	m.current.add(span{transfers: m.batch, pause: now.Sub(m.answeredAt)})
	m.answeredAt = now
}

func (m *meter) answeredSince(t time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.answeredAt.After(t)
}

// lap returns the span since the last call.
func (m *meter) lap() span {
	m.mu.Lock()
	defer m.mu.Unlock()
	lap := m.current
	lap.length = time.Since(m.begin) - m.past.length
	m.past.add(lap)
	m.current = span{}
	return lap
}

// endInterval writes a line of the log, and returns its rate.
func (m *meter) endInterval() float64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	from := m.interval.StartTimeMs()
	to := max(from+1, time.Since(m.begin).Milliseconds())
	m.interval.SetEndTimeMs(to)
	m.logErr = cmp.Or(m.logErr, m.log.OutputIntervalHistogram(m.interval))
	rate := 1e3 * float64(m.interval.TotalCount()) / float64(to-from)
	m.interval.Reset()
	m.interval.SetStartTimeMs(to)
	return rate
}

// printTotal returns the whole measurement. The clients must have finished.
func (m *meter) printTotal() span {
	m.lap()
	fmt.Printf("total: %.0f transfers/s, %s\n", m.past.rate(), m.latencies())
	return m.past
}

// latencies describes all requests. The clients must have finished.
func (m *meter) latencies() string {
	ms := func(percentile float64) float64 { return float64(m.requests.ValueAtPercentile(percentile)) / 1e3 }
	return fmt.Sprintf("p50 %.2f ms, p99 %.2f ms, max %.2f ms", ms(50), ms(99), ms(100))
}

// percentiles returns the text of an .hgrm file. The clients must have finished.
func (m *meter) percentiles() []byte {
	var text bytes.Buffer
	m.requests.PercentilesPrint(&text, 5, 1)
	text.WriteString("# unit: microseconds\n")
	return text.Bytes()
}
