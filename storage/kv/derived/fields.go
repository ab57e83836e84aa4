package derived

import "encoding/binary"

// AppendField appends a field of any length to the value of an entry.
func AppendField[T string | []byte](value []byte, field T) []byte {
	return append(binary.AppendUvarint(value, uint64(len(field))), field...)
}

// Fields is the unread part of a value. Pebble's checksums protect values, so Fields reports no errors.
type Fields []byte

// Uint reads the output of binary.AppendUvarint. It returns 0 at the end.
func (f *Fields) Uint() uint64 {
	number, n := binary.Uvarint(*f)
	if n <= 0 {
		n = len(*f)
	}
	*f = (*f)[n:]
	return number
}

// Next reads the output of [AppendField]. It returns no bytes at the end.
func (f *Fields) Next() (field []byte) {
	n := f.Uint()
	n = min(n, uint64(len(*f)))
	field, *f = (*f)[:n], (*f)[n:]
	return field
}
