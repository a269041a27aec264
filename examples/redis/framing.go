package main

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"strconv"
)

const (
	commandBytesMax = 16 << 20 // as much as the engine accepts in a proposal
	argumentsMax    = 1 << 20
	lineBytesMax    = 64 << 10 // of a command without lengths, as people type them into telnet
)

// boundedConn checks the lengths that a client announces before redcon reads them: a command that
// never ends would fill the memory, and redcon crashes or loops for ever on numbers near 2^63.
type boundedConn struct {
	net.Conn
	wrong error // found in what follows the bytes that were returned

	// Where the stream is.
	begun     []byte // the part of a length that was read
	arguments int    // that the command still lacks
	skip      int    // bytes of an argument that are still to come, with its \r\n
	size      int    // of the command so far
}

func (c *boundedConn) Read(p []byte) (int, error) {
	if c.wrong != nil {
		_, _ = fmt.Fprintf(c.Conn, "-ERR Protocol error: %v\r\n", c.wrong)
		return 0, c.wrong
	}
	n, err := c.Conn.Read(p)
	good := c.check(p[:n])
	if good == 0 && c.wrong != nil {
		return c.Read(p)
	}
	return good, err
}

// check follows the commands in data, and returns how many bytes are good.
func (c *boundedConn) check(data []byte) (good int) {
	for good < len(data) {
		if c.skip > 0 {
			n := min(c.skip, len(data)-good)
			c.skip, good = c.skip-n, good+n
			continue
		}
		line, _, complete := bytes.Cut(data[good:], []byte("\n"))
		if c.wrong = c.follow(line, complete); c.wrong != nil {
			return good
		}
		good += len(line)
		if complete {
			good++
		}
	}
	return good
}

// follow takes a line outside of arguments, or a part of one.
func (c *boundedConn) follow(line []byte, complete bool) error {
	if c.arguments == 0 && len(c.begun) == 0 {
		c.size = 0
	}
	if c.size += len(line) + 1; c.size > commandBytesMax {
		return fmt.Errorf("want at most %d bytes in a command", commandBytesMax)
	}
	c.begun = append(c.begun, line...)
	isLength := c.arguments > 0 || len(c.begun) > 0 && c.begun[0] == '*'
	switch {
	case isLength && len(c.begun) > 24:
		return errors.New("invalid length")
	case len(c.begun) > lineBytesMax:
		return errors.New("too big inline request")
	case !complete:
		return nil
	}
	line, c.begun = bytes.TrimSuffix(c.begun, []byte("\r")), c.begun[:0]
	if !isLength {
		return nil
	}
	n, err := strconv.Atoi(string(line[min(1, len(line)):]))
	if c.arguments == 0 {
		if c.arguments = n; err != nil || n < 1 || n > argumentsMax {
			return errors.New("invalid multibulk length")
		}
		return nil
	}
	if err != nil || line[0] != '$' || n < 0 || n > commandBytesMax-c.size {
		return fmt.Errorf("invalid bulk length, want at most %d bytes in a command", commandBytesMax)
	}
	c.arguments--
	c.skip = n + len("\r\n")
	c.size += c.skip
	return nil
}
