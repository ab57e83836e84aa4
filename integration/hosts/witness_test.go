//go:build long

package hosts_test

import (
	"crypto/md5"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// A witness is a guest that reports on its console, which needs no network and no server. One loop appends numbered
// lines to a file system that is mounted "sync", and prints each number afterwards. The other loop only ticks. Neither
// starts processes, which are slow without KVM.
const (
	lineSize      = 64
	witnessScript = `set -e; mount -o remount,noatime,sync /; truncate -s %d /root/lines; mkfifo /tmp/never; set +e; trap '' HUP
		exec 3<>/tmp/never 4>>/root/lines </dev/null >/dev/console 2>&1
		while :; do echo tick; read -t 0.1 <&3; done &
		n=%d; while n=$((n+1)); [ ! -e /tmp/idle ] && printf '%%63d\n' $n >&4; do echo "synced $n."; read -t 0.03 <&3; done &`
)

var syncedLine = regexp.MustCompile(`synced (\d+)\.`)

// witness is a guest with mirrored volumes, and its console on the host where it was last seen.
type witness struct {
	*guest
	host    *host
	boot    string
	console *os.File // stays readable when the host removes it; nil after a power cut
	output  string
}

func (w *witness) consoleOn(h *host) string {
	return filepath.Join(h.Data[0], "machines", "instances", w.id, "console.log")
}

// listen returns all console output of the guest so far.
func (w *witness) listen(t testing.TB) string {
	if w.console != nil {
		more := testutil.MustGet(io.ReadAll(w.console))(t)
		w.output += string(more)
	}
	return w.output
}

func (w *witness) closeConsole(t testing.TB) {
	w.listen(t)
	if w.console != nil {
		testutil.Must(t, w.console.Close())
		w.console = nil
	}
}

// synced returns the number of the last line that the guest has reported.
func (w *witness) synced(t testing.TB) (n int) {
	for _, m := range syncedLine.FindAllStringSubmatch(w.listen(t), -1) {
		n, _ = strconv.Atoi(m[1])
	}
	return n
}

// begin starts the loops in a guest that has booted.
func (w *witness) begin(t testing.TB) {
	n := w.synced(t)
	w.closeConsole(t)
	w.boot = w.sh(t, bootID+"; "+fmt.Sprintf(witnessScript, n*lineSize, n))
	w.host = w.region.hostOf(t, w.id)
	console := testutil.MustGet(os.Open(w.consoleOn(w.host)))(t)
	w.console, w.output = console, ""
}

// awaitWrites waits until the guest has synced some more lines.
func (w *witness) awaitWrites(t testing.TB) {
	t.Helper()
	from := len(w.listen(t))
	eventually(t, w.id+" writes", func() error {
		if output := w.listen(t); strings.Count(output[from:], "synced") < 10 {
			return fmt.Errorf("the end of its console: %q", output[max(0, len(output)-300):])
		}
		return nil
	})
}

// awaitVM waits until a host has begun to create a VM for the instance, or has removed the VM.
func (w *witness) awaitVM(t testing.TB, h *host, want bool) {
	t.Helper()
	eventually(t, fmt.Sprintf("%s has a VM for %s: want %v", h.name, w.id, want), func() error {
		if _, err := os.Stat(w.consoleOn(h)); (err == nil) != want {
			return errors.New("it is not so")
		}
		return nil
	})
}

// check fails unless the guest at the public address has the instance's private address, and every line that was ever
// reported. It reports whether the guest has booted since begin.
func (w *witness) check(t testing.TB) (booted bool) {
	t.Helper()
	last, sum := w.synced(t), md5.New()
	for n := range last {
		fmt.Fprintf(sum, "%*d\n", lineSize-1, n+1)
	}
	got := w.sh(t, fmt.Sprintf("%s; ip address show eth0; wc -c /root/lines; dd if=/root/lines bs=%d count=1 | md5sum",
		bootID, last*lineSize))
	if !strings.Contains(got, " "+w.private+"/") {
		t.Fatalf("the guest at the address of %s says %s", w.id, got)
	}
	if !strings.Contains(got, fmt.Sprintf("%x", sum.Sum(nil))) {
		t.Fatalf("%s has lost acknowledged writes, of %d bytes: %s", w.id, last*lineSize, got)
	}
	return !strings.HasPrefix(got, w.boot)
}

// checkARP fails unless only h responds to ARP requests for the public address of the guest.
func (g *guest) checkARP(t testing.TB, h *host) {
	t.Helper()
	mac := h.run(t, "cat", "/sys/class/net/eth0/address")
	awaitText(t, mac, func(t testing.TB) string {
		// fails if nobody responds
		out, _ := exec.Command("busybox", "arping", "-b", "-w", "1", "-I", bridge, g.public).CombinedOutput()
		if strings.Count(string(out), "reply from") != strings.Count(string(out), mac) {
			t.Fatalf("another host responds to ARP, want only %s: %s", mac, out)
		}
		return string(out)
	})
}

// mirrorHost waits until a guest could be recovered, and returns the host that would take over.
func (g *guest) mirrorHost(t testing.TB) (second *host) {
	t.Helper()
	eventually(t, "mirrors of "+g.id, func() error {
		_, i := g.region.find(t, g.id)
		for _, second = range g.region.hosts {
			if i.RecoversOn == second.id {
				return nil
			}
		}
		return fmt.Errorf("the status of the instance is %+v, want it to name a mirror host", i)
	})
	return second
}
