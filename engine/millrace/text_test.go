package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"
)

// hostile would clear the screen, return to the start of the line, and reverse the text.
const hostile = "Grüße\x1b[2J\r\u009b2J\u202e\U000e0001."

func TestControlCodesAreEscaped(t *testing.T) {
	t.Parallel()
	quoted, err := json.Marshal(hostile)
	if err != nil {
		t.Fatal(err)
	}
	with := func(text string) string { return strings.ReplaceAll(text, "@", string(quoted)) }
	status := with(`{"cluster": @, "group": 1, "node": 1, "role": "leader", "version": @, "members": [{"id": 1, "role": @, "address": @}, {"id": 2, "admin": @}]}`)
	agrees := fake(t, status, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, with(`{"cluster": @, "node": 1, "kept": @, "below": true, "last": @, "deleted": true, "unfinished": @, "members": [{"role": @}]}`))
	})
	refuses := fake(t, status, func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, with(`{"error": @, "class": "refused"}`), http.StatusBadRequest)
	})
	for _, args := range [][]string{
		{"status", "--at", agrees}, {"status", "--json", "--at", agrees}, {"snapshot", "1", "--at", agrees}, {"lift-floor", "--at", agrees},
		{"remove", "1", "--at", agrees}, {"delete-group", "--group=1", "--at", agrees}, {"remove", "1", "--at", refuses},
		{"__complete", "remove", "--at", agrees, ""},
		{"examine", filepath.Join(t.TempDir(), hostile+"\x9b")}, {"status", "--" + hostile}, {"import", "a", "b", "--cluster=a", "--id=1", "--members", hostile},
	} {
		var out, errs strings.Builder
		run(args, &out, &errs)
		all := out.String() + errs.String()
		raw := strings.ContainsFunc(all, func(r rune) bool { return isControl(r) && r != '\n' && r != '\t' })
		if raw || !utf8.ValidString(all) || !strings.Contains(all, "Grüße") {
			t.Errorf("%q prints %q", args, all)
		}
	}
}

func TestJSONKeepsControlCodes(t *testing.T) {
	var line strings.Builder
	var got string
	if err := printJSON(&line, hostile); err != nil || json.Unmarshal([]byte(line.String()), &got) != nil || got != hostile {
		t.Errorf("%q comes back as %q, %v", &line, got, err)
	}
}

func TestClusterNameThatIsNotUTF8(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, func(c *running) { c.name = "z\xfcrich" })
	c.put("one")
	backup := filepath.Join(c.dir, "backup")
	c.do("backup", backup)
	c.put("two")
	c.do("restore", backup)
	c.wantState(1, "one")
}
