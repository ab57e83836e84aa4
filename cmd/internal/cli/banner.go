package cli

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/cmd/internal/buildinfo"
	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/cmd/internal/server"
	"github.com/aureole-cloud/aureole/core/base/controller"
)

// printNextSteps prints the startup banner if the output is a terminal, and warns about guests abandoned by other
// servers on this machine.
func (p *program) printNextSteps(
	ctx context.Context, s *server.Server, cfg config.Config, memory config.Memory, log *slog.Logger,
) {
	if isTerminal(p.out) {
		// Give the hypervisor a moment to start, so that the banner can show its state.
		for end := time.Now().Add(quietStart); s.HostStarting() && time.Now().Before(end); {
			if !controller.Sleep(ctx, 10*time.Millisecond) {
				return
			}
		}
		fmt.Fprint(p.out, p.banner(ctx, s, cfg, memory))
	} else if cfg.Hypervisor != "libvirt" {
		return
	}
	for _, left := range abandoned(ctx, guestsOfMachine(ctx, cfg), s.Dir().ID()) {
		log.Warn(left.What, "advice", left.Fix)
	}
}

// banner returns the text for a user who starts the server on a terminal.
func (p *program) banner(ctx context.Context, s *server.Server, cfg config.Config, memory config.Memory) string {
	var b strings.Builder
	info, data := s.Info(), s.Data()
	row := func(name, value string) { fmt.Fprintf(&b, "  %-11s %s\n", name, value) }
	fmt.Fprintf(&b, "\n  Aureole %s is serving.\n\n", buildinfo.Read().Version)
	row("endpoint", info.Endpoint+"   (region "+info.Region+")")
	if info.Console != "" {
		// The banner goes only to a terminal, so no log has the link.
		if link, err := s.SignInLink(ctx); err == nil {
			row("console", link)
			row("", "(signs you in as the root user, once; for a new link: aureole sign-in)")
		} else { // such as during an upgrade; "aureole sign-in" shows the reason
			row("console", info.Console)
		}
	}
	if s.Dir().Fresh() {
		data += "   (new; if you expected data here, stop and mount its disk)"
	}
	row("data", data)
	row("hypervisor", s.Hypervisor())
	// Recalled lists the settings reused from the last start.
	if len(memory.Recalled) > 0 {
		row("remembered", strings.Join(memory.Recalled, " "))
	}
	for _, w := range s.HostWarnings() {
		row("attention", w)
	}
	// Only root can read the directory of a server that was started by sudo.
	self := shellWord(os.Args[0])
	admin, flag := self, dataFlag(s.Data())
	if os.Geteuid() == 0 && variableOf(p.environ, "SUDO_USER") != "" {
		admin = "sudo " + self
	}
	fmt.Fprintf(&b, `
  In another shell, in this directory:
    eval "$(%[1]s env%[2]s)"
    aws s3 mb s3://my-bucket && aws s3 cp /etc/os-release s3://my-bucket/
    %[1]s status%[2]s
`, admin, flag)
	if cfg.Hypervisor != "libvirt" {
		return b.String() + "\n  Ctrl-C stops the server.\n\n"
	}
	fmt.Fprintf(&b, `
  A virtual machine:
    ami=$(%s image tiny%s)
    id=$(aws ec2 run-instances --image-id $ami --instance-type t3.nano --query 'Instances[0].InstanceId' --output text)
    aws ec2 wait instance-status-ok --instance-ids $id && %s ssh $id

  Ctrl-C stops the server; guests run on.

`, admin, flag, self)
	return b.String()
}

// dataFlag returns the --data flag that commands need for a directory, or an empty string for the default directory.
func dataFlag(dir string) string {
	// Validate also makes the default directory absolute.
	if def := config.Default(); def.Validate() == nil && def.Data[0] == dir {
		return ""
	}
	return " --data " + shellWord(dir)
}

// reportRunningGuests reports the guests that a server which has stopped leaves running.
func (p *program) reportRunningGuests(ctx context.Context, s *server.Server, cfg config.Config, log *slog.Logger) {
	if cfg.Hypervisor != "libvirt" {
		return
	}
	running := 0
	for _, g := range guestsOfMachine(ctx, cfg) {
		if g.Owner == s.Dir().ID() && g.Running {
			running++
		}
	}
	switch {
	case running == 0:
	case isTerminal(p.out):
		fmt.Fprintf(p.out, `
  The server has stopped. Guests that run on: %d. They have no DNS and no metadata until it is started again.
  To power them off instead, as root: %s remove-guests%s

`, running, shellWord(os.Args[0]), dataFlag(s.Data()))
	default:
		log.Info("guests keep running while the server is stopped", "guests", running)
	}
}
