package testutil

import (
	"os"
	"slices"
	"strings"
)

// ShellCommands returns the blocks of shell commands of a Markdown page, joined by the title of their section. It omits
// a block after a line "<!-- needs: X -->", unless have names X.
func ShellCommands(page string, have ...string) (map[string]string, error) {
	text, err := os.ReadFile(page)
	commands := map[string]string{}
	var title, previous string
	var inBlock bool
	for line := range strings.Lines(string(text)) {
		switch {
		case strings.HasPrefix(line, "```"):
			need, needs := strings.CutPrefix(previous, "<!-- needs: ")
			inBlock = line == "```sh\n" && (!needs || slices.Contains(have, strings.TrimSuffix(need, " -->\n")))
		case inBlock:
			commands[title] += line
		case strings.HasPrefix(line, "## "):
			title = strings.TrimSpace(line[3:])
		}
		previous = line
	}
	return commands, err
}
