package lint

import (
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

// MaxPageBytes is the size above which a documentation page must be split. Aim at 20,000 or less.
const MaxPageBytes = 22_000

// generatedPages consist mostly of tables that a program writes, and may be of any size.
var generatedPages = []string{
	"docs/reference/cloudformation-types.md", "docs/reference/commands.md", "docs/reference/ec2-actions.md",
}

var (
	codeBlock   = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	codeSpan    = regexp.MustCompile("`[^`]*`")
	heading     = regexp.MustCompile(`(?m)^#+ (.*)$`)
	localLink   = regexp.MustCompile(`\]\(([^):\s]+)\)`)
	notInAnchor = regexp.MustCompile(`[^\pL\pN_ -]`)
	// unseen matches text that is not rendered: link targets and HTML comments.
	unseen   = regexp.MustCompile(`\]\([^)]*\)|<!--.*?-->`)
	longWord = regexp.MustCompile(`[\w-]{7,}`)
)

// Document checks the size and the links of a Markdown file, and that a page for users names no commit.
func Document(repository fs.FS, name string) ([]Finding, error) {
	text, err := fs.ReadFile(repository, name)
	if err != nil {
		return nil, err
	}
	var found []Finding
	if len(text) > MaxPageBytes && !slices.Contains(generatedPages, name) {
		found = append(found, Finding{name, fmt.Sprintf("has %d bytes; divide it by what readers look for", len(text))})
	}
	prose := codeSpan.ReplaceAllString(codeBlock.ReplaceAllString(string(text), ""), "")
	for _, m := range localLink.FindAllStringSubmatch(prose, -1) {
		target := path.Join(path.Dir(name), m[1])
		if m[1][0] == '#' {
			target = name + m[1]
		}
		if err := resolve(repository, target); err != nil {
			found = append(found, Finding{name, fmt.Sprintf("links to %s: %v", m[1], err)})
		}
	}
	if forUsers(name) {
		shown := unseen.ReplaceAllString(codeBlock.ReplaceAllString(string(text), ""), "")
		for _, w := range longWord.FindAllString(shown, -1) {
			if isCommit(w) {
				found = append(found, Finding{name, "names the commit " + w + "; name a version, or leave it out"})
			}
		}
	}
	return found, nil
}

// forUsers reports whether a page is for users. The others are for developers, or are about particular commits.
func forUsers(name string) bool {
	aboutCommits := []string{
		"CONTRIBUTING.md", "docs/reference/development-builds.md", "docs/explanation/test-results.md",
	}
	if slices.Contains(aboutCommits, name) || strings.HasPrefix(name, "docs/decisions/") {
		return false
	}
	return path.Dir(name) == "." || strings.HasPrefix(name, "docs/") || strings.HasPrefix(name, "examples/")
}

// isCommit reports whether a word looks like an abbreviated or full Git commit hash.
func isCommit(word string) bool {
	const digits, letters = "0123456789", "abcdef"
	return (len(word) <= 12 || len(word) == 40) && strings.Trim(word, digits+letters) == "" &&
		strings.ContainsAny(word, digits) && strings.ContainsAny(word, letters) && word != "ed25519"
}

// resolve returns an error unless the repository has FILE or FILE#ANCHOR. Anchors are named as by GitHub.
func resolve(repository fs.FS, target string) error {
	file, anchor, _ := strings.Cut(target, "#")
	if anchor == "" {
		_, err := fs.Stat(repository, file)
		return err
	}
	text, err := fs.ReadFile(repository, file)
	if err != nil {
		return err
	}
	for _, m := range heading.FindAllStringSubmatch(codeBlock.ReplaceAllString(string(text), ""), -1) {
		if anchor == strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-") {
			return nil
		}
	}
	return fmt.Errorf("%s has no such heading", file)
}
