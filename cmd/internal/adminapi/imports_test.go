package adminapi

import (
	"bytes"
	"testing"
)

func FuzzReadImport(f *testing.F) {
	f.Add([]byte(`{"bucket":"b","versions":[{"action":"put","size":1},{"action":"put","size":2}]}abc`))
	f.Add([]byte(`{"versions":[{"action":"put","size":99999999999999},null]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		if in, bodies, err := readImport(bytes.NewReader(data)); err == nil && len(bodies) != len(in.Versions) {
			t.Errorf("got %d bodies for %d versions", len(bodies), len(in.Versions))
		}
	})
}
