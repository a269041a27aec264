package result

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"fmt"
	"io"
	"math"
)

// A Java DoubleHistogram has a header of its own, and then a histogram of integers.
const (
	cookieDouble      = 0x0c72124f
	doubleHeaderBytes = 16
)

// dotNetMark is the zlib header that the .NET library writes by hand before plain deflate data.
// zlib itself writes a larger window size.
const dotNetMark = "\x58\x85"

// decodeLogged decodes a histogram of an interval log, in any form that HdrHistogram's libraries
// write. Its values are to be multiplied by scale. Results must pass [decoder.decode] instead, since
// the Go library decodes them again later.
func (d *decoder) decodeLogged(text string) (h sparse, scale float64, err error) {
	data, err := d.unwrap(text)
	if err != nil {
		return sparse{}, 0, err
	}
	isDouble := len(data) >= doubleHeaderBytes+wrappingBytes && binary.BigEndian.Uint32(data) == cookieDouble
	if isDouble {
		data = data[doubleHeaderBytes:]
	}
	plain, err := d.openLogged(data)
	if err != nil {
		return sparse{}, 0, err
	}
	header, err := readHeader(plain)
	if err != nil {
		return sparse{}, 0, err
	}
	if header.Highest < 0 { // Rust's limit is unsigned, and its examples use the greatest one
		header.Highest = math.MaxInt64
	}
	// The ratio of other histograms is unreliable: JavaScript writes it as an integer.
	scale = 1
	if isDouble {
		scale = header.Ratio
	}
	if !(scale > 0 && scale <= math.MaxFloat32) {
		return sparse{}, 0, fmt.Errorf("a conversion ratio of %g, want one above 0 and at most %.1g", scale, math.MaxFloat32)
	}
	if isDotNet(data) {
		// Version 2.5 compresses its whole buffer, so zeros follow the counts.
		plain = io.LimitReader(plain, int64(header.PayloadBytes))
	}
	h, err = d.readBuckets(&header, plain)
	return h, scale, err
}

// openLogged returns a histogram of a log in the encoding V2, without compression.
func (d *decoder) openLogged(data []byte) (io.Reader, error) {
	switch cookie := binary.BigEndian.Uint32(data) &^ cookieWordBits; {
	case cookie == cookieV2&^cookieWordBits: // from Rust's V2Serializer
		return bytes.NewReader(data), nil
	case cookie != cookieCompressedV2&^cookieWordBits:
		return toV2(data, d.budget)
	case isDotNet(data):
		return d.inflateDotNet(data)
	}
	return d.inflate(data)
}

func isDotNet(data []byte) bool { return bytes.HasPrefix(data[wrappingBytes:], []byte(dotNetMark)) }

// inflateDotNet is [decoder.inflate] for the .NET library, which omits zlib's checksum.
func (d *decoder) inflateDotNet(data []byte) (io.Reader, error) {
	packed, err := compressedPart(data)
	if err != nil {
		return nil, err
	}
	from := bytes.NewReader(bytes.TrimPrefix(packed, []byte(dotNetMark)))
	if d.rawInflater == nil {
		d.rawInflater = flate.NewReader(from)
		return d.rawInflater, nil
	}
	return d.rawInflater, d.rawInflater.(flate.Resetter).Reset(from, nil)
}
