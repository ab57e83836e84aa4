package lint

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestNoHeaderHidesAStatement(t *testing.T) {
	report(t, testutil.MustGet(CompressedHeaders(load(t)))(t))
}

func TestCompressedHeadersFindsUnreadStatements(t *testing.T) {
	dir := t.TempDir()
	for statement, want := range map[string]int{
		`if ok {}`:                                     0,
		`if v, err := f(); err != nil {}`:              0,
		`if s.a[i] = f(); s.a[i].ok {}`:                0,
		`if n++; n > limit {}`:                         0,
		`if v := f(); ok {} else if v > 0 {}`:          0,
		`switch v := f(); v {}`:                        0,
		`switch v := f(); { case ok, v > 0: }`:         0,
		`switch v := f(); w := v.(type) {}`:            0,
		`if allowed = true; deny {}`:                   1,
		`if v := f(); ok { use(v) }`:                   1,
		`if s.a = 1; s.b {}`:                           1,
		`if a = 1; s.a {}`:                             1,
		`if n++; ok {}`:                                1,
		`if s.Lock(); s.closed {}`:                     1,
		`if ok {} else if c <- 1; done {}`:             1,
		`switch v = f(); { case ok: use(v) }`:          1,
		`switch v = f(); w.(type) {}`:                  1,
		`if f(); ok { go func() { if g(); ok {} }() }`: 2,
	} {
		source := "package p\nfunc _() {" + statement + "}"
		testutil.Must(t, os.WriteFile(filepath.Join(dir, "p_darwin.go"), []byte(source), 0o600))
		if found := testutil.MustGet(CompressedHeaders([]*Package{{Dir: dir}}))(t); len(found) != want {
			t.Errorf("%s has the findings %v, want %d", statement, found, want)
		}
	}
}
