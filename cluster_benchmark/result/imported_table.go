package result

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/internal/brief"
)

// Lines of a percentile table. A logger may have put a prefix before each.
var (
	// tableHeader captures the prefix, the unit as in "Value(ms)", and the separator if the table
	// is CSV.
	tableHeader = newLinePattern(`^(.*?)"?\bValue(?:\s*[(\[]([^)\]]*)[)\]])?"?\s*([,;]?)\s*"?Percentile"?[\s,;]+"?TotalCount`, "TotalCount")
	tableMean   = newLinePattern(`#\[Mean\s*=\s*(\d+(?:[.,]\d+)?)`, "#[Mean")
	tableTotal  = newLinePattern(`#\[Max\s*=.*Total count\s*=\s*(\d+)\s*\]`, "#[Max")
	// wrk2Heading stands above each table of wrk2, and captures "Recorded" or "Uncorrected".
	wrk2Heading = newLinePattern(`Latency Distribution \(HdrHistogram - (\w+)`, "(HdrHistogram - ")
	// namedPercentile is a line such as "99.000%  1.25ms". The rows of a table miss p99, so wrk2
	// prints such lines above it and the suite below it.
	namedPercentile = newLinePattern(`(?:^|\s)(\d+\.\d+)%\s+(\d+\.\d+(?:us|ms|s|m|h))\s*$`, "%")
)

// row is a row of a percentile table: total operations took at most value.
type row struct {
	value float64
	total int64
}

// table reads one percentile table.
type table struct {
	lines     []string
	prefix    int    // the number of words that a logger has put before each line
	separator string // "" for white space
	unit      Unit   // that the heading names, 0 for none
	decimal   string // the decimal mark, which the column of percentiles reveals
}

// readTables returns the distribution of each percentile table. It skips the lines around them.
func readTables(lines []string) (all []*Histogram, problem *setting.FileError) {
	from := 0 // the first line after the previous table and its comments
	for at := 0; at < len(lines); at++ {
		header := tableHeader.find(lines[at])
		if header == nil {
			continue
		}
		if len(all) == histogramsMax {
			return nil, problemAt(at, "more than %d tables, want fewer in one file", histogramsMax)
		}
		t := table{lines: lines, prefix: len(strings.Fields(header[1])), separator: header[3], unit: ParseUnit(header[2])}
		h, end, problem := t.read(from, at)
		if problem != nil {
			return nil, problem
		}
		all, from, at = append(all, h), end, end-1
	}
	findTableFailures(all, lines)
	findTableRates(all, lines)
	tagTables(all)
	return all, nil
}

// tagTables numbers the tables of a file unless their tags already tell them apart.
func tagTables(all []*Histogram) {
	if len(all) == 1 {
		all[0].Tag = ""
		return
	}
	tags := map[string]bool{}
	for _, h := range all {
		tags[h.Tag] = true
	}
	if len(tags) == len(all) && !tags[""] {
		return
	}
	for i, h := range all {
		h.Tag = fmt.Sprintf("%s-%d", cmp.Or(h.Tag, "table"), i+1)
	}
}

// read reads the table with a header. The lines that may describe it begin at from; end is the
// first line after its comments.
func (t *table) read(from, header int) (h *Histogram, end int, problem *setting.FileError) {
	rows, end, problem := t.rows(header)
	if problem != nil {
		return nil, 0, problem
	}
	h = &Histogram{line: header + 1, listed: true}
	for ; end < len(t.lines) && t.isComment(end); end++ {
		if mean := tableMean.find(t.lines[end]); mean != nil {
			h.mean, _ = strconv.ParseFloat(strings.Replace(mean[1], ",", ".", 1), 64) // it has matched
		}
		last := strconv.FormatInt(rows[len(rows)-1].total, 10)
		if total := tableTotal.find(t.lines[end]); total != nil && total[1] != last {
			return nil, 0, problemAt(end, "a total count of %s, but the rows end at %s", brief.Value(total[1]), last)
		}
	}
	if h.Unit, problem = statedUnit(t.lines, from, end); problem != nil {
		return nil, 0, problem
	}
	if h.Unit != 0 && t.unit != 0 && h.Unit != t.unit {
		return nil, 0, problemAt(header, "the unit is %v here and %v in a comment, want one unit", t.unit, h.Unit)
	}
	h.Unit = cmp.Or(h.Unit, t.unit)
	around := t.lines[from:end]
	h.recognizeTable(around)
	if h.program != "" {
		rows = withNamed(rows, around, h.Unit)
	}
	var before int64
	for _, r := range rows {
		h.counts, before = append(h.counts, count{r.value, r.total - before}), r.total
	}
	return h, end, nil
}

// recognizeTable sets the program that the lines around a table name, and its unit.
func (h *Histogram) recognizeTable(around []string) {
	if bySuite(around) {
		h.program, h.Unit = suiteName, cmp.Or(h.Unit, Unit(time.Microsecond))
	}
	h.setBatch(readBatches(around))
	for _, line := range around {
		if heading := wrk2Heading.find(line); heading != nil {
			h.program, h.Unit, h.Tag = "wrk2", cmp.Or(h.Unit, Unit(time.Millisecond)), strings.ToLower(heading[1])
		}
	}
}

// fields returns the cells of a line, without the logger's prefix and without empty cells.
func (t *table) fields(at int) []string {
	words := strings.Fields(searched(t.lines[at]))
	// Some loggers put a prefix only before the first line of a message.
	bareRow := (len(words) == 3 || len(words) == 4) && decimalNumber.MatchString(words[0])
	bareComment := len(words) > 0 && strings.HasPrefix(words[0], "#")
	if !bareRow && !bareComment {
		words = words[min(t.prefix, len(words)):]
	}
	if t.separator != "" {
		words = strings.Split(strings.Join(words, " "), t.separator)
	}
	for i := range words {
		words[i] = strings.Trim(words[i], `" `)
	}
	return slices.DeleteFunc(words, func(word string) bool { return word == "" })
}

// isComment reports whether a line is empty or a comment.
func (t *table) isComment(at int) bool {
	fields := t.fields(at)
	return len(fields) == 0 || strings.HasPrefix(fields[0], "#")
}

// rows returns the rows below a header, and the first line after them. The table ends at its last
// row with the percentile 1: rounding makes earlier rows of a long run read 1.000000 too.
func (t *table) rows(header int) (rows []row, end int, problem *setting.FileError) {
	last := header
	for at := header + 1; at < len(t.lines); at++ {
		if t.isComment(at) {
			continue
		}
		fields := t.fields(at)
		r, percentile, ok := t.parse(fields)
		if !ok {
			return nil, 0, problemAt(at, "%s is not a row of the table in line %d, want a value, a percentile from 0 to 1 "+
				"and a count, without separators between thousands", brief.Quote(strings.TrimSpace(t.lines[at])), header+1)
		}
		if n := len(rows); n > 0 && (r.value < rows[n-1].value || r.total < rows[n-1].total) {
			return nil, 0, problemAt(at, "the value or the count is below that of the previous row, want rising rows")
		}
		rows, last = append(rows, r), at
		if percentile < 1 || t.goesOn(at, fields) {
			continue
		}
		if r.total == 0 {
			break
		}
		return rows, at + 1, nil
	}
	if len(rows) == 0 || rows[len(rows)-1].total == 0 {
		return nil, 0, problemAt(header, "the table has no latencies")
	}
	return nil, 0, problemAt(last, "the table is cut short, want rows up to the percentile 1")
}

// goesOn reports whether a row with the percentile 1 is followed by another, or by what is left of
// one. Other output may begin with a number too, so it is not looked at if the row shows that it is
// the last: by a fourth column that is infinite, or that only this row lacks.
func (t *table) goesOn(at int, row []string) bool {
	if (len(row) == 4 && !decimalNumber.MatchString(row[3])) || len(row) < len(t.fields(at-1)) {
		return false
	}
	for at++; at < len(t.lines); at++ {
		if fields := t.fields(at); len(fields) > 0 {
			return !slices.ContainsFunc(fields[:min(2, len(fields))], func(f string) bool { return !decimalNumber.MatchString(f) })
		}
	}
	return false
}

var (
	decimalNumber = regexp.MustCompile(`^\d+(?:([.,])\d+)?(?:[eE][-+]?\d+)?$`)
	wholeNumber   = regexp.MustCompile(`^\d+$`)
)

// parse returns a row and its percentile. All rows must have the same decimal mark. Since a
// percentile has no thousands, 1,234 can then not be taken for a fraction in a table with dots.
func (t *table) parse(fields []string) (r row, percentile float64, ok bool) {
	if len(fields) < 3 || len(fields) > 4 || !wholeNumber.MatchString(fields[2]) {
		return r, 0, false
	}
	percentile, percentileOK := t.number(fields[1])
	value, valueOK := t.number(fields[0])
	total, err := strconv.ParseInt(fields[2], 10, 64)
	return row{value, total}, percentile, percentileOK && valueOK && err == nil && percentile <= 1
}

func (t *table) number(text string) (float64, bool) {
	match := decimalNumber.FindStringSubmatch(text)
	if match == nil {
		return 0, false
	}
	t.decimal = cmp.Or(t.decimal, match[1])
	v, err := strconv.ParseFloat(strings.Replace(text, ",", ".", 1), 64)
	return v, err == nil && (match[1] == "" || match[1] == t.decimal)
}

// withNamed adds rows for the percentiles that the lines around a table name. These are rounded, so
// each is kept between its neighbors.
func withNamed(rows []row, around []string, unit Unit) []row {
	const addedMax = 100 // programs name about ten, and each moves the later rows
	total, added := float64(rows[len(rows)-1].total), 0
	for _, line := range around {
		match := namedPercentile.find(line)
		if match == nil {
			continue
		}
		percentile, _ := strconv.ParseFloat(match[1], 64) // it has matched
		latency, err := time.ParseDuration(match[2])
		rank := int64(math.Ceil(percentile/100*total - 1e-6)) // as in [ValueAt]
		at, listed := slices.BinarySearchFunc(rows, rank, func(r row, rank int64) int { return cmp.Compare(r.total, rank) })
		if err != nil || at < 1 || at == len(rows) || listed {
			continue
		}
		value := min(max(float64(latency)/float64(unit), rows[at-1].value), rows[at].value)
		rows = slices.Insert(rows, at, row{value, rank})
		if added++; added == addedMax {
			break
		}
	}
	return rows
}
