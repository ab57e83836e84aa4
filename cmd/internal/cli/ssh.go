package cli

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/crypto/ssh"

	"github.com/aureole-cloud/aureole/cmd/internal/remote"
)

// defaultUser is the default of "aws ec2-instance-connect ssh", and a user of the tiny image.
const defaultUser = "ec2-user"

// exitStatus makes the process exit with a status and without a message.
type exitStatus int

// sshFailed is the status of ssh for its own errors.
const sshFailed exitStatus = 255

func (e exitStatus) Error() string { return fmt.Sprint("exit status ", int(e)) }

func (p *program) ssh() *cobra.Command {
	c := &cobra.Command{
		Use:   "ssh [USER@]INSTANCE [-- [SSH OPTIONS] [COMMAND]]",
		Short: "Log in to an instance with ssh",
		Long: `Run ssh through a tunnel to the API endpoint. The instance needs no public address or security group
rule.

  aureole ssh i-0123456789abcdef0                             # a shell
  aureole ssh root@i-0123456789abcdef0 -- uname -a            # a command
  aureole ssh admin@i-0123456789abcdef0 -i key.pem            # with the instance's key pair
  aureole ssh i-0123456789abcdef0 -- -N -L 8080:localhost:80  # port forwarding

Without -i, the command generates a key that the guest accepts for one minute. The tiny image supports
such keys; other images need -i and their user name. The default user is ` + defaultUser + `.
The exit status is that of ssh.`,
		Args: func(c *cobra.Command, given []string) error {
			if len(given) == 0 || c.ArgsLenAtDash() == 0 {
				return fmt.Errorf("%w: aureole %s", errUsage, c.Use)
			}
			return nil
		},
	}
	g := p.newGuestCommand(c)
	g.addDurationFlag(c)
	identity := c.Flags().StringP("identity", "i", "", "private key `file` that the guest accepts")
	login := c.Flags().StringP("user", "l", "", "guest user `name`")
	c.RunE = func(c *cobra.Command, given []string) error {
		ctx, stop := signal.NotifyContext(c.Context(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
		defer stop()
		// Without USER@, at is -1 and the whole argument is the instance ID.
		at := strings.LastIndexByte(given[0], '@')
		if err := g.prepare(ctx, given[0][at+1:]); err != nil {
			return err
		}
		line := parseSSHArguments(given[1:])
		user := cmp.Or(line.values['l'], *login, given[0][:max(at, 0)], defaultUser)
		proxy, err := g.proxyCommand(c)
		if err != nil {
			return err
		}
		key, temporary := *identity, *identity == "" && line.values['i'] == ""
		if temporary {
			dir, err := os.MkdirTemp("", "aureole-ssh-")
			if err != nil {
				return err
			}
			defer os.RemoveAll(dir)
			key = filepath.Join(dir, "key")
			if err := g.sendNewKey(ctx, key, user); err != nil {
				return err
			}
			// ssh replaces %r with the remote user name.
			proxy += " --user '%r' --send-key " + proxyArgument(key+".pub")
		}
		// ssh takes the first value of an option, so the user's options come first.
		options := append(line.options,
			"-l", user, "-o", "ProxyCommand="+proxy, "-o", "StrictHostKeyChecking=accept-new")
		if key != "" {
			options = append(options, "-i", key)
		}
		err = p.runSSH(ctx, slices.Concat(options, []string{"--", g.instance}, line.command))
		if temporary && errors.Is(err, sshFailed) && ctx.Err() == nil {
			fmt.Fprintln(p.err, "If the guest refused the key: only a current tiny image accepts temporary keys. For "+
				"other images, run aureole ssh USER@INSTANCE -i KEY with the instance's key pair.")
		}
		return err
	}
	return c
}

// sshArguments are the arguments of ssh without the destination.
type sshArguments struct {
	options, command []string
	values           map[byte]string // the first value of each option that has one
}

func parseSSHArguments(all []string) sshArguments {
	// These are the option letters of ssh that take a value.
	const withValue = "BbcDEeFIiJLlmOoPpQRSWw"
	a, n := sshArguments{values: map[byte]string{}}, 0
	for ; n < len(all) && strings.HasPrefix(all[n], "-") && all[n] != "--"; n++ {
		if at := strings.IndexAny(all[n], withValue); at > 0 {
			letter, value := all[n][at], all[n][at+1:]
			if value == "" && n+1 < len(all) {
				n++
				value = all[n]
			}
			a.values[letter] = cmp.Or(a.values[letter], value)
		}
	}
	a.options, a.command = slices.Clone(all[:n]), all[n:]
	if n < len(all) && all[n] == "--" {
		a.command = all[n+1:]
	}
	return a
}

// proxyCommand returns the command line of a tunnel to the same server, for ssh's option ProxyCommand.
func (g *guestCommand) proxyCommand(c *cobra.Command) (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	command := proxyArgument(self) + " tunnel " + g.instance + " --port %p"
	for _, name := range []string{"profile", "endpoint-url", "wait", "duration"} {
		if f := c.Flags().Lookup(name); f.Changed {
			command += " " + proxyArgument("--"+name+"="+f.Value.String())
		}
	}
	if c.Flags().Changed("data") {
		dir, _, err := g.dataDir(c)
		return command + " " + proxyArgument("--data="+dir), err
	}
	return command, nil
}

// proxyArgument protects s from ssh, which replaces percent signs, and from the shell.
func proxyArgument(s string) string { return quote(strings.ReplaceAll(s, "%", "%%"), `'\''`) }

// sendNewKey writes a new key to file and file.pub, and sends the public key. The tunnel sends the key too, but failing
// here gives one clear error, without a second one from ssh.
func (g *guestCommand) sendNewKey(ctx context.Context, file, user string) error {
	_, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		return err
	}
	block, err := ssh.MarshalPrivateKey(private, "")
	if err != nil {
		return err
	}
	public, err := ssh.NewPublicKey(private.Public())
	if err != nil {
		return err
	}
	line := ssh.MarshalAuthorizedKey(public)
	if err := errors.Join(os.WriteFile(file, pem.EncodeToMemory(block), 0o600),
		os.WriteFile(file+".pub", line, 0o600)); err != nil {
		return err
	}
	err = g.whileStarting(ctx, "start", func() error { return g.client.SendKey(ctx, g.instance, user, string(line)) })
	if e, ok := errors.AsType[*remote.Exception](err); ok && e.Type == "AccessDeniedException" {
		return fmt.Errorf("%w; with -i and a key that the guest knows, no key is sent", err)
	}
	return err
}

// runSSH runs ssh until it ends or ctx is done.
func (p *program) runSSH(ctx context.Context, arguments []string) error {
	cmd := exec.CommandContext(ctx, "ssh", arguments...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.Env = p.in, p.out, p.err, p.environ
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // so that ssh restores the terminal
	err := cmd.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exitStatus(exit.ExitCode()) & sshFailed // maps -1, after a signal, to 255
	} else if errors.Is(err, exec.ErrNotFound) {
		return errors.New("ssh was not found; install the OpenSSH client (Debian: openssh-client)")
	}
	return err
}
