package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/cmd/internal/config"
)

// FlagGroup is a section of the help: its title, and its space-separated flags in display order.
type FlagGroup struct{ Title, Flags string }

// FlagGroups returns the groups of a server's flags.
func FlagGroups() []FlagGroup {
	return []FlagGroup{
		{"Get started", "data listen hypervisor region config remember ephemeral help help-all"},
		{"Serve remote clients", "tls-self-signed tls-name tls-cert tls-key tls-acme tls-acme-directory " +
			"tls-acme-email trust-plain-http domain website-domain website-listen " +
			"trusted-proxy shared-addresses max-connections"},
		{"Serve the web console", "console-listen console-url console-endpoint console-dir"},
		{"Run instances", "zones instance-dir instance-types host-memory vcpu-overcommit libvirt-socket " +
			"cpu-model machine-type nested-virtualization share-warm-images role-rotation terminated-for " +
			"guest-shutdown-timeout"},
		{"Configure instance networking", "public-addresses ipv6-addresses " +
			"public-routed relay-above host-service host-firewall host-prefix host-connections " +
			"encrypt-overlay guest-reach guest-endpoint public-domain dns-listen dns-name website-address"},
		{"Use several disks and machines", "replicas store-replicas store-dir region-listen " +
			"join compute-only node-name node-zone host-zone " +
			"cluster-address cluster-peers election-timeout host-lease device-timeout index-store erasure-code " +
			"partitions repair-share"},
		{"Configure S3", "s3-dialect default-encryption default-object-ownership block-public-access " +
			"default-transition-size"},
		{"Deliver notifications", "public-url smtp-url smtp-from"},
		{"Restrict and limit accounts", "sigv4-only strict-region sse-c-tls-only egress-addresses oidc-plain-http " +
			"require-mfa remote-admin remote-join-tokens delegate-accounts quota"},
		{"Protect the keys", "key-command"},
		{"Monitor the server", "admin-listen admin-host log-level log-format access-log audit audit-size audit-bucket " +
			"audit-interval pprof"},
		{"Tune", "memory-limit cache-size inline-limit shutdown-timeout delete-grace orphan-grace " +
			"disk-timeout scrub-interval scrub-rate repair-rate journal-interval"},
	}
}

// helpColumns is the width of the short help. The full help has one line for each flag, so that grep finds all of it.
const helpColumns = 120

// showCommonFlags makes --help list only the named flags, and adds --help-all for the others.
func showCommonFlags(c *cobra.Command, names ...string) {
	c.Flags().BoolFunc("help-all", "show the help with all flags", func(value string) error {
		return c.Flags().Set("help", value)
	})
	c.SetUsageFunc(func(c *cobra.Command) error {
		if c.Flags().Changed("help-all") {
			return groupedUsage(c)
		}
		common := pflag.NewFlagSet("", pflag.ContinueOnError)
		common.SortFlags = false
		for _, name := range names {
			common.AddFlag(c.Flag(name))
		}
		_, err := fmt.Fprintf(c.OutOrStderr(), "Usage:\n  %s\n\nCommon flags:\n%s\nRun %q to see all flags.\n",
			c.UseLine(), common.FlagUsagesWrapped(helpColumns), c.CommandPath()+" --help-all")
		return err
	})
}

// groupedUsage prints all flags of a command that starts a server, grouped by task.
func groupedUsage(c *cobra.Command) error {
	var b strings.Builder
	fmt.Fprintf(&b, "Usage:\n  %s\n", c.UseLine())
	var all, shown []string
	c.Flags().VisitAll(func(f *pflag.Flag) { all = append(all, f.Name) })
	// The last group collects the flags that no other group has shown.
	for _, g := range append(FlagGroups(), FlagGroup{"Other", strings.Join(all, " ")}) {
		set := pflag.NewFlagSet(g.Title, pflag.ContinueOnError)
		set.SortFlags = false
		for name := range strings.FieldsSeq(g.Flags) {
			if f := c.Flag(name); f != nil && !slices.Contains(shown, name) {
				set.AddFlag(f)
				shown = append(shown, name)
			}
		}
		if set.HasAvailableFlags() {
			fmt.Fprintf(&b, "\n%s:\n%s", g.Title, set.FlagUsages())
		}
	}
	_, err := fmt.Fprint(c.OutOrStderr(), b.String())
	return err
}

// flagAdvice suggests a replacement for a rejected flag.
func flagAdvice(c *cobra.Command, err error) string {
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		name := unknown.GetSpecifiedName()
		if word, _, _ := strings.Cut(unknown.GetSpecifiedShortnames(), "="); word != "" { // -data for --data
			name = word
		}
		for _, s := range config.Settings() {
			// The --admin-listen flag identifies the commands that take server settings.
			if s.NoFlag && s.Name == name && c.Flag("admin-listen") != nil {
				return "this setting has no flag; set the variable " + s.Env()
			}
		}
		var known []string
		c.Flags().VisitAll(func(f *pflag.Flag) {
			if !f.Hidden {
				known = append(known, f.Name)
			}
		})
		if near := config.Suggest(name, known); near != "" {
			return "did you mean --" + near + "?"
		}
	}
	return "see " + c.CommandPath() + " --help"
}

// sudoHint returns a sudo command to suggest if a command has failed on the files of a server that runs as root, or
// else "". It repeats the arguments only of commands that take no secrets.
func sudoHint(err error, args, environ []string) string {
	denied, ok := errors.AsType[*fs.PathError](err)
	if !errors.Is(err, fs.ErrPermission) || os.Geteuid() == 0 || len(args) == 0 {
		return ""
	}
	line := "sudo " + shellWord(os.Args[0])
	switch {
	case ok && args[0] == "env" && belongsToRoot(denied.Path), args[0] == "status", args[0] == "doctor":
		for _, a := range args {
			line += " " + shellWord(a)
		}
	case args[0] == "env", args[0] == "serve", args[0] == "exec":
		return ""
	default:
		return "If the server runs as root, put sudo before the command."
	}
	if data := variableOf(environ, "AUREOLE_DATA"); data != "" && !strings.Contains(line, " --data") {
		line += " --data " + shellWord(strings.Split(data, ",")[0]) // sudo drops the variable
	}
	if args[0] == "env" && !strings.Contains(line, " --shell") && !strings.Contains(line, " --terraform") {
		line = `eval "$(` + line + `)"`
	}
	return "If the server runs as root, type: " + line
}

// belongsToRoot reports whether root owns a file or, if the file cannot be seen, the nearest directory above it.
func belongsToRoot(path string) bool {
	_, st := nearestExisting(path)
	return st.Uid == 0
}

// variableOf returns the value of an environment variable.
func variableOf(environ []string, name string) (value string) {
	for _, e := range environ {
		if v, ok := strings.CutPrefix(e, name+"="); ok {
			value = v
		}
	}
	return value
}

// shellWord returns s as one word of a shell.
func shellWord(s string) string {
	if plain, _ := regexp.MatchString(`^[\w./:=@,+-]+$`, s); plain {
		return s
	}
	return quote(s, `'\''`)
}

// nearestExisting returns path or, if it cannot be seen, the nearest directory above it that can.
func nearestExisting(path string) (string, unix.Stat_t) {
	var st unix.Stat_t
	for unix.Stat(path, &st) != nil && path != filepath.Dir(path) {
		path = filepath.Dir(path)
	}
	return path, st
}
