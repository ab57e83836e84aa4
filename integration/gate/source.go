package main

import (
	"crypto/sha256"
	"fmt"
	"os/exec"
	"strings"
	"sync"

	"github.com/aureole-cloud/aureole/integration/tier"
)

// source is the commit under test.
type source struct {
	repository, commit string
	files              []string // entries of "git ls-tree": mode, type and object ID, then a tab and the path

	mu sync.Mutex // git can fail when it lists a worktree that another git is still creating
}

func openSource(repository, revision string) (*source, error) {
	s := &source{repository: repository}
	commit, err := s.git("rev-parse", "--verify", revision+"^{commit}")
	if err != nil {
		return nil, fmt.Errorf("find the commit %q: %w", revision, err)
	}
	tree, err := s.git("ls-tree", "-r", "-z", commit)
	if err != nil {
		return nil, err
	}
	s.commit, s.files = commit, strings.Split(tree, "\x00")
	return s, nil
}

func (s *source) git(args ...string) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var stderr strings.Builder
	cmd := exec.Command("git", args...)
	cmd.Dir, cmd.Stderr = s.repository, &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w: %s", strings.Join(args, " "), err, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}

// inputs returns a hash of a suite's command and of the files that it may use. Only documentation is ever left out:
// nearly every suite runs the whole server, and a forgotten dependency would let an untested change pass the gate.
func (s *source) inputs(suite tier.Suite) string {
	hash := sha256.New()
	fmt.Fprintln(hash, suite.Args())
	for _, entry := range s.files {
		_, path, _ := strings.Cut(entry, "\t")
		if suite.Has(tier.Docs) || !isDocumentation(path) {
			fmt.Fprintln(hash, entry)
		}
	}
	return fmt.Sprintf("%.12x", hash.Sum(nil))
}

func isDocumentation(path string) bool {
	return strings.HasPrefix(path, "docs/") || strings.HasSuffix(path, ".md") && !strings.Contains(path, "testdata/")
}
