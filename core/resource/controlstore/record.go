package controlstore

import (
	"errors"
	"fmt"

	"github.com/tinylib/msgp/msgp"
)

var (
	// ErrMalformed means that a stored record does not decode. Pebble verifies its blocks, so the cause is a bug or
	// another program that wrote the row.
	ErrMalformed = errors.New("malformed record")
	// ErrSchema means that a newer version of this binary wrote the record.
	ErrSchema = errors.New("record of a newer schema")
)

// Schema is the version of a package's records. It is the first byte of each record.
type Schema byte

// Record is a type with generated MessagePack methods.
type Record interface {
	msgp.Marshaler
	msgp.Sizer
}

// Encode returns the schema byte and the encoded record.
func (s Schema) Encode(r Record) []byte {
	b, err := r.MarshalMsg(append(make([]byte, 0, 1+r.Msgsize()), byte(s)))
	if err != nil {
		panic(fmt.Sprintf("encoding %T: %v", r, err)) // only if a slice exceeds its declared size limit
	}
	return b
}

// Decode decodes data, which Encode wrote with this schema or an older one. r keeps no reference to data.
func (s Schema) Decode(data []byte, r msgp.Unmarshaler) error {
	body, err := s.Open(data)
	if err != nil {
		return err
	}
	rest, err := r.UnmarshalMsg(body)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	if len(rest) != 0 {
		return fmt.Errorf("%w: %d trailing bytes", ErrMalformed, len(rest))
	}
	return nil
}

// Open checks the schema byte and returns the bytes after it.
func (s Schema) Open(data []byte) ([]byte, error) {
	switch {
	case len(data) == 0:
		return nil, fmt.Errorf("%w: empty", ErrMalformed)
	case data[0] == 0:
		return nil, fmt.Errorf("%w: schema 0", ErrMalformed)
	case data[0] > byte(s):
		return nil, fmt.Errorf("%w: schema %d, this binary supports %d: upgrade Aureole", ErrSchema, data[0], s)
	}
	return data[1:], nil
}
