package cli

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/cmd/internal/remote"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/storage/peer"
)

const findsServer = `

The endpoint and credentials come from the AWS environment variables (AWS_ENDPOINT_URL,
AWS_ACCESS_KEY_ID, AWS_CA_BUNDLE, ...) or from a profile. Without them, the command uses the data
directory's server as its root user.`

// guestCommand holds the state shared by the ssh, tunnel and console commands.
type guestCommand struct {
	*program
	options  remote.Options
	wait     time.Duration
	duration time.Duration // duration of a tunnel
	instance string
	client   *remote.Client
}

func (p *program) newGuestCommand(c *cobra.Command) *guestCommand {
	g := &guestCommand{program: p}
	p.addEndpointFlags(c, &g.options)
	c.Flags().DurationVar(&g.wait, "wait", 3*time.Minute, "how long to wait for an instance that is starting")
	return g
}

// addEndpointFlags adds the flags by which a command finds an endpoint and its keys.
func (p *program) addEndpointFlags(c *cobra.Command, o *remote.Options) {
	c.Long += findsServer
	config.AddFlags(c.Flags(), "data")
	c.Flags().StringVar(&o.Profile, "profile", "", "AWS profile `name`")
	c.Flags().StringVar(&o.Endpoint, "endpoint-url", "", "`URL` of the server")
	o.Local = func() (remote.Local, error) { return p.localServer(c) }
}

func (g *guestCommand) addDurationFlag(c *cobra.Command) {
	c.Flags().DurationVar(&g.duration, "duration", time.Hour, "maximum session duration, up to 12h")
}

// prepare checks the ID of the instance and finds the server.
func (g *guestCommand) prepare(ctx context.Context, instance string) (err error) {
	if ids.Check(ids.Instance, instance) != nil {
		return fmt.Errorf("%w: %q is not an instance ID, such as i-0123456789abcdef0; see aws ec2 describe-instances",
			errUsage, instance)
	}
	g.instance = instance
	g.client, err = remote.New(ctx, g.options)
	return err
}

// whileStarting calls try until the instance has started, or until the time of --wait has passed.
func (g *guestCommand) whileStarting(ctx context.Context, what string, try func() error) error {
	const pause = 2 * time.Second
	for end, told := time.Now().Add(g.wait), false; ; {
		err := try()
		if !remote.Starting(err) || time.Until(end) < pause {
			return err
		}
		if !told {
			told = true
			fmt.Fprintf(g.err, "Waiting for %s to %s ...\r\n", g.instance, what)
		}
		if !peer.Sleep(ctx, pause) {
			return ctx.Err()
		}
	}
}

func (p *program) tunnel() *cobra.Command {
	c := &cobra.Command{
		Use:   "tunnel INSTANCE",
		Short: "Connect standard input and output to the SSH port of an instance",
		Long: `Connect standard input and output to an instance's SSH port through the API endpoint. The instance needs
no public address or security group rule. With these lines in ~/.ssh/config, ssh, scp and rsync accept
an instance ID as the host name:

  Host i-*
      ProxyCommand aureole tunnel %h`,
		Args: args(1, "INSTANCE"),
	}
	g := p.newGuestCommand(c)
	g.addDurationFlag(c)
	port := c.Flags().Int("port", 22, "`port` of the guest: 22 or 3389")
	keyFile := c.Flags().String("send-key", "", "`file` with a public key that --user may log in with for a minute")
	user := c.Flags().String("user", defaultUser, "guest user `name`, for --send-key")
	c.RunE = func(c *cobra.Command, given []string) (err error) {
		ctx := c.Context()
		var key []byte
		if *keyFile != "" {
			if key, err = os.ReadFile(*keyFile); err != nil {
				return err
			}
			if bytes.Contains(key, []byte("PRIVATE KEY")) {
				return fmt.Errorf("%w: %s is a private key; name the file that ends with .pub", errUsage, *keyFile)
			}
		}
		if err := g.prepare(ctx, given[0]); err != nil {
			return err
		}
		var stream *remote.Stream
		err = g.whileStarting(ctx, "accept connections", func() (err error) {
			if key != nil { // resend on each try, because the key may expire before the guest has booted
				if err := g.client.SendKey(ctx, g.instance, *user, string(key)); err != nil {
					return err
				}
			}
			stream, err = g.client.OpenTunnel(ctx, g.instance, *port, g.duration)
			return err
		})
		if err != nil {
			return err
		}
		return g.relay(ctx, stream, false)
	}
	return c
}

// escape is Ctrl-], which leaves a console.
const escape = 0x1d

func (p *program) console() *cobra.Command {
	c := &cobra.Command{
		Use:   "console INSTANCE",
		Short: "Open the serial console of an instance",
		Long: `Open an instance's serial console through the API endpoint. The guest needs no network. Press Ctrl-] to
exit. A new session closes the previous one, and a session lasts at most an hour. If standard input is
not a terminal, the command exits at the end of input, once the guest has been quiet for three seconds.`,
		Args: args(1, "INSTANCE"),
	}
	g := p.newGuestCommand(c)
	c.RunE = func(c *cobra.Command, given []string) error {
		ctx := c.Context()
		if err := g.prepare(ctx, given[0]); err != nil {
			return err
		}
		var stream *remote.Stream
		err := g.whileStarting(ctx, "start", func() (err error) {
			stream, err = g.client.OpenConsole(ctx, g.instance)
			return err
		})
		if err != nil {
			return err
		}
		fd := int(p.in.Fd())
		if !term.IsTerminal(fd) {
			return g.relay(ctx, stream, false)
		}
		fmt.Fprintf(p.err, "Connected to the serial console of %s. Press Enter for a prompt, and Ctrl-] to leave.\n",
			g.instance)
		before, err := term.MakeRaw(fd)
		if err != nil {
			return err
		}
		defer func() {
			_ = term.Restore(fd, before)
			fmt.Fprintln(p.err)
		}()
		return g.relay(ctx, stream, true)
	}
	return c
}

// relay connects standard input and output to a stream until one of them ends. After the end of the input, it continues
// until the guest is quiet, because a WebSocket cannot be closed in one direction.
func (g *guestCommand) relay(ctx context.Context, stream *remote.Stream, withEscape bool) error {
	const quiet = 3 * time.Second
	ctx, leave := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer leave()
	defer stream.Close()
	out := &activeWriter{Writer: g.out, active: make(chan struct{}, 1)}
	ended, inputEnded := make(chan error, 1), make(chan struct{})
	go func() { ended <- stream.CopyTo(out) }()
	go func() { // ends with the process, because nothing interrupts a read of standard input
		defer close(inputEnded)
		for buf := make([]byte, 32<<10); ; {
			n, err := g.in.Read(buf)
			if at := bytes.IndexByte(buf[:n], escape); withEscape && at >= 0 {
				_, _ = stream.Write(buf[:at])
				leave()
				return
			}
			if _, failed := stream.Write(buf[:n]); failed != nil || err != nil {
				return
			}
		}
	}()
	var silence <-chan time.Time
	for waitForInput := inputEnded; ; {
		select {
		case err := <-ended:
			return err
		case <-ctx.Done():
			return nil
		case <-silence:
			// The guest is not quiet if a write is in progress or has just finished.
			if len(out.active) == 0 && !out.busy.Load() {
				return nil
			}
		case <-waitForInput:
			waitForInput = nil
		case <-out.active:
		}
		// Once the input has ended, every event restarts the timer.
		if waitForInput == nil {
			silence = time.After(quiet)
		}
	}
}

// activeWriter wraps a writer and signals its activity, so that relay can tell when the guest is quiet.
type activeWriter struct {
	io.Writer
	active chan struct{} // gets a value after each write
	busy   atomic.Bool   // during a write
}

func (w *activeWriter) Write(p []byte) (int, error) {
	w.busy.Store(true)
	defer w.busy.Store(false)
	n, err := w.Writer.Write(p)
	select {
	case w.active <- struct{}{}:
	default:
	}
	return n, err
}
