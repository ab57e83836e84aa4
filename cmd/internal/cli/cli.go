// Package cli implements the commands of the binary. It parses the command line, calls the code that does the work,
// and prints the result.
//
// Only results are written to standard output. An error is one line on standard error that says what to do. The exit
// status tells the class of the error (see the constants).
//
// Commands for a running server use its admin API, through the socket in the data directory or at an endpoint.
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/buildinfo"
	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/cmd/internal/server"
	"github.com/aureole-cloud/aureole/storage/backup"
	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/platform"
	"github.com/aureole-cloud/aureole/storage/recovery"
)

// Exit statuses.
const (
	ExitOK      = 0
	ExitFailure = 1 // the operation failed
	ExitUsage   = 2 // the command line or the configuration is invalid
	ExitInUse   = 3 // another process uses the data directory
	ExitSchema  = 4 // the data directory is from a newer version, or is not a data directory
	ExitForced  = 5 // a second signal ended the shutdown early
	ExitSkipped = 6 // a migration finished, but skipped some items
)

// program holds the state shared by all commands.
type program struct {
	environ []string
	in      *os.File
	out     io.Writer
	err     *os.File
	network platform.Network
}

// Main runs the command line and returns its exit status.
func Main(args, environ []string, in, out, stderr *os.File) int {
	return MainOn(platform.Network{}, args, environ, in, out, stderr)
}

// MainOn is like Main. Commands use the given network for the admin socket and for backups.
func MainOn(network platform.Network, args, environ []string, in, out, stderr *os.File) int {
	p := &program{environ: environ, in: in, out: out, err: stderr, network: network}
	root := p.root()
	root.SetArgs(args)
	root.SetIn(in)
	root.SetOut(out)
	root.SetErr(stderr)
	err := root.ExecuteContext(context.Background())
	if err == nil {
		return ExitOK
	}
	if quiet, ok := errors.AsType[exitStatus](err); ok {
		return int(quiet)
	}
	fmt.Fprintf(stderr, "aureole: %v\n", err)
	if hint := hintFor(err); hint != "" {
		fmt.Fprintf(stderr, "%s\n", hint)
	}
	if hint := sudoHint(err, args, environ); hint != "" {
		fmt.Fprintf(stderr, "%s\n", hint)
	}
	return status(err)
}

func (p *program) root() *cobra.Command {
	root := &cobra.Command{
		Use:           "aureole",
		Short:         "Your own AWS region in one process",
		Long:          "Aureole runs AWS-compatible services on your own hardware, including S3 on local disks and EC2 on KVM.",
		SilenceUsage:  true,
		SilenceErrors: true,
		Args:          args(0, ""),
	}
	// Avoid cobra's built-in version flag and SetVersionTemplate: once text/template is linked, the linker keeps every
	// exported method of every type, which makes the binary much larger.
	version := root.Flags().BoolP("version", "v", false, "print the version")
	root.RunE = func(c *cobra.Command, _ []string) error {
		if !*version {
			return c.Help()
		}
		_, err := fmt.Fprintln(c.OutOrStdout(), buildinfo.Read().String())
		return err
	}
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		return fmt.Errorf("%w: %w; %s", errUsage, err, flagAdvice(c, err))
	})
	group := func(title string, commands ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title})
		for _, c := range commands {
			c.GroupID = title
		}
		root.AddCommand(commands...)
	}
	group("Start and use a server:", p.serve(), p.signIn(), p.env(), p.exec(), p.image(), p.enableInstances())
	group("Connect to an instance:", p.ssh(), p.console(), p.tunnel())
	group("Troubleshoot:", p.status(), p.trace(), p.doctor(), p.removeGuests())
	group("Manage accounts, disks and nodes:", p.admin(), p.usage(), p.ring(), p.cluster(), p.index())
	group("Protect and recover data:", p.backup(), p.restore(), p.repair(), p.rebuild(), p.region(), p.backupBucket())
	group("Migrate from another system:", p.migrate())
	root.AddCommand(p.version(), p.fence(), p.acl(), p.serveLikeMinIO(), p.minioProgram())
	return root
}

// errUsage is wrapped by errors of the command line.
var errUsage = errors.New("usage")

// args checks the number of arguments. Its errors wrap errUsage.
func args(n int, names string) cobra.PositionalArgs {
	return func(c *cobra.Command, given []string) error {
		if len(given) == n {
			return nil
		}
		if c.HasSubCommands() && len(given) > n {
			return unknownCommand(c, given[0])
		}
		if n == 0 {
			return fmt.Errorf("%w: %s takes no arguments, got %s", errUsage, c.CommandPath(), strings.Join(given, " "))
		}
		return fmt.Errorf("%w: %s %s", errUsage, c.CommandPath(), names)
	}
}

// unknownCommand returns the error for an unknown command. It names the most similar command and says how to list all
// of them.
func unknownCommand(c *cobra.Command, name string) error {
	const far = 2 // maximum edit distance
	c.SuggestionsMinimumDistance = far
	if near := c.SuggestionsFor(name); len(near) > 0 {
		return fmt.Errorf("%w: %s has no command %q; did you mean %q?", errUsage, c.CommandPath(), name, near[0])
	}
	return fmt.Errorf("%w: %s has no command %q; see %s --help", errUsage, c.CommandPath(), name, c.CommandPath())
}

func status(err error) int {
	if failed, ok := errors.AsType[*commandError](err); ok {
		return failed.status
	}
	switch {
	case errors.Is(err, server.ErrForced):
		return ExitForced
	case errors.Is(err, datadir.ErrInUse):
		return ExitInUse
	case errors.Is(err, datadir.ErrNewerSchema), errors.Is(err, datadir.ErrForeign),
		errors.Is(err, backup.ErrNewerFormat),
		errors.Is(err, cluster.ErrNewerVersion), errors.Is(err, kv.ErrOlderVersion):
		return ExitSchema
	case errors.Is(err, errUsage), errors.Is(err, config.ErrInvalid):
		return ExitUsage
	}
	return ExitFailure
}

// hintFor returns advice about an error, or an empty string if the error's own text is enough.
func hintFor(err error) string {
	var network *net.OpError
	var name *net.DNSError
	switch {
	case errors.Is(err, backup.ErrFull):
		return "Remove old backups with aureole backup prune, or choose another backup destination; the next attempt " +
			"reuses the data already written."
	case errors.Is(err, datadir.ErrInUse) && !errors.Is(err, errStillRunning):
		return "Stop the other server, or give this one its own --data directory."
	case errors.Is(err, recovery.ErrUnrepairable):
		return "Run \"aureole rebuild DIR...\", or restore a backup with \"aureole restore\". Nothing was removed."
	case errors.Is(err, datadir.ErrSetAside):
		return "Start the server again; it fetches its metadata store from the other nodes."
	case errors.Is(err, local.ErrDamaged), errors.Is(err, local.ErrEmpty), errors.Is(err, datadir.ErrOtherStore):
		return "No data was removed. Run \"aureole repair DIR\" on the data directory to see what can be saved, " +
			"\"aureole rebuild DIR...\" to rebuild the metadata from the data disks, or " +
			"restore a backup with \"aureole restore\"."
	case errors.Is(err, datadir.ErrNewerSchema), errors.Is(err, backup.ErrNewerFormat):
		return "Use a newer version of Aureole; nothing was changed."
	case errors.Is(err, syscall.EADDRINUSE):
		return "Another process is listening on that address; choose another address with --listen or --admin-listen."
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return "This host does not have that address; choose one of its own, or 0.0.0.0:PORT for all of them."
	case errors.As(err, &name):
		return "Choose an address of this host, such as 127.0.0.1:9000, or 0.0.0.0:9000 for all of them."
	case errors.As(err, &network) && network.Net == "tcp" && errors.Is(err, fs.ErrPermission):
		return "Ports below 1024 require root or CAP_NET_BIND_SERVICE; choose another address with --listen."
	case errors.Is(err, fs.ErrPermission):
		return fmt.Sprintf("This runs as user %d; run it as the user that owns the directory, or specify another one "+
			"with --data.", os.Geteuid())
	case errors.Is(err, syscall.ENOTDIR):
		return "The data directory must be a directory; specify one with --data."
	case errors.Is(err, syscall.EROFS):
		return "The file system is mounted read-only; specify a directory on another one with --data."
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, kv.ErrNoSpace), errors.Is(err, blob.ErrNoSpace):
		return "Free space on the data directory's disk, or specify a directory on another one with --data; 256 MiB " +
			"are reserved for deletes."
	}
	return ""
}

// interrupted returns a context that SIGINT and SIGTERM cancel. It is for commands that call a server.
func interrupted(ctx context.Context) (context.Context, context.CancelFunc) {
	return signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
}
