package harness

import (
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// Certificates returns the PEM files of a new certificate for the loopback addresses, of its key and of its authority.
func Certificates(t testing.TB) (cert, key, ca string) {
	t.Helper()
	files := testutil.MustGet(testutil.MakeCerts(t.TempDir()))(t)
	return files.Cert, files.Key, files.CA
}
