package peer

import (
	"cmp"
	"encoding/binary"
	"errors"
)

// ErrMalformed means that a message is cut short.
var ErrMalformed = errors.New("peer: malformed message")

// Message is a sequence of numbers (varints) and byte strings (their length, then the bytes). Readers ignore what
// follows the fields that they know, so a later version can add fields at the end.
type Message []byte

// Uint appends numbers.
func (m Message) Uint(numbers ...uint64) Message {
	for _, n := range numbers {
		m = binary.AppendUvarint(m, n)
	}
	return m
}

// Bool appends 1 or 0.
func (m Message) Bool(b bool) Message {
	if b {
		return append(m, 1)
	}
	return append(m, 0)
}

// Bytes appends a byte string.
func (m Message) Bytes(p []byte) Message { return append(m.Uint(uint64(len(p))), p...) }

// Decoder reads a Message. After an error it returns zero values.
type Decoder struct {
	Rest []byte
	Err  error
}

// Uint reads a number.
func (d *Decoder) Uint() uint64 {
	v, n := binary.Uvarint(d.Rest)
	if n <= 0 {
		d.Rest, d.Err = nil, cmp.Or(d.Err, ErrMalformed)
		return 0
	}
	d.Rest = d.Rest[n:]
	return v
}

// Bool reads the output of Message.Bool.
func (d *Decoder) Bool() bool { return d.Uint() != 0 }

// Len reads the number of the elements that follow. It is never more than the number of bytes that are left.
func (d *Decoder) Len() int {
	n := d.Uint()
	if n > uint64(len(d.Rest)) {
		d.Rest, d.Err = nil, cmp.Or(d.Err, ErrMalformed)
		return 0
	}
	return int(n)
}

// Bytes reads a byte string, which shares the memory of the message.
func (d *Decoder) Bytes() []byte {
	n := d.Len()
	p := d.Rest[:n:n]
	d.Rest = d.Rest[n:]
	return p
}
