package cli

import (
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/config"
)

// Where the .deb and the .rpm install the binary and the settings of its service.
const (
	packagedBinary   = "/usr/bin/aureole"
	packagedSettings = "/etc/aureole/aureole.yaml"
)

// Commands returns the tree of commands, from which the manual is made.
func Commands() *cobra.Command { return new(program).root() }

// environToFindServer returns the environment of a command that looks for a server. The packaged binary takes the
// settings of the packaged service, unless the user has named another server or ./data is a data directory. No other
// copy of the binary does so: a developer's commands must not reach the machine's own server by accident.
func (p *program) environToFindServer(c *cobra.Command) []string {
	exists := func(name string) bool { _, err := os.Stat(name); return err == nil }
	if !isPackaged() || c.Flags().Changed("data") || p.getenv("AUREOLE_DATA") != "" ||
		p.getenv("AUREOLE_CONFIG") != "" || !exists(packagedSettings) ||
		exists(filepath.Join(config.Default().Data[0], "aureole.json")) {
		return p.environ
	}
	return append(packagedEnviron(), p.environ...)
}

func isPackaged() bool {
	self, _ := os.Executable()
	return self == packagedBinary
}

// packagedEnviron returns the variables that give a command the settings of the packaged service.
func packagedEnviron() []string {
	environ := []string{"AUREOLE_CONFIG=" + packagedSettings}
	if _, err := os.Stat(guestsLink); err == nil {
		environ = append(environ, "AUREOLE_HYPERVISOR=libvirt") // as the drop-in does
	}
	return environ
}

// notifySystemd sends a message of sd_notify(3), if systemd has asked for them.
func (p *program) notifySystemd(message string) {
	if socket := p.getenv("NOTIFY_SOCKET"); socket != "" {
		if conn, err := net.Dial("unixgram", socket); err == nil { // otherwise systemd reports a timeout
			_, _ = conn.Write([]byte(message))
			_ = conn.Close()
		}
	}
}

// reportStart lets "systemctl start" wait for the server, so that it can report a failure. The caller passes the result
// of the start to done. A node may wait for other nodes without any limit. systemd must neither kill such a node nor
// delay the machine's boot, so it waits for half a minute at most.
func (p *program) reportStart() (done func(error)) {
	slow := time.AfterFunc(30*time.Second, func() { p.notifySystemd("READY=1\nSTATUS=still starting; see the log") })
	return func(err error) {
		slow.Stop()
		if err == nil {
			p.notifySystemd("READY=1\nSTATUS=serving")
		}
	}
}
