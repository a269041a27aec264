package main

import "strings"

// slots is the number of slots that keys are spread over. Each group has a range of them.
const slots = 16384

// slotOf returns a key's slot by the rule of Redis Cluster: the CRC16 of the key or, if it contains
// a tag in braces, of that. So keys with the same tag are in the same group.
func slotOf(key string) int {
	if _, rest, found := strings.Cut(key, "{"); found {
		if tag, _, closed := strings.Cut(rest, "}"); closed && tag != "" {
			key = tag
		}
	}
	crc := uint16(0) // CRC-16/XMODEM
	for i := range len(key) {
		crc ^= uint16(key[i]) << 8
		for range 8 {
			crc = crc<<1 ^ crc>>15*0x1021
		}
	}
	return int(crc % slots)
}
