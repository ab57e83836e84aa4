package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/config"
)

// instancePackages are the packages of Debian that virtual machines need. The setup of the tests reads this line.
const instancePackages = "libvirt-daemon-system qemu-system-x86 qemu-utils ovmf iproute2 nftables e2fsprogs"

// The package's drop-in for a server with guests, and the link that activates it. The name of the link makes systemd
// read the drop-in after those of the administrator.
const (
	guestsDropIn = "/usr/share/aureole/guests.conf"
	guestsLink   = "/etc/systemd/system/aureole.service.d/zz-guests.conf"
)

func (p *program) enableInstances() *cobra.Command {
	return &cobra.Command{
		Use:   "enable-instances",
		Short: "Enable virtual machines on a server installed from a package",
		Long: `Enable virtual machines on a server installed from the .deb or .rpm package. Requires root, and is safe
to repeat.

The command installs libvirt and QEMU on systems with apt, activates ` + guestsDropIn + `,
makes root the owner of the data directories, and restarts aureole.service if it is running. The server
then runs as root, with a reduced sandbox. It allows guest traffic through Docker, ufw and firewalld,
unless host-firewall is set to check or off.`,
		Args: args(0, ""),
		RunE: func(c *cobra.Command, _ []string) error {
			if _, err := os.Stat(guestsDropIn); err != nil {
				return errors.New(`this needs the package; without it, run "serve --hypervisor libvirt" as root`)
			}
			if os.Geteuid() != 0 {
				return errors.New("enabling instances needs root; put sudo before the command")
			}
			cfg, err := config.Load(c.Flags(), packagedEnviron())
			if err != nil {
				return err
			}
			if err := p.installHypervisor(c.Context()); err != nil {
				return err
			}
			return p.switchToRoot(c.Context(), cfg)
		},
	}
}

// switchToRoot makes the service run as root. It restarts a running server, but does not start a stopped one: the first
// start creates a region, and the administrator may want to choose disks or a cluster before that.
func (p *program) switchToRoot(ctx context.Context, cfg config.Config) error {
	active := exec.CommandContext(ctx, "systemctl", "--quiet", "is-active", "aureole").Run() == nil
	if err := linkDropIn(); err != nil {
		return err
	}
	commands := [][]string{{"systemctl", "daemon-reload"}, {"systemctl", "stop", "aureole"}}
	for _, dir := range slices.Concat(cfg.Data, cfg.StoreDirs, []string{cfg.InstanceDir}) {
		if _, err := os.Stat(dir); err == nil { // the files of running emulators keep their owners
			commands = append(commands, []string{"chown", "-R", "--from=aureole", "root:root", dir + "/"})
		}
	}
	next := `Start the server by "sudo systemctl enable --now aureole".`
	if active {
		commands = append(commands, []string{"systemctl", "start", "aureole"})
		next = `"sudo aureole doctor" checks what they need of this host.`
	}
	for _, command := range commands {
		if err := p.runProgram(ctx, command[0], command[1:]...); err != nil {
			return err
		}
	}
	_, err := fmt.Fprintln(p.out, "Instances are enabled.", next)
	return err
}

// installHypervisor installs the packages that are missing. It upgrades none.
func (p *program) installHypervisor(ctx context.Context) error {
	if _, err := exec.LookPath("apt-get"); err != nil {
		if exec.CommandContext(ctx, "systemctl", "cat", "libvirtd.service").Run() != nil {
			return errors.New("libvirt is not installed; install what Debian calls " + instancePackages)
		}
		return nil
	}
	var missing []string
	for name := range strings.FieldsSeq(instancePackages) {
		status, _ := exec.CommandContext(ctx, "dpkg-query", "-W", "-f", "${db:Status-Status}", name).Output()
		if string(status) != "installed" {
			missing = append(missing, name)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	install := append([]string{"install", "-y", "--no-install-recommends", "--no-remove"}, missing...)
	if err := p.runProgram(ctx, "apt-get", install...); err != nil {
		return fmt.Errorf(`%w; if apt's lists are old, run "apt-get update" first`, err)
	}
	return nil
}

func linkDropIn() error {
	if target, _ := os.Readlink(guestsLink); target == guestsDropIn {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(guestsLink), 0o755); err != nil {
		return err
	}
	return os.Symlink(guestsDropIn, guestsLink)
}

// runProgram shows a command and runs it.
func (p *program) runProgram(ctx context.Context, name string, arguments ...string) error {
	fmt.Fprintln(p.out, "+", name, strings.Join(arguments, " "))
	cmd := exec.CommandContext(ctx, name, arguments...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, p.out, os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}
