package pipeline

import "github.com/millrace/millrace/codec"

// A gob stream is a series of messages. Each has its length, the number of a type, and then a
// definition of that type if the number is negative, or else a value. A process numbers types in the
// order in which it first encodes them, so equal values have other bytes in a replay. Records
// therefore sum up only the values. This is part of their format.

// gobFirstType is the lowest number that gob gives to a program's type.
const gobFirstType = 64

// mayBeGob is a quick test for data of at least two bytes: it begins with a long message, or with a
// short one that may define a type.
func mayBeGob(data []byte) bool {
	return data[0] >= 0xfd || data[1] >= 0xfd || data[1] == 2*gobFirstType-1
}

// hashGob returns the hash of a result's values, if it is a gob stream that begins with a definition.
func hashGob(index codec.Index, data []byte) (sum uint64, isGob bool) {
	for first := true; len(data) > 0; first = false {
		size, rest := cutGobNumber(data)
		if size == 0 || size > uint64(len(rest)) {
			return 0, false
		}
		// The lowest bit of a signed number says that it is negative.
		number, body := cutGobNumber(rest[:size])
		defines := number%2 == 1
		switch {
		case len(body) == 0, first && !defines:
			return 0, false
		case defines && (number < 2*gobFirstType-1 || body[len(body)-1] != 0):
			return 0, false // a definition is a struct, which ends with a zero
		case !defines:
			sum, isGob = 3*sum+hashResult(index, body, &checksummer{}), true
		}
		data = rest[size:]
	}
	return sum, isGob
}

// cutGobNumber reads an unsigned number: a byte below 128, or a negated count of big-endian bytes and
// then those. It returns 0 and nil if there is none of up to four bytes.
func cutGobNumber(data []byte) (n uint64, rest []byte) {
	switch {
	case len(data) == 0:
		return 0, nil
	case data[0] < 0x80:
		return uint64(data[0]), data[1:]
	}
	end := 1 + int(-data[0])
	if end > 5 || end > len(data) {
		return 0, nil
	}
	for _, b := range data[1:end] {
		n = n<<8 | uint64(b)
	}
	return n, data[end:]
}
