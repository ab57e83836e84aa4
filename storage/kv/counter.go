package kv

import (
	"encoding/binary"
	"fmt"
)

// CounterLen is the length of an encoded counter.
const CounterLen = 8

// EncodeCounter encodes a counter as [Batch.Add] does. The result can be used with Put to set a counter.
func EncodeCounter(v int64) []byte {
	return binary.BigEndian.AppendUint64(make([]byte, 0, CounterLen), uint64(v))
}

// DecodeCounter decodes a counter. A counter that does not exist has the value zero; the caller must handle
// ErrNotFound.
func DecodeCounter(data []byte) (int64, error) {
	if len(data) != CounterLen {
		return 0, fmt.Errorf("%w: a counter of %d bytes", ErrInvalid, len(data))
	}
	return int64(binary.BigEndian.Uint64(data)), nil
}
