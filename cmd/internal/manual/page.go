package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const files = `.SH FILES
.TP
.I /etc/aureole/aureole.yaml
The settings of the packaged service. The commands of /usr/bin/aureole manage that server, unless ./data is a data
directory or another server is named by \-\-data or \-\-config.
.TP
.I /var/lib/aureole
Its data and keys.
.TP
.I /usr/share/aureole/guests.conf
A drop-in for aureole.service that lets it run real guests.
`

func pageName(c *cobra.Command) string { return strings.ReplaceAll(c.CommandPath(), " ", "-") }

// visible returns the commands below c that its help lists.
func visible(c *cobra.Command) []*cobra.Command {
	return slices.DeleteFunc(slices.Clone(c.Commands()), func(c *cobra.Command) bool { return !c.IsAvailableCommand() })
}

// page returns the page of a command in the language of man(7).
func (m manual) page(c *cobra.Command) string {
	var b strings.Builder
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.AddFlagSet(c.LocalFlags())
	flags.AddFlagSet(c.InheritedFlags())

	fmt.Fprintf(&b, ".TH %s 1 %s \"Aureole %s\" \"Aureole Manual\"\n.nh\n.ad l\n",
		escape(strings.ToUpper(pageName(c))), m.date.Format(time.DateOnly), escape(m.version))
	fmt.Fprintf(&b, ".SH NAME\n%s \\- %s\n", escape(pageName(c)), escape(c.Short))
	fmt.Fprintf(&b, ".SH SYNOPSIS\n%s\n", escape(c.UseLine()))
	if c.HasAvailableSubCommands() {
		fmt.Fprintf(&b, ".br\n%s COMMAND\n", escape(c.CommandPath()))
	}
	b.WriteString(".SH DESCRIPTION\n" + paragraphs(cmp.Or(c.Long, c.Short+".")))
	if c.Example != "" {
		b.WriteString(".SH EXAMPLES\n" + paragraphs(c.Example))
	}
	if c.HasAvailableSubCommands() {
		b.WriteString(".SH COMMANDS\n")
	}
	for _, sub := range visible(c) {
		fmt.Fprintf(&b, ".TP\n.BR %s (1)\n%s\n", escape(pageName(sub)), escape(sub.Short))
	}
	if flags.HasAvailableFlags() {
		b.WriteString(".SH OPTIONS\n")
	}
	flags.VisitAll(func(f *pflag.Flag) { b.WriteString(option(f)) })
	if c.HasParent() {
		fmt.Fprintf(&b, ".SH SEE ALSO\n.BR %s (1)\n", escape(pageName(c.Parent())))
	} else {
		b.WriteString(files)
	}
	return b.String()
}

func option(f *pflag.Flag) string {
	if f.Hidden {
		return ""
	}
	name := "--" + f.Name
	if f.Shorthand != "" {
		name = "-" + f.Shorthand + ", " + name
	}
	value, usage := pflag.UnquoteUsage(f)
	if d := defaultOf(f); d != "" {
		usage += "; default: " + d
	}
	return fmt.Sprintf(".TP\n\\fB%s\\fR \\fI%s\\fR\n%s\n", escape(name), escape(value), escape(usage))
}

// defaultOf returns the default of a flag, or "" if that is the zero of its type.
func defaultOf(f *pflag.Flag) string {
	if slices.Contains([]string{"false", "0", "0s"}, f.DefValue) {
		return ""
	}
	return strings.Trim(f.DefValue, "[]")
}

// paragraphs converts a help text. Indented lines keep their layout, and all others are filled.
func paragraphs(text string) string {
	var b strings.Builder
	for line := range strings.SplitSeq(text, "\n") {
		switch {
		case strings.TrimSpace(line) == "":
			b.WriteString(".PP\n")
		case line[0] == ' ' || line[0] == '\t':
			b.WriteString(".nf\n" + escape(line) + "\n.fi\n")
		default:
			b.WriteString(escape(line) + "\n")
		}
	}
	return b.String()
}

// escape keeps roff from reading a line as a request, and from changing characters that users copy into a shell.
func escape(line string) string {
	var b strings.Builder
	if strings.HasPrefix(line, ".") {
		b.WriteString(`\&`)
	}
	special := map[rune]string{'\\': `\e`, '-': `\-`, '\'': `\(aq`, '`': `\(ga`, '~': `\(ti`, '^': `\(ha`}
	for _, r := range line {
		if r > '~' {
			fmt.Fprintf(&b, `\[u%04X]`, r)
		} else {
			b.WriteString(cmp.Or(special[r], string(r)))
		}
	}
	return b.String()
}
