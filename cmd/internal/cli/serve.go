package cli

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/aureole-cloud/aureole/cmd/internal/buildinfo"
	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/cmd/internal/server"
	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/platform"
)

func (p *program) serve() *cobra.Command {
	c := &cobra.Command{
		Use:   "serve",
		Short: "Run the server",
		Long: `Run the server. By default it stores its data in ./data and listens on 127.0.0.1:9000.

You can give each setting as a flag, as the environment variable shown next to it, or under the flag's
name in the --config YAML file. Flags override the environment, which overrides the file. Without a
file, the server reuses the addresses, hypervisor and region from its last start.

  aureole serve                                             # S3 and IAM on this machine
  sudo aureole serve --hypervisor libvirt                   # with virtual machines
  aureole serve --listen 0.0.0.0:9000 --tls-self-signed     # for remote clients`,
		Args: args(0, ""),
	}
	config.AddFlags(c.Flags())
	ephemeral := c.Flags().Bool("ephemeral", false, "run a temporary test server on free ports with simulated "+
		"instances, print the variables for AWS tools, and delete all data on exit")
	inspect := c.Flags().Bool("inspect", false, `check the settings, and print those that "make run" needs`)
	c.Flag("inspect").Hidden = true
	showCommonFlags(c, "data", "listen", "console-listen", "admin-listen", "hypervisor", "region", "config",
		"tls-self-signed", "tls-cert", "tls-key", "join", "ephemeral")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if *ephemeral && !*inspect {
			return p.serveEphemeral(c)
		}
		cfg, memory, err := config.LoadServed(c.Flags(), p.environ)
		if err != nil {
			return err
		}
		if *inspect {
			return printInspection(p.out, cfg, *ephemeral)
		}
		return p.serveUntilSignal(c.Context(), cfg, memory)
	}
	return c
}

func (p *program) serveUntilSignal(ctx context.Context, cfg config.Config, memory config.Memory) error {
	if !platform.Linux {
		return errors.New(`a persistent server requires Linux; use "aureole serve --ephemeral" or "aureole exec"`)
	}
	defer limitMemory(cfg, p.environ)()
	log, endQuiet := p.startLogger(cfg)
	defer endQuiet()
	// Handle signals from here on, so that a slow start can be interrupted.
	ctx, force, stop := signals(ctx)
	defer stop()
	for {
		err := p.runServer(ctx, force, cfg, memory, log, endQuiet)
		// ErrSetAside means that the node has moved its corrupt metadata store aside, and can fetch a new one.
		if !errors.Is(err, datadir.ErrSetAside) || ctx.Err() != nil {
			return err
		}
		log.Error("restarting to fetch the metadata store from the other nodes; check the disk", "err", err)
		time.Sleep(time.Second) // avoid a tight loop if the disk keeps corrupting the metadata store
	}
}

func (p *program) runServer(
	ctx context.Context, force <-chan struct{}, cfg config.Config, memory config.Memory, log *slog.Logger,
	endQuiet func(),
) error {
	if len(memory.Recalled) > 0 {
		log.Info("using the settings saved at the last start; --remember=false discards them",
			"settings", strings.Join(memory.Recalled, " "))
	}
	started := p.reportStart()
	s, err := server.Open(ctx, cfg, log)
	started(err)
	if err != nil {
		return memory.Explain(err)
	}
	if err := s.Dir().Remember(memory.Next); err != nil { // the disk may be full, and the server is needed to empty it
		log.Warn("cannot save the settings in the data directory", "err", err)
	}
	info := s.Info()
	log.Info("serving", "endpoint", info.Endpoint, "admin", info.Admin, "region", info.Region,
		"console", info.Console,
		"data", strings.Join(cfg.Data, ","), "version", buildinfo.Read().Version)
	serving, stop := context.WithCancel(ctx)
	var greeting sync.WaitGroup
	greeting.Go(func() {
		p.printNextSteps(serving, s, cfg, memory, log)
		endQuiet()
	})
	err = s.Run(ctx, force)
	stop()
	greeting.Wait()
	p.reportRunningGuests(context.WithoutCancel(ctx), s, cfg, log)
	return err
}

// signals returns a context that the first SIGINT, SIGTERM or SIGHUP cancels, and a channel that the second one closes.
// A third one ends the process at once. SIGPWR cancels the context with server.ErrHostShutdown, and does not count
// toward the three.
func signals(parent context.Context) (ctx context.Context, force <-chan struct{}, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	forced := make(chan struct{})
	caught := make(chan os.Signal, 3)
	signal.Notify(caught, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, platform.SignalPower)
	done := make(chan struct{})
	go func() {
		for stopping := false; ; {
			select {
			case <-done:
				return
			case sig := <-caught:
				switch {
				case sig == platform.SignalPower:
					cancel(server.ErrHostShutdown)
				case !stopping:
					stopping = true
					cancel(nil)
				default:
					close(forced)
					signal.Stop(caught)
					return
				}
			}
		}
	}()
	return ctx, forced, func() { signal.Stop(caught); close(done); cancel(nil) }
}

func orOff(s string) string {
	if s == "" {
		return "off"
	}
	return s
}

func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}
