package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/aureole-cloud/aureole/cmd/internal/cli"
	"github.com/aureole-cloud/aureole/cmd/internal/config"
)

// marker marks the end of a page's handwritten part.
const marker = `<!-- The rest is written by "go generate ./cmd/internal/manual". -->` + "\n"

func (m manual) writeReference(root *cobra.Command) error {
	var commands strings.Builder
	writeCommands(&commands, root)
	return errors.Join(m.update("commands.md", commands.String()), m.update("settings.md", settings()))
}

func (m manual) update(name, generated string) error {
	name = filepath.Join(m.dir, name)
	page, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	head, _, found := strings.Cut(string(page), marker)
	if !found {
		return fmt.Errorf("%s lacks the line %s", name, marker)
	}
	return os.WriteFile(name, []byte(head+marker+generated), 0o644)
}

// settings returns a table for each group of the server's help.
func settings() string {
	var b strings.Builder
	left := config.Settings()
	section := func(title string) {
		fmt.Fprintf(&b, "\n### %s\n\n| setting | default | meaning |\n|---|---|---|\n", title)
	}
	row := func(s config.Setting) {
		name := code("--" + s.Name)
		if s.NoFlag {
			name = code(s.Env())
		}
		if s.Page != "" {
			name = "[" + name + "](" + s.Page + ")"
		}
		fmt.Fprintf(&b, "| %s | %s | %s |\n", name, code(s.Default()), inline(s.Usage))
	}
	for _, g := range cli.FlagGroups() {
		section(g.Title)
		for name := range strings.FieldsSeq(g.Flags) {
			if i := slices.IndexFunc(left, func(s config.Setting) bool { return s.Name == name }); i >= 0 {
				row(left[i])
				left = slices.Delete(left, i, i+1)
			}
		}
	}
	section("Secrets and other settings")
	for _, s := range left {
		row(s)
	}
	return b.String()
}

// writeCommands describes the commands below parent.
func writeCommands(b *strings.Builder, parent *cobra.Command) {
	if parent.HasAvailableSubCommands() {
		b.WriteString("\n| command | purpose |\n|---|---|\n")
	}
	for _, c := range visible(parent) {
		fmt.Fprintf(b, "| [`%s`](#%s) | %s |\n", c.Name(), pageName(c), inline(c.Short))
	}
	for _, c := range visible(parent) {
		level := strings.Repeat("#", len(strings.Fields(c.CommandPath())))
		fmt.Fprintf(b, "\n%s %s\n\n`%s`\n", level, c.CommandPath(), c.UseLine())
		help := strings.TrimSpace(cmp.Or(c.Long, c.Short+".") + "\n\n" + c.Example)
		for paragraph := range strings.SplitSeq(help, "\n\n") {
			if strings.Contains(paragraph, "  ") || strings.Contains(paragraph, "\t") { // has a layout
				fmt.Fprintf(b, "\n```text\n%s\n```\n", paragraph)
			} else {
				fmt.Fprintf(b, "\n%s\n", inline(paragraph))
			}
		}
		writeFlags(b, c)
		writeCommands(b, c)
	}
}

// writeFlags describes the flags of a command, but not those that its parents or the page of settings describe.
func writeFlags(b *strings.Builder, c *cobra.Command) {
	var ofServer, rows []string
	for _, s := range config.Settings() {
		if !s.NoFlag {
			ofServer = append(ofServer, s.Name)
		}
	}
	hasAll := !slices.ContainsFunc(ofServer, func(name string) bool { return c.Flag(name) == nil })
	if hasAll {
		b.WriteString("\nThe command accepts the [server settings](settings.md#all-settings) as flags.\n")
	}
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Hidden || hasAll && slices.Contains(ofServer, f.Name) {
			return
		}
		value, usage := pflag.UnquoteUsage(f)
		name := code(strings.TrimSpace("--" + f.Name + " " + value))
		rows = append(rows, fmt.Sprintf("| %s | %s | %s |\n", name, code(defaultOf(f)), inline(usage)))
	})
	if rows != nil {
		b.WriteString("\n| flag | default | meaning |\n|---|---|---|\n" + strings.Join(rows, ""))
	}
	if c.HasAvailablePersistentFlags() && c.HasAvailableSubCommands() {
		var names []string
		c.PersistentFlags().VisitAll(func(f *pflag.Flag) { names = append(names, code("--"+f.Name)) })
		fmt.Fprintf(b, "\nIts subcommands also accept %s.\n", strings.Join(names, ", "))
	}
}

func code(text string) string {
	if text == "" {
		return ""
	}
	return "`" + strings.ReplaceAll(text, "|", `\|`) + "`"
}

// inline returns plain text as one line of Markdown.
func inline(text string) string {
	return strings.NewReplacer("`", "", "|", `\|`, "<", "&lt;", "*", `\*`, "[", `\[`, "\n", " ").Replace(text)
}
