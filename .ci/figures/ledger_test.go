package main

import (
	"strings"
	"testing"
)

func TestLedgerTotalIsRead(t *testing.T) {
	const progress = "   7 transfers/s\n"
	r, err := readLedger(progress+"total: 1200 transfers/s, p50 1.50 ms, p99 20.25 ms, max 30.00 ms\n", totalLine)
	if err != nil || r.PutPerS != 1200 || r.Latency.P50 != 1500 || r.Latency.P99 != 20250 {
		t.Errorf("%v a second, %+v, %v", r.PutPerS, r.Latency, err)
	}
	if _, err := readLedger(progress, totalLine); err == nil {
		t.Error("output without a total was accepted")
	}
}

func TestLedgerGetsNoFlagOfTheSuite(t *testing.T) {
	s := setNamed(ledger).keptAwake()
	if last := s.commands()[3]; !isLedger(last) || strings.Contains(last, awakeFlag) {
		t.Error(last)
	}
}
