package hosts_test

import (
	"bytes"
	"encoding/base64"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ec2"
)

var (
	deaths     = flag.Int("hosts.deaths", 2, "how many hosts TestDeaths lets die")
	firstDeath = flag.Int("hosts.first", 0, "the number of the first death, which decides its kind")
)

// The guests report on their consoles, which need no network and no server. The writer numbers blocks, and says a number when
// the block is synced; the file is a ring of 512 blocks. The idler never touches its disk, so nothing but the fence stops it.
const (
	writerScript = `n=%d; while n=$((n+1)); printf '%%4095d\n' $n >/tmp/block; dd if=/tmp/block of=/root/ring bs=4096 seek=$((n%%512)) conv=notrunc,fsync 2>/dev/null
		do echo "beat $n."; usleep 50000; done`
	idlerScript = `mkfifo /tmp/never; exec 3<>/tmp/never; n=%d; while n=$((n+1)); do echo "beat $n."; read -t 0.2 <&3; done`
)

var beat = regexp.MustCompile(`beat (\d+)\.`)

// witness is a guest with mirrored volumes, and its console on the host where it was last seen.
type witness struct {
	*guest
	script  string
	host    *host
	console *os.File // stays readable when the host removes it
	last    int      // its last beat before it began elsewhere
}

func (w *witness) consoleOn(h *host) string {
	return filepath.Join(h.Data[0], "machines", "instances", w.id, "console.log")
}

func (w *witness) lastBeat(t testing.TB) int {
	text, err := io.ReadAll(io.NewSectionReader(w.console, 0, 1<<30))
	must(t, err)
	n := 0
	for _, m := range beat.FindAllSubmatch(text, -1) {
		n, _ = strconv.Atoi(string(m[1]))
	}
	return n
}

// begin starts the script in a guest that has booted.
func (w *witness) begin(t testing.TB) {
	w.sh(t, fmt.Sprintf("cat >/tmp/script <<'END'\n"+w.script+"\nEND\nmount -o remount,noatime /; touch /root/ring; setsid sh /tmp/script >/dev/console 2>&1 </dev/null &\nsleep 1; sync", w.last))
	w.host = w.region.hostOf(t, w.id)
	console, err := os.Open(w.consoleOn(w.host))
	must(t, err)
	t.Cleanup(func() { console.Close() })
	w.console = console
}

// awaitReady waits until the guest beats and can be recovered.
func (w *witness) awaitReady(t testing.TB) {
	t.Helper()
	from := max(w.last, w.lastBeat(t))
	eventually(t, w.id+" beats and has a mirror", func() error {
		if h, i := w.region.find(t, w.id); h != w.host || i.RecoversOn == "" || w.lastBeat(t) < from+3 {
			return fmt.Errorf("%+v on %s, was on %s; beats %d to %d", i, h.name, w.host.name, from, w.lastBeat(t))
		}
		return nil
	})
}

// awaitSuccessor waits until another host begins to make a machine for the instance. The old one must be silent from then on.
func (w *witness) awaitSuccessor(t testing.TB) {
	eventually(t, w.id+" starts elsewhere", func() error {
		for _, h := range w.region.hosts {
			if _, err := os.Stat(w.consoleOn(h)); h != w.host && err == nil {
				return nil
			}
		}
		return os.ErrNotExist
	})
	w.last = w.lastBeat(t)
}

// checkRing fails unless the guest has every block whose sync it had reported.
func (w *witness) checkRing(t testing.TB) {
	have := "\n" + w.sh(t, `tr -d ' \000' </root/ring`) + "\n"
	for n := max(1, w.last-500); n <= w.last; n++ {
		if !strings.Contains(have, fmt.Sprintf("\n%d\n", n)) {
			t.Fatalf("%s has lost block %d of %d", w.id, n, w.last)
		}
	}
}

// consoleOutput returns what GetConsoleOutput answers.
func (g *guest) consoleOutput(t testing.TB) string {
	out, err := g.region.ec2.GetConsoleOutput(t.Context(), &ec2.GetConsoleOutputInput{InstanceId: &g.id, Latest: new(true)})
	if must(t, err); out.Output == nil {
		return ""
	}
	text, err := base64.StdEncoding.DecodeString(*out.Output)
	must(t, err)
	return string(text)
}

// hang stops the server and the keeper of its fence, as a starved machine would.
func (h *host) hang(t testing.TB) {
	must(t, h.Signal(syscall.SIGSTOP))
	h.run(t, "sh", "-c", `kill -STOP $(pgrep --ns $$ --nslist uts -f 'exe fence$')`)
	h.hung = true
	h.region.ec2 = h.region.alive().client()
}

// Hosts die under guests that write. Those with mirrored volumes start elsewhere once, never beside their old selves, with all
// that they had synced and at their addresses. The other guest waits for its host.
func TestDeaths(t *testing.T) {
	r := shared(t)
	withMirror := func(in *ec2.RunInstancesInput) {
		in.TagSpecifications = mirrorTag("true")
	}
	plain := r.launchOn(t, 1, nil)
	writer, idler := &witness{guest: r.launchOn(t, 1, withMirror), script: writerScript}, &witness{guest: r.launchOn(t, 1, withMirror), script: idlerScript}
	witnesses := []*witness{idler, writer}
	const bootID = "cat /proc/sys/kernel/random/boot_id"
	plainBoot := plain.sh(t, "echo kept >/root/file; sync; "+bootID)
	for _, w := range witnesses {
		w.begin(t)
	}
	awaitText(t, "ready "+plain.id, plain.consoleOutput) // through another member
	shot, err := r.ec2.GetConsoleScreenshot(t.Context(), &ec2.GetConsoleScreenshotInput{InstanceId: &plain.id})
	must(t, err)
	if picture, _ := base64.StdEncoding.DecodeString(*shot.ImageData); !bytes.HasPrefix(picture, []byte("\xff\xd8")) {
		t.Error("the screenshot is no JPEG")
	}

	kinds := []struct {
		name string
		die  func(*host, testing.TB)
	}{{"kill -9", (*host).kill}, {"partition", (*host).partition}, {"power cut", (*host).powerCut}, {"hang", (*host).hang}}
	for n := *firstDeath; n < *firstDeath+*deaths; n++ {
		kind, victim := kinds[n%len(kinds)], witnesses[(1+n/len(kinds))%2].host
		var hit []*witness
		for _, w := range witnesses {
			if w.awaitReady(t); w.host == victim {
				hit = append(hit, w)
			}
		}
		died := time.Now()
		kind.die(victim, t)
		for _, w := range hit {
			w.awaitSuccessor(t)
		}
		for _, w := range hit {
			before := *w.guest
			if i := w.await(t, "running"); *w.guest != before || !strings.HasPrefix(*i.StateTransitionReason, "Recovered") {
				t.Fatalf("%+v was %+v; reason %q", w.guest, before, *i.StateTransitionReason)
			}
		}
		running := time.Since(died)
		for _, w := range hit {
			if got := w.sh(t, "ls /tmp/script 2>/dev/null; imds meta-data/local-ipv4"); got != w.private {
				t.Fatalf("the guest at the address of %s says %q", w.id, got)
			}
		}
		t.Logf("death %d, %s of %s: %d instances running after %.1f s, ssh after %.1f s", n, kind.name, victim.name, len(hit), running.Seconds(), time.Since(died).Seconds())
		if victim == r.hosts[1] {
			awaitText(t, "running impaired", plain.checks)
		}

		victim.revive(t)
		for _, w := range hit {
			eventually(t, "the old machine of "+w.id+" is removed", func() error {
				if _, err := os.Stat(w.consoleOn(victim)); err == nil {
					return os.ErrExist
				}
				return nil
			})
			if now := w.lastBeat(t); now != w.last {
				t.Fatalf("%s ran twice: beats %d to %d on %s came after its start elsewhere", w.id, w.last+1, now, victim.name)
			}
			if w == writer {
				w.checkRing(t)
			}
			if boots := strings.Count(w.consoleOutput(t), "ready "+w.id); boots != 1 {
				t.Fatalf("%s has booted %d times on its new host", w.id, boots)
			}
			w.begin(t)
		}
		now := plain.sh(t, fmt.Sprintf("grep -q kept /root/file && nc -w 30 %s 22 </dev/null | grep -q SSH && %s", hit[0].private, bootID))
		if rebooted := now != plainBoot; rebooted != (victim == r.hosts[1] && kind.name == "power cut") {
			t.Fatalf("the guest without a mirror was restarted: %v", rebooted)
		}
		plainBoot = now
		awaitText(t, "running ok", plain.checks)
	}
	t.Logf("%d synced blocks", writer.last)
}
