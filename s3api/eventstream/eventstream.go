// Package eventstream encodes messages of AWS event streams. Operations use them for responses that are sent while
// results are still being found. A message has this form:
//
//	length of the message, length of the headers, CRC32 of both | headers | payload | CRC32 of everything before
//
// The package supports only headers whose values are strings. It does not know what messages mean.
package eventstream

import (
	"encoding/binary"
	"hash/crc32"
)

// Header is a header of a message. Its name must be shorter than 256 bytes, and its value shorter than 64 KiB.
type Header struct{ Name, Value string }

// MaxPayload is the maximum size of a payload. It keeps messages well below the 16 MiB that clients accept.
const MaxPayload = 1 << 20

const typeString = 7

// Append appends a message to b.
func Append(b []byte, headers []Header, payload []byte) []byte {
	begin := len(b)
	// Reserve the prelude: the two lengths and their checksum.
	b = append(b, make([]byte, 12)...)
	for _, h := range headers {
		b = append(b, byte(len(h.Name)))
		b = append(b, h.Name...)
		b = append(b, typeString)
		b = binary.BigEndian.AppendUint16(b, uint16(len(h.Value)))
		b = append(b, h.Value...)
	}
	prelude := b[begin:]
	binary.BigEndian.PutUint32(prelude[4:], uint32(len(prelude)-12))
	b = append(b, payload...)
	// append may have moved b.
	prelude = b[begin:]
	// The total length includes the final checksum.
	binary.BigEndian.PutUint32(prelude, uint32(len(prelude)+4))
	binary.BigEndian.PutUint32(prelude[8:], crc32.ChecksumIEEE(prelude[:8]))
	return binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b[begin:]))
}
