package setting

import (
	"cmp"
	"fmt"
	"net"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Rule is a setting, as the tags of its field in [Plan] declare it.
type Rule struct {
	// Name is the flag without dashes. In a profile the key has underscores for dashes; see
	// [Rule.Key].
	Name string
	// About describes the setting for --help, Wants the valid values, as in "integers from 1 to 15,
	// separated by commas".
	About, Wants string
	// List allows several values.
	List bool
	// Switch makes the flag without a value mean true.
	Switch bool
	// ProfileOnly keeps the setting out of the flags.
	ProfileOnly bool

	field     int          // of Plan
	kind      reflect.Type // of one value
	low, high float64
	units     map[string]int // of an integer
	word      string         // that stands for [wordValue] among integers
	names     []string       // that a text must be one of, and the words for false and true
}

// Rules returns the settings of profiles in the order of the help text, and those that only the
// command with this name has.
func Rules(command ...string) (all []Rule) {
	isAsked := func(name string) bool { return slices.Contains(command, name) }
	for _, f := range reflect.VisibleFields(reflect.TypeFor[Plan]()) {
		only := f.Tag.Get("only")
		if f.Tag.Get("name") != "" && (only == "" || only == "profile" || slices.ContainsFunc(strings.Fields(only), isAsked)) {
			all = append(all, newRule(f))
		}
	}
	return all
}

// wordValue is the integer of a setting that was given as a word.
const wordValue = -1

// durationMax bounds times that have no bound of their own.
const durationMax = 24 * time.Hour

func newRule(f reflect.StructField) Rule {
	r := Rule{Name: f.Tag.Get("name"), About: f.Tag.Get("about"), Wants: f.Tag.Get("wants"), ProfileOnly: f.Tag.Get("only") == "profile", field: f.Index[0], kind: f.Type}
	if r.List = f.Type.Kind() == reflect.Slice; r.List {
		r.kind = f.Type.Elem()
	}
	from, to := f.Tag.Get("from"), f.Tag.Get("to")
	r.low, _ = strconv.ParseFloat(from, 64) // checked by a test, as all tags
	r.high, _ = strconv.ParseFloat(to, 64)
	r.names, r.units = Names(choices[r.Name]), unitsOfCounts
	several := ", separated by commas"
	switch {
	case r.Wants != "":
	case r.kind == reflect.TypeFor[time.Duration]():
		least, _ := time.ParseDuration(from)
		most, _ := time.ParseDuration(cmp.Or(to, durationMax.String()))
		r.low, r.high = float64(least), float64(most)
		r.Wants = fmt.Sprintf("a time from %v to %v with its unit, as 500ms, 10s or 1m30s", least, most)
		if r.List {
			r.Wants = fmt.Sprintf("different times from %v to %v with their units, as 200us or 1ms%s", least, most, several)
		}
	case r.kind.Kind() == reflect.Bool:
		r.names = strings.Split(f.Tag.Get("words"), ",")
		r.Wants, r.Switch = strings.Join(r.names, " or "), r.names[1] == "true"
		if r.List {
			r.Wants += ", or both" + several
		}
	case r.names != nil && r.List:
		r.Wants = "different names out of " + strings.Join(r.names, ", ") + several
	case r.names != nil:
		r.Wants = strings.Join(r.names, " or ")
	case f.Tag.Get("unit") == "bytes":
		r.units, r.Wants = unitsOfBytes, fmt.Sprintf("different sizes from %s to %s bytes, as 65536 or 64KiB%s", from, to, several)
	case !r.List:
		r.Wants = fmt.Sprintf("an integer from %s to %s", from, to)
	case r.kind.Kind() == reflect.Float64:
		r.Wants = fmt.Sprintf("different numbers from %s to %s%s", from, to, several)
	default:
		if r.word = f.Tag.Get("or"); r.word != "" {
			to += ", or " + r.word
		}
		r.Wants = fmt.Sprintf("different integers from %s to %s%s", from, to, several)
	}
	return r
}

// Key returns the setting's name in a profile.
func (r *Rule) Key() string { return strings.ReplaceAll(r.Name, "-", "_") }

// Set sets the values in a plan, for all of its [Plan.Parts]. It returns a [ValueError] for an
// invalid one.
func (r *Rule) Set(p *Plan, texts ...string) error {
	text := strings.Join(texts, ",")
	if r.List && isThousands(text) {
		return &ValueError{Setting: r.Name, Value: text, Want: strings.ReplaceAll(text, ",", "") + ", since commas separate the values of a list"}
	}
	var values []any
	for _, text := range texts {
		v, ok := r.parse(text)
		if !ok || slices.Contains(values, v) {
			values = nil
			break
		}
		values = append(values, v)
	}
	if len(values) == 0 || len(values) > 1 && !r.List {
		return &ValueError{Setting: r.Name, Value: text, Want: r.Wants}
	}
	p.share(r.Name, texts)
	field := reflect.ValueOf(p).Elem().Field(r.field)
	if !r.List {
		field.Set(reflect.ValueOf(values[0]))
		return nil
	}
	field.SetZero()
	for _, v := range values {
		field.Set(reflect.Append(field, reflect.ValueOf(v)))
	}
	return nil
}

// SetText is Set for a flag's text, with commas between values.
func (r *Rule) SetText(p *Plan, text string) error {
	if r.List {
		return r.Set(p, split(text)...)
	}
	return r.Set(p, text)
}

func split(text string) []string {
	values := strings.Split(text, ",")
	for i := range values {
		values[i] = strings.TrimSpace(values[i])
	}
	return values
}

// spacedTime is a time with spaces before units or after them, as 150 ms or 1m 30s.
var spacedTime = regexp.MustCompile(`^([0-9.]+ ?[a-zµμ]+ ?)+$`)

// parse returns one value of the setting's kind, or false for an invalid one.
func (r *Rule) parse(text string) (value any, ok bool) {
	within := func(v float64) bool { return v >= r.low && v <= r.high }
	switch r.kind {
	case reflect.TypeFor[int]():
		if r.word != "" && text == r.word {
			return wordValue, true
		}
		n, ok := readInteger(text, r.units)
		return n, ok && within(float64(n))
	case reflect.TypeFor[float64]():
		n, err := strconv.ParseFloat(text, 64)
		return n, err == nil && within(n)
	case reflect.TypeFor[time.Duration]():
		if spacedTime.MatchString(text) {
			text = strings.ReplaceAll(text, " ", "")
		}
		d, err := time.ParseDuration(text)
		return d, err == nil && within(float64(d))
	case reflect.TypeFor[bool]():
		return text == r.names[1], slices.Contains(r.names, text)
	}
	if r.Name == "about" {
		text = strings.Join(strings.Fields(text), " ")
	}
	check := textChecks[r.Name]
	return text, text != "" && (r.names == nil || slices.Contains(r.names, text)) && (check == nil || check(text))
}

// elements returns the values of a list, or the only one.
func elements(v reflect.Value) (all []reflect.Value) {
	if v.Kind() != reflect.Slice {
		return []reflect.Value{v}
	}
	for i := range v.Len() {
		all = append(all, v.Index(i))
	}
	return all
}

// Text returns the value in a plan in the form that [Rule.SetText] parses.
func (r *Rule) Text(p *Plan) string {
	var all []string
	for _, v := range elements(reflect.ValueOf(p).Elem().Field(r.field)) {
		all = append(all, r.format(v))
	}
	return strings.Join(all, ",")
}

func (r *Rule) format(v reflect.Value) string {
	switch {
	case v.Kind() == reflect.Bool && v.Bool():
		return r.names[1]
	case v.Kind() == reflect.Bool:
		return r.names[0]
	case r.word != "" && v.Int() == wordValue:
		return r.word
	case v.Kind() == reflect.Float64:
		return strconv.FormatFloat(v.Float(), 'f', -1, 64)
	}
	return fmt.Sprint(v.Interface())
}

// IsAddress reports whether a text is host:port of a possible server.
func IsAddress(text string) bool {
	host, port, err := net.SplitHostPort(text)
	if err != nil || host == "" {
		return false
	}
	n, err := net.LookupPort("tcp", port)
	return err == nil && n > 0
}

// Units of numbers. Ambiguous ones are missing: k bytes may be 1000 or 1024.
var (
	unitsOfCounts = map[string]int{"": 1, "k": 1000, "M": 1_000_000}
	unitsOfBytes  = map[string]int{"": 1, "B": 1, "KiB": 1 << 10, "MiB": 1 << 20}
)

// written matches a number as people write it: digits, or groups of digits, and a unit.
var written = regexp.MustCompile(`^([0-9]{1,9}|[0-9]{1,3}(?:_[0-9]{3}){1,3}) ?([a-zA-Z]*)$`)

// readInteger parses a number, with one of these units. It returns false if it is invalid.
func readInteger(text string, units map[string]int) (int, bool) {
	if n, err := strconv.Atoi(text); err == nil {
		return n, true
	}
	parts := written.FindStringSubmatch(text)
	if parts == nil || units[parts[2]] == 0 {
		return 0, false
	}
	n, err := strconv.Atoi(strings.ReplaceAll(parts[1], "_", ""))
	return n * units[parts[2]], err == nil
}

// Integer parses a number as in all settings: decimal, even with leading zeros. It returns false if
// the text is not a number.
func Integer(text string) (int, bool) { return readInteger(text, unitsOfCounts) }

// thousands matches both a number with separators and a list without brackets.
var thousands = regexp.MustCompile(`^[1-9][0-9]{0,2}(,[0-9]{3})+$`)

// isThousands reports whether such a text is certainly one number: nobody lists 10 and 000.
func isThousands(text string) bool {
	return thousands.MatchString(text) && strings.Contains(text, ",0")
}

// Count rounds a number and separates thousands with commas.
func Count[N int | uint64 | float64](n N) string {
	digits := strconv.FormatFloat(float64(n), 'f', 0, 64)
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}

// Plural returns a number and its noun: 1 check, 2 checks.
func Plural[N int | uint64](n N, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return Count(n) + " " + noun
}
