package lint

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

const root = "../.."

// Maps lead readers to the lines that decide. Code moves: every file that a document names must exist, and every line
// of a map must be found in its file, once.
func TestMapsHold(t *testing.T) {
	row := regexp.MustCompile("(?m)^\\|[^|]*\\| `([^`]+\\.go)` \\| `([^`]+)` \\|$")
	maps := map[string]int{"docs/explanation/code-map.md": 18, "docs/explanation/ec2-instance-life.md": 15}
	for doc, least := range maps {
		rows := row.FindAllStringSubmatch(read(t, filepath.Join(root, doc)), -1)
		if len(rows) < least {
			t.Errorf("the map of %s has only %d rows", doc, len(rows))
		}
		for _, r := range rows {
			source, err := os.ReadFile(filepath.Join(root, r[1]))
			if err != nil {
				t.Error(err)
				continue
			}
			if n := strings.Count(string(source), r[2]); n != 1 {
				t.Errorf("%s leads to %q in %s, where it is %d times", doc, r[2], r[1], n)
			}
		}
	}
}

func TestDocumentsNameFilesThatExist(t *testing.T) {
	inCode := regexp.MustCompile(
		"`((?:cmd|s3api|ec2api|awsapi|core|storage|hypervisor|netfw|integration|docs)/[A-Za-z0-9_./-]+)`")
	for _, doc := range documents(t) {
		text := read(t, filepath.Join(root, doc))
		for _, m := range inCode.FindAllStringSubmatch(text, -1) {
			if _, err := os.Stat(filepath.Join(root, m[1])); err != nil {
				t.Errorf("%s names %s: %v", doc, m[1], err)
			}
		}
	}
}

func read(t *testing.T, name string) string {
	t.Helper()
	data := testutil.MustGet(os.ReadFile(name))(t)
	return string(data)
}
