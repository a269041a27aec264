package accounts

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
)

// Transfer moves an amount from one account to another.
type Transfer struct {
	From, To uint32
	Amount   int64
}

// Valid reports whether the amount is above 0, and both accounts exist.
func (t Transfer) Valid() bool { return t.Amount > 0 && max(t.From, t.To) <= Last }

// The results of a transfer. Only OK changes balances.
const (
	OK        byte = iota + 1
	Overdraft      // the sender has too little
	Overflow       // all accounts together would hold more than an int64 can
	Invalid        // see [Transfer.Valid]
)

// A command is a byte for its kind, so that you can add others, followed by transfers. Its answer
// is the command's checksum, followed by a result for each transfer.
const (
	kindTransfers = 1
	transferBytes = 16
)

// NewCommand returns an empty command with room for n transfers.
func NewCommand(n int) []byte {
	return append(make([]byte, 0, 1+n*transferBytes), kindTransfers)
}

// Append adds a transfer to a command.
func Append(command []byte, t Transfer) []byte {
	command = binary.LittleEndian.AppendUint32(command, t.From)
	command = binary.LittleEndian.AppendUint32(command, t.To)
	return binary.LittleEndian.AppendUint64(command, uint64(t.Amount))
}

func decode(b []byte) Transfer {
	return Transfer{
		From:   binary.LittleEndian.Uint32(b),
		To:     binary.LittleEndian.Uint32(b[4:]),
		Amount: int64(binary.LittleEndian.Uint64(b[8:])),
	}
}

// Results returns the result of each transfer, or false if the answer belongs to another command.
// A session repeats its stored answer for a serial number, whatever command comes with it.
func Results(command, answer []byte) ([]byte, bool) {
	return bytes.CutPrefix(answer, checksum(command))
}

func checksum(command []byte) []byte {
	return binary.LittleEndian.AppendUint32(nil, crc32.ChecksumIEEE(command))
}
