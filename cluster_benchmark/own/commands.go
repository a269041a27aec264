package own

import (
	"errors"
	"fmt"
	"sync"
)

const (
	// commandsMax and textBytesMax end a source, which may be endless.
	commandsMax  = 1 << 20
	textBytesMax = 64 << 20
	// commandBytesMax leaves room for the identity of a write in the largest payload.
	commandBytesMax = 16<<20 - 16
)

// Commands is a read-only list of at least one command. It has no pointer per command, which the
// garbage collector would follow during the measurement.
type Commands struct {
	// Truncated says that the source had more commands.
	Truncated bool

	text   []byte
	bounds []uint32 // command i is text[bounds[i]:bounds[i+1]]
}

// RegisteredCommands returns the commands of the registered workload, which it reads only once.
var RegisteredCommands = sync.OnceValues(func() (*Commands, error) {
	w, err := Registered()
	if err != nil {
		return nil, err
	}
	return w.ReadCommands()
})

// ReadCommands copies the commands from their source.
func (w Workload) ReadCommands() (*Commands, error) {
	c := &Commands{bounds: []uint32{0}}
	return c, Call(w.Name, "Commands", func() error {
		for command := range w.Commands {
			if len(command) > commandBytesMax {
				return fmt.Errorf("command %d has %d bytes, want at most %d", c.Len()+1, len(command), commandBytesMax)
			}
			if c.Len() == commandsMax || len(c.text)+len(command) > textBytesMax {
				c.Truncated = true
				break
			}
			c.text = append(c.text, command...)
			c.bounds = append(c.bounds, uint32(len(c.text)))
		}
		if c.Len() == 0 {
			return errors.New("the source is empty, want at least one command")
		}
		return nil
	})
}

// Len returns the number of commands.
func (c *Commands) Len() int { return len(c.bounds) - 1 }

// MeanBytes returns the mean size of a command, rounded.
func (c *Commands) MeanBytes() int { return (len(c.text) + c.Len()/2) / c.Len() }

// At returns command n modulo their number. The caller must not change it.
func (c *Commands) At(n uint64) []byte {
	n %= uint64(c.Len())
	return c.text[c.bounds[n]:c.bounds[n+1]]
}
