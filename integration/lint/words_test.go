package lint

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestCodeUsesTheTermsOfTheGlossary(t *testing.T) { report(t, testutil.MustGet(Words(load(t)))(t)) }

func TestDocumentsUseTheTermsOfTheGlossary(t *testing.T) {
	for _, name := range documents(t) {
		report(t, DocumentWords(name, read(t, filepath.Join(root, name))))
	}
}

// The checks must be able to fail.
func TestWordsFindsBreaches(t *testing.T) {
	dir := t.TempDir()
	source := `package p

// The folder has room.
type vacateBuffer struct{ wish int }

func f(log interface{ Warn(string, ...any) }, err error) {
	log.Warn("cannot mend the blob", "error", err)
	log.Warn("text", "err", err, "folder", 1)
	lastAnswer := 1
}
`
	testutil.Must(t, os.WriteFile(filepath.Join(dir, "p_test.go"), []byte(source), 0o600))
	found := testutil.MustGet(Words([]*Package{{Dir: dir, TestGoFiles: []string{"p_test.go"}}}))(t)
	found = append(found, DocumentWords("a.md", "Start anew.\nThe field `folder` keeps its name.")...)
	var got []string
	for _, f := range found {
		got = append(got, f.What[strings.LastIndexByte(f.What, ' ')+1:])
	}
	if want := []string{"folder", "vacate", "wish", `"err"`, "mend", "answer", "anew"}; !slices.Equal(got, want) {
		t.Errorf("the checks found %q, want %q", got, want)
	}
}
