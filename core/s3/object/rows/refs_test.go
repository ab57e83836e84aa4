package rows_test

import (
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

func TestReferencesKeepTheirBytes(t *testing.T) {
	refs := []blobref.Ref{{ID: blobref.ID([]byte("0123456789abcdef")), Partition: 1<<32 - 1, Size: 5}}
	const stored = "0123456789abcdef\xff\xff\xff\xff\x0f\x05"
	if got := rows.EncodeRefs(refs); string(got) != stored {
		t.Errorf("%+v is encoded as %q, want %q", refs, got, stored)
	}
	if got, err := rows.DecodeRefs([]byte(stored)); err != nil || !slices.Equal(got, refs) {
		t.Errorf("%q is decoded as %+v, %v; want %+v", stored, got, err, refs)
	}
}

func TestReferenceWithReservedBitsIsRefused(t *testing.T) {
	_, err := rows.DecodeRefs(append(binary.AppendUvarint(make([]byte, 16), 1<<32), 5))
	if !errors.Is(err, rows.ErrMalformed) || !strings.Contains(err.Error(), "newer version") {
		t.Errorf("decoding a reference with layout 1 returned %v, want ErrMalformed that asks for a newer version", err)
	}
}
