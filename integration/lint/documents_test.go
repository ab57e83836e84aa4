package lint

import (
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// documents returns the Markdown files of the repository, without those that a build or a server has left there.
func documents(t *testing.T) (names []string) {
	skipped := regexp.MustCompile(`^(\..+|bin|dist|release|data.*|console/.+)$|/node_modules$|/\.`)
	testutil.Must(t, fs.WalkDir(os.DirFS(root), ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && skipped.MatchString(name) {
			return fs.SkipDir
		}
		if strings.HasSuffix(name, ".md") {
			names = append(names, name)
		}
		return err
	}))
	if len(names) < 100 {
		t.Fatalf("found %d documents, want at least 100", len(names))
	}
	return names
}

func TestDocumentsKeepTheRules(t *testing.T) {
	for _, name := range documents(t) {
		report(t, testutil.MustGet(Document(os.DirFS(root), name))(t))
	}
}

func TestCodeNamesPagesThatExist(t *testing.T) {
	page := regexp.MustCompile(`docs/(tutorial|how-to|reference|explanation|problems|decisions)/[\w-]+\.md(#[\w-]+)?`)
	for _, p := range load(t) {
		for _, name := range slices.Concat(p.Sources(), p.Tests()) {
			for _, target := range page.FindAllString(read(t, name), -1) {
				if err := resolve(os.DirFS(root), target); err != nil {
					t.Errorf("%s names %s: %v", name, target, err)
				}
			}
		}
	}
}

// The checks must be able to fail.
func TestDocumentFindsBreaches(t *testing.T) {
	for text, want := range map[string]int{
		"# A\n[x](#a) [x](../b.md#its-s3-api) [x](https://example.org) `a[0](x)`": 0,
		"[x](b.md) [x](#b) [x](../b.md#comment)":                                  3,
		"Since 62f46e3a and `865d021`.":                                           2,
		"ami-0b1d2e3f, ed25519, 1234567, [x](https://a/865d021)":                  0,
		strings.Repeat("x", MaxPageBytes+1):                                       1,
	} {
		files := fstest.MapFS{
			"docs/a.md": {Data: []byte(text)},
			"b.md":      {Data: []byte("## It's `S3` API\n```sh\n# comment\n```\n")},
		}
		if found := testutil.MustGet(Document(files, "docs/a.md"))(t); len(found) != want {
			t.Errorf("%.60q: findings %v, want %d", text, found, want)
		}
	}
}
