package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/cmd/internal/server"
)

// ephemeralPrefix is the prefix of the names of the temporary directories of ephemeral servers.
const ephemeralPrefix = "aureole-ephemeral-"

func (p *program) exec() *cobra.Command {
	c := &cobra.Command{
		Use:   "exec [settings] -- COMMAND [ARGUMENT]...",
		Short: "Run a command against a temporary, empty server",
		Long: `Start a temporary server, run a command with the variables from "aureole env", and then delete the
server and all its data. Aureole exits with the command's exit status. The data directory is created
under TMPDIR.

Instances are simulated by default. As root, add --hypervisor libvirt to run virtual machines from the
tiny image; they are deleted too.

  aureole exec -- pytest
  aureole exec -- aureole status
  aureole exec --region eu-west-1 -- sh -c 'aws s3 mb s3://my-bucket && aws s3 ls'

The command accepts the settings of "aureole serve", except --data, --instance-dir and --join.`,
		Args: func(c *cobra.Command, given []string) error {
			if len(given) == 0 {
				return fmt.Errorf("%w: %s -- COMMAND [ARGUMENT]...", errUsage, c.CommandPath())
			}
			return nil
		},
		DisableFlagsInUseLine: true,
	}
	config.AddEphemeralFlags(c.Flags())
	showCommonFlags(c, "region", "hypervisor", "listen", "log-level", "config")
	// Flags after the first argument belong to the command, not to aureole.
	c.Flags().SetInterspersed(false)
	c.RunE = func(c *cobra.Command, command []string) error {
		// The command decides what a signal does, and the server stays until the command has ended.
		caught := make(chan os.Signal, 2)
		signal.Notify(caught, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
		defer signal.Stop(caught)
		return p.withEphemeral(c, func(_ context.Context, s *server.Server, vars []variable) error {
			if aws, err := exec.LookPath("aws"); err == nil {
				dir := filepath.Join(filepath.Dir(s.Data()), "bin")
				if err := wrapCLI(dir, aws); err != nil {
					return err
				}
				vars = append(vars, variable{"PATH", dir + ":" + p.getenv("PATH")})
				if command[0] == "aws" {
					command[0] = filepath.Join(dir, "aws")
				}
			}
			return p.runCommand(command, vars, caught)
		})
	}
	return c
}

// wrapCLI creates dir with a program "aws" that passes the endpoint to the AWS CLI at the given path. Before version
// 2.13, the CLI ignores AWS_ENDPOINT_URL and would call Amazon.
func wrapCLI(dir, path string) error {
	script := fmt.Sprintf("#!/bin/sh\nexec %s ${AWS_ENDPOINT_URL:+--endpoint-url \"$AWS_ENDPOINT_URL\"} \"$@\"\n",
		quote(path, `'\''`))
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "aws"), []byte(script), 0o700)
}

// serveEphemeral prints the variables of an ephemeral server, and serves until a signal arrives.
func (p *program) serveEphemeral(c *cobra.Command) error {
	interrupt, _, stop := signals(c.Context())
	defer stop()
	return p.withEphemeral(c, func(serving context.Context, s *server.Server, vars []variable) error {
		fmt.Fprintf(p.out, "# hypervisor: %s\n# All data is removed when the server stops.\n", s.Hypervisor())
		if err := writeVariables(p.out, "sh", vars); err != nil {
			return err
		}
		select {
		case <-interrupt.Done():
		case <-serving.Done():
		}
		return nil
	})
}

// withEphemeral starts a server on a temporary directory, calls use, and then removes the directory. use's context is
// cancelled if the server fails.
func (p *program) withEphemeral(
	c *cobra.Command, use func(context.Context, *server.Server, []variable) error,
) (err error) {
	dir, remove, err := ephemeralDir(os.TempDir())
	if err != nil {
		return fmt.Errorf("creating a temporary data directory (TMPDIR sets its location): %w", err)
	}
	defer func() { err = errors.Join(err, remove()) }()
	cfg, err := config.LoadEphemeral(c.Flags(), p.environ, dir)
	if err != nil {
		return err
	}
	release, err := reserveNetwork(&cfg)
	if err != nil {
		return err
	}
	defer release()
	defer limitMemory(cfg, p.environ)()
	s, err := server.Open(c.Context(), cfg, p.serverLogger(cfg))
	if err != nil {
		return err
	}
	serving, stop := context.WithCancel(c.Context())
	ended := make(chan error, 1)
	go func() {
		defer stop()
		ended <- s.Run(serving, nil)
	}()
	defer func() {
		stop()
		err = errors.Join(err, <-ended)
	}()
	if err := s.PrepareEphemeral(serving); err != nil {
		return err
	}
	if err := p.prepareGuests(serving, s, dir); err != nil {
		return err
	}
	keys, err := readCredentials(s.Credentials())
	if err != nil {
		return err
	}
	vars, err := variables(keys, s.Info())
	if err != nil {
		return err
	}
	return use(serving, s, append(vars, variable{"AUREOLE_DATA", cfg.Data[0]}))
}

// ephemeralDir creates a temporary directory in parent, and locks it until remove is called. It first removes the
// directories that killed servers of this user have left.
func ephemeralDir(parent string) (dir string, remove func() error, err error) {
	const beforeLock = time.Minute   // a younger directory may belong to a server that is about to lock it
	entries, _ := os.ReadDir(parent) // if that fails, so does MkdirTemp
	for _, e := range entries {
		if !e.IsDir() || !strings.HasPrefix(e.Name(), ephemeralPrefix) {
			continue
		}
		info, err := e.Info()
		// Skip a new directory, unless its record of guests proves that its server got past locking it.
		if err != nil || time.Since(info.ModTime()) < beforeLock && !mayHaveGuests(filepath.Join(parent, e.Name())) {
			continue
		}
		// The lock is free only if the directory's server has exited.
		if remove, err := lockDir(filepath.Join(parent, e.Name())); err == nil {
			_ = remove() // the next start retries
		}
	}
	if dir, err = os.MkdirTemp(parent, ephemeralPrefix); err != nil {
		return "", nil, err
	}
	if remove, err = lockDir(dir); err != nil {
		return "", nil, errors.Join(err, os.Remove(dir))
	}
	return dir, remove, nil
}

// lockDir locks a directory without waiting. remove removes the guests of its server and then the directory, and
// releases the lock. Files in the directory determine what is removed, so lockDir rejects a directory that other users
// can write to.
func lockDir(dir string) (remove func() error, err error) {
	f, err := os.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return nil, err
	}
	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil || int(st.Uid) != os.Geteuid() || st.Mode&0o022 != 0 {
		return nil, errors.Join(fmt.Errorf("other users can write to %s", dir), err, f.Close())
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, errors.Join(fmt.Errorf("locking %s: %w", dir, err), f.Close())
	}
	return func() error {
		if err := purgeGuests(dir); err != nil {
			return errors.Join(err, f.Close())
		}
		return errors.Join(os.RemoveAll(dir), f.Close())
	}, nil
}

// commandError is the failure of the command of "aureole exec". Its status becomes that of the process.
type commandError struct {
	status int
	err    error // why the command did not start, or nil
}

func (e *commandError) Error() string {
	if e.err != nil {
		return e.err.Error()
	}
	return fmt.Sprint("the command exited with status ", e.status)
}

// runCommand runs a command with vars added to the environment, and passes signals on to it. Exit statuses are those of
// a POSIX shell.
func (p *program) runCommand(command []string, vars []variable, caught <-chan os.Signal) error {
	const notExecutable, notFound, killedBy = 126, 127, 128
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = p.in, p.out, p.err
	cmd.Env = slices.DeleteFunc(slices.Clone(p.environ), func(setting string) bool {
		name, _, _ := strings.Cut(setting, "=")
		return name == "AWS_PROFILE" || strings.HasPrefix(name, "AWS_ENDPOINT_URL_") ||
			slices.Contains(conflicting(), name)
	})
	for _, v := range vars {
		cmd.Env = append(cmd.Env, v.name+"="+v.value)
	}
	if err := cmd.Start(); errors.Is(err, exec.ErrNotFound) || errors.Is(err, os.ErrNotExist) {
		return &commandError{notFound, err}
	} else if err != nil {
		return &commandError{notExecutable, err}
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	for {
		select {
		case sig := <-caught:
			// A terminal sends Ctrl-C to the command too, and Terraform takes a second one as an order to abort.
			if sig != os.Interrupt || !inForeground() {
				_ = cmd.Process.Signal(sig) // fails only if the command has ended
			}
		case err := <-ended:
			exit, failed := errors.AsType[*exec.ExitError](err)
			if !failed {
				return err
			}
			if how := exit.Sys().(syscall.WaitStatus); how.Signaled() {
				return &commandError{status: killedBy + int(how.Signal())}
			}
			return &commandError{status: exit.ExitCode()}
		}
	}
}

// inForeground reports whether this process is in the foreground process group of its terminal.
func inForeground() bool {
	tty, err := os.Open("/dev/tty")
	if err != nil {
		return false
	}
	defer tty.Close()
	group, err := unix.IoctlGetInt(int(tty.Fd()), unix.TIOCGPGRP)
	return err == nil && group == unix.Getpgrp()
}
