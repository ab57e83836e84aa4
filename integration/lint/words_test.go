package lint

import (
	"io/fs"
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
		text := read(t, filepath.Join(root, name))
		report(t, DocumentWords(name, text))
		report(t, DocumentTerms(name, text))
	}
}

func TestConsoleUsesStandardTerms(t *testing.T) {
	testutil.Must(t, fs.WalkDir(os.DirFS(root), "console/src", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			report(t, TextTerms(name, read(t, filepath.Join(root, name))))
		}
		return err
	}))
}

func TestTermsAreFoundInCommentsAndMessages(t *testing.T) {
	dir := t.TempDir()
	source := "package p\n\n// It reads the\n// store.\nconst a, b = `a stranger called`, `rights`\n"
	testutil.Must(t, os.WriteFile(filepath.Join(dir, "p.go"), []byte(source), 0o600))
	found := testutil.MustGet(Words([]*Package{{Dir: dir, GoFiles: []string{"p.go"}}}))(t)
	if len(found) != 2 || !strings.HasSuffix(found[0].What, "the store") ||
		!strings.HasSuffix(found[1].What, "stranger") {
		t.Errorf("found %v, want the comment and the message", found)
	}
}

func TestDocumentTermsChecksOnlyProse(t *testing.T) {
	text := "```\nthe store\n```\n" +
		"The audit\nlog, `rights`, [permissions](s3-rights.md), the `x` store and the stored data.\n" +
		"See the [audit](audit.md). The\nstore is full.\n"
	want := []Finding{
		{"docs/a.md:6", "say the audit log instead of the audit"},
		{"docs/a.md:6", "say the metadata store instead of The store"},
	}
	if got := DocumentTerms("docs/a.md", text); !slices.Equal(got, want) {
		t.Errorf("found %v, want %v", got, want)
	}
}

// The checks must be able to fail.
func TestWordsFindsBreaches(t *testing.T) {
	dir := t.TempDir()
	source := `package p

// The patience has room.
type vacateBuffer struct{ wish int }

func f(log interface{ Warn(string, ...any) }, err error) {
	log.Warn("cannot mend the blob", "error", err)
	log.Warn("text", "err", err, "patience", 1)
	lastAnswer := 1
}
`
	testutil.Must(t, os.WriteFile(filepath.Join(dir, "p_test.go"), []byte(source), 0o600))
	found := testutil.MustGet(Words([]*Package{{Dir: dir, TestGoFiles: []string{"p_test.go"}}}))(t)
	found = append(found, DocumentWords("a.md", "Start anew.\nThe field `patience` keeps its name.")...)
	var got []string
	for _, f := range found {
		got = append(got, f.What[strings.LastIndexByte(f.What, ' ')+1:])
	}
	if want := []string{"patience", "vacate", "wish", `"err"`, "mend", "answer", "anew"}; !slices.Equal(got, want) {
		t.Errorf("the checks found %q, want %q", got, want)
	}
}
