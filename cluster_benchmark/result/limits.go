package result

import (
	"errors"

	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// A file within its size limit could still take gigabytes or minutes, since repetitions compress
// a thousandfold, and three bytes of JSON can become a struct of hundreds. These limits are far
// beyond real files. "report --help-all" states them.
const (
	linesMax = 4_000_000
	// itemsMax bounds the items of all JSON lists together, and listItemsMax those of one list or
	// object in a result. A day has 864,000 intervals of 100 ms.
	itemsMax     = 5_000_000
	listItemsMax = 1_000_000
	// nodesMax, digitsMax and faultsMax apply to each result. faultsMax also bounds the faults of a
	// log, and faultMarksMax those of all its tags together.
	nodesMax      = 32
	digitsMax     = 3
	faultsMax     = 10_000
	faultMarksMax = 100_000
	// The histograms of a file may unpack to unpackedFree bytes, and unpackedPerByte more for each
	// byte of the file, up to unpackedMax. Real ones unpack to about twice their text.
	unpackedFree    = 16 << 20
	unpackedPerByte = 16
	unpackedMax     = 1 << 30
	// logBytesMax has room for a day of histograms with 3 KB each second. The other text of a log
	// takes far longer to read, so it is held to fileBytesMax.
	logBytesMax = 256 << 20
	// valuesMax bounds the different values of a log, summed over its tags. A tag with three digits
	// has fewer than 40,000 between a nanosecond and a day.
	valuesMax = 4_000_000
)

// countItems returns the number of items in all lists of a JSON text, and the most items of one
// list or object. It counts commas, so it needs no memory for the values and accepts any text.
func countItems(text []byte) (inLists, most int) {
	const depthMax = 10_000 // the decoder refuses deeper text
	type container struct {
		isList bool
		items  int
	}
	var open []container
	for i := 0; i < len(text) && len(open) <= depthMax; i++ {
		switch text[i] {
		case '"':
			for i++; i < len(text) && text[i] != '"'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
		case '[', '{':
			open = append(open, container{text[i] == '[', 1})
		case ']', '}':
			open = open[:max(0, len(open)-1)]
		case ',':
			if len(open) == 0 {
				continue
			}
			c := &open[len(open)-1]
			c.items++
			most = max(most, c.items)
			if c.isList {
				inLists++
			}
		}
	}
	return inLists, most
}

var tooManyItems = "more than " + setting.Count(itemsMax) + " items in JSON lists, want fewer in one file"

// checkItems returns an error for a text of results that is beyond the limits on JSON.
func checkItems(text []byte) error {
	switch inLists, most := countItems(text); {
	case most > listItemsMax:
		return errors.New("more than " + setting.Count(listItemsMax) + " items in one JSON list or object, want the file as the suite wrote it")
	case inLists > itemsMax:
		return errors.New(tooManyItems)
	}
	return nil
}

// checkCounts returns an error for a result with more nodes or events than a report can show.
func (r *Result) checkCounts() error {
	switch {
	case max(len(r.NodeDetails), len(r.NodeLoads), len(r.Places)) > nodesMax:
		return errors.New("not a result: more than " + setting.Plural(nodesMax, "node"))
	case len(r.Events) > faultsMax:
		return errors.New("not a result: more than " + setting.Plural(faultsMax, "event"))
	}
	return nil
}

// unpackBudget has the bytes to which the further histograms of a file may unpack.
type unpackBudget struct{ left int64 }

func newUnpackBudget(fileBytes int64) *unpackBudget {
	return &unpackBudget{left: unpackedFree + min(unpackedPerByte*fileBytes, unpackedMax)}
}

var errUnpacked = errors.New("the histograms unpack to more than " + setting.Count(unpackedFree>>20) + " MiB plus " +
	setting.Count(unpackedPerByte) + " times the file's size (at most " + setting.Count(unpackedMax>>30) + " GiB), " +
	"want fewer intervals or digits, or the file uncompressed")

// spend returns [errUnpacked] once the budget is used up.
func (b *unpackBudget) spend(size int) error {
	if b.left -= int64(size); b.left < 0 {
		return errUnpacked
	}
	return nil
}
