package testbed

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/leaks"
)

// children are what this binary does as a process of its own, by its first argument.
var children = map[string]func(args []string) error{
	"node": serveNode, "crash": func([]string) error { panic("BUG: on purpose") }, "fail": func([]string) error { return errors.New("as it was told") },
}

func TestMain(m *testing.M) {
	if len(os.Args) > 1 {
		if child := children[os.Args[1]]; child != nil {
			if err := child(os.Args[2:]); err != nil {
				fmt.Println(err)
				os.Exit(1)
			}
			os.Exit(0)
		}
	}
	leaks.VerifyTestMain(m)
}

// serveNode answers the lines that come on addresses: "say WORDS", "write NAME WORDS" into a file
// that is synced, "ask ADDRESS WORDS" of another node.
func serveNode(args []string) error {
	fmt.Println("listens") // before the first answer, after which a test may kill the process
	for _, address := range args[1:] {
		l, err := net.Listen("tcp", address)
		if err != nil {
			return err
		}
		go func() {
			for {
				c, err := l.Accept()
				if err != nil {
					panic(err)
				}
				go func() {
					defer c.Close()
					for lines := bufio.NewScanner(c); lines.Scan(); {
						fmt.Fprintln(c, answer(args[0], lines.Text()))
					}
				}()
			}
		}()
	}
	select {}
}

func answer(dir, line string) string {
	verb, rest, _ := strings.Cut(line, " ")
	first, words, _ := strings.Cut(rest, " ")
	switch verb {
	case "say":
		return rest
	case "write":
		f, err := os.OpenFile(filepath.Join(dir, first), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
		if err == nil {
			_, err = f.WriteString(words)
			err = errors.Join(err, f.Sync(), f.Close())
		}
		fmt.Println("wrote", words)
		return fmt.Sprint("wrote ", strings.ReplaceAll(fmt.Sprint(err), "\n", ", "))
	case "ask":
		c, err := net.Dial("tcp", first)
		if err != nil {
			return err.Error()
		}
		defer c.Close()
		return (&talk{c, bufio.NewReader(c)}).ask(words)
	}
	return "what?"
}

// talk is a connection to a node.
type talk struct {
	net.Conn
	in *bufio.Reader
}

func (c *talk) ask(line string) string {
	if _, err := fmt.Fprintln(c, line); err != nil {
		return err.Error()
	}
	return c.hear()
}

func (c *talk) hear() string {
	line, err := c.in.ReadString('\n')
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(line)
}
