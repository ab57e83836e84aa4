// Command manual writes the man pages and the completion scripts of the binary into a directory that is laid out like
// /usr/share. It takes everything from the tree of commands, so a new command or flag needs no change here.
// With -reference it updates the pages of commands and settings in a directory of the documentation instead.
//
// It is not a part of the aureole binary, so that binary needs no man page library.
package main

//go:generate go run . -reference ../../../docs/reference

import (
	"bytes"
	"compress/gzip"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/cli"
)

func main() {
	version := flag.String("version", "", "version of the binary")
	seconds := flag.Int64("time", 0, "date of the pages, in `seconds` since 1970")
	reference := flag.Bool("reference", false, "update commands.md and settings.md")
	flag.Parse()
	if flag.NArg() != 1 {
		fmt.Fprintln(os.Stderr, "usage: manual [-reference] [-version VERSION] [-time SECONDS] DIRECTORY")
		os.Exit(2)
	}
	m := manual{dir: flag.Arg(0), version: *version, date: time.Unix(*seconds, 0).UTC()}
	write := m.writeAll
	if *reference {
		write = m.writeReference
	}
	if err := write(cli.Commands()); err != nil {
		fmt.Fprintln(os.Stderr, "manual:", err)
		os.Exit(1)
	}
}

type manual struct {
	dir, version string
	date         time.Time
}

func (m manual) writeAll(root *cobra.Command) error {
	root.InitDefaultCompletionCmd()
	return errors.Join(
		m.writePages(root),
		m.write("bash-completion/completions/aureole",
			func(w io.Writer) error { return root.GenBashCompletionV2(w, true) }),
		m.write("fish/vendor_completions.d/aureole.fish",
			func(w io.Writer) error { return root.GenFishCompletion(w, true) }),
		m.write("zsh/site-functions/_aureole", root.GenZshCompletion),
	)
}

// writePages writes the page of a command, and those of all commands below it.
func (m manual) writePages(c *cobra.Command) error {
	err := m.write("man/man1/"+pageName(c)+".1.gz", func(w io.Writer) error {
		z := gzip.NewWriter(w)
		_, err := io.WriteString(z, m.page(c))
		return errors.Join(err, z.Close())
	})
	for _, sub := range visible(c) {
		err = errors.Join(err, m.writePages(sub))
	}
	return err
}

func (m manual) write(name string, content func(io.Writer) error) error {
	var b bytes.Buffer
	name = filepath.Join(m.dir, name)
	if err := errors.Join(content(&b), os.MkdirAll(filepath.Dir(name), 0o755)); err != nil {
		return err
	}
	return os.WriteFile(name, b.Bytes(), 0o644)
}
