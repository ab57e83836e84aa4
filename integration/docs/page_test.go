package docs

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

const root = "../.."

// page is a document whose commands are tested.
type page struct {
	name   string // relative to docs
	kind   string // the text of the comment "test", or ""
	script string
}

// pages returns the pages of the tutorial and the how-tos.
func pages(t *testing.T) []page {
	var all []page
	for _, part := range []string{"tutorial", "how-to"} {
		for _, file := range testutil.MustGet(filepath.Glob(filepath.Join(root, "docs", part, "*.md")))(t) {
			p, err := parse(string(testutil.MustGet(os.ReadFile(file))(t)))
			if err != nil {
				t.Fatalf("%s: %v", file, err)
			}
			p.name = part + "/" + filepath.Base(file)
			all = append(all, p)
		}
	}
	return all
}

// parse refuses everything by which a command could escape the test unnoticed.
func parse(text string) (p page, err error) {
	comment := regexp.MustCompile(`^<!-- (test|needs): (.*) -->$`)
	inBlock, runs, marked := false, false, false
	for n, line := range strings.Split(text, "\n") {
		m := comment.FindStringSubmatch(line)
		language, fence := strings.CutPrefix(strings.TrimSpace(line), "```")
		switch {
		case inBlock && fence:
			inBlock = false
		case inBlock:
			if runs {
				p.script += line + "\n"
			}
		case fence && slices.Contains([]string{"", "bash", "shell", "console"}, language):
			return p, fmt.Errorf("line %d: mark commands as sh, and output as text", n+1)
		case fence:
			inBlock, runs, marked = true, language == "sh" && !marked, false
		case m == nil:
			if marked && line != "" {
				return p, fmt.Errorf("line %d: a block must follow the comment needs", n+1)
			}
		case m[1] == "test" && slices.Contains([]string{"guests", "no server", "dist", "migration"}, m[2]):
			p.kind = m[2]
		case m[1] == "needs" &&
			slices.Contains(strings.Fields("docker kubernetes systemd vault pair internet ceph"), m[2]):
			marked = true
		default:
			return p, fmt.Errorf("line %d: unknown comment %s", n+1, line)
		}
	}
	return p, nil
}

func TestPagesSayHowToRunTheirCommands(t *testing.T) {
	if n := len(slices.DeleteFunc(pages(t), func(p page) bool { return p.script == "" })); n < 15 {
		t.Errorf("found %d pages with commands, want at least 15", n)
	}
}

func TestIndexListsEveryPage(t *testing.T) {
	index := string(testutil.MustGet(os.ReadFile(filepath.Join(root, "docs/README.md")))(t))
	for _, part := range []string{"tutorial", "how-to", "reference", "explanation"} {
		for _, e := range testutil.MustGet(os.ReadDir(filepath.Join(root, "docs", part)))(t) {
			if link := "](" + part + "/" + e.Name() + ")"; !strings.Contains(index, link) {
				t.Errorf("docs/README.md has no link to %s/%s", part, e.Name())
			}
		}
	}
}
