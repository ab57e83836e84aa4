package supervisor

import (
	"context"
	"os/exec"
	"strings"
	"time"
)

// systemctlTimeout is how long systemd may take to tell its state.
const systemctlTimeout = 30 * time.Second

// ShuttingDown reports whether systemd is shutting down or rebooting this machine. It is false without systemd.
func ShuttingDown(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, systemctlTimeout)
	defer cancel()
	// Exits nonzero in every state except "running".
	state, _ := exec.CommandContext(ctx, "systemctl", "is-system-running").Output()
	return strings.TrimSpace(string(state)) == "stopping"
}

// ShutDownGuests shuts down the guests of this host for a shutdown of the machine. The agent starts no guest
// afterwards. ShutDownGuests does nothing while the agent is not open.
func (s *Supervisor) ShutDownGuests(ctx context.Context) error {
	if a, err := s.Agent(); err == nil {
		return a.ShutDownGuests(ctx)
	}
	return nil
}
