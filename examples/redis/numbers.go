package main

import (
	"math/big"
	"strconv"
	"strings"
)

const (
	notInteger  = "ERR value is not an integer or out of range"
	notFloat    = "ERR value is not a valid float"
	notPositive = "ERR value is out of range, must be positive"
	syntax      = "ERR syntax error"
)

func itoa(n int64) string { return strconv.FormatInt(n, 10) }

// parseInt reads an integer as Redis does: in its shortest form only.
func parseInt(text string) (int64, bool) {
	n, err := strconv.ParseInt(text, 10, 64)
	return n, err == nil && itoa(n) == text
}

// integer reads an argument.
func (e *execution) integer(i int) int64 {
	n, ok := parseInt(e.args[i])
	if !ok {
		e.fail(notInteger)
	}
	return n
}

// count reads an argument that may not be negative.
func (e *execution) count(i int) int {
	n, ok := parseInt(e.args[i])
	if !ok || n < 0 {
		e.fail(notPositive)
	}
	return int(n)
}

// sum adds to an integer that is stored as text. The last argument is the error if it is none.
func (e *execution) sum(value string, n int64, wrong string) int64 {
	old, ok := parseInt(value)
	if !ok {
		e.fail(wrong)
	}
	sum := old + n
	if (sum > old) != (n > 0) && n != 0 {
		e.fail(overflow)
	}
	return sum
}

// floatSum adds two numbers with the precision of an x86 long double, in which Redis counts: so
// results have the same digits, on every processor. The last argument is the error if the first is
// no number.
func (e *execution) floatSum(value, n, wrong string) string {
	a, ok1 := parseFloat(value)
	b, ok2 := parseFloat(n)
	switch {
	case !ok2:
		e.fail(notFloat)
	case !ok1:
		e.fail(wrong)
	case a.IsInf() || b.IsInf() || !finite(a.Add(a, b)):
		e.fail("ERR increment would produce NaN or Infinity")
	default:
		text := strings.TrimSuffix(strings.TrimRight(a.Text('f', 17), "0"), ".")
		if text != "-0" {
			return text
		}
	}
	return "0"
}

func parseFloat(text string) (*big.Float, bool) {
	if name := strings.ToLower(strings.TrimLeft(text, "+-")); len(text)-len(name) < 2 && (name == "inf" || name == "infinity") {
		return new(big.Float).SetInf(text[0] == '-'), true
	}
	if strings.Trim(text, "+-.0123456789eE") != "" || len(text) > 5000 {
		return nil, false
	}
	f, _, err := new(big.Float).SetPrec(64).Parse(text, 10)
	return f, err == nil && finite(f)
}

// finite reports whether a long double can hold the number.
func finite(f *big.Float) bool { return !f.IsInf() && f.MantExp(nil) <= 16384 }

// span turns a range with its last position, where negative ones count from the end, into a Go
// range of a list of that length.
func span(begin, last int64, length int) (from, to int) {
	n := int64(length)
	if begin < 0 {
		begin = max(0, begin+n)
	}
	if last < 0 {
		last += n
	}
	if last = min(last, n-1); begin > last {
		return 0, 0
	}
	return int(begin), int(last) + 1
}
