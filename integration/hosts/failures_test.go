//go:build long

package hosts_test

import (
	"bytes"
	"encoding/base64"
	"flag"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ec2"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

var (
	deaths     = flag.Int("hosts.deaths", 1, "how many hosts TestGuestRecoversFromHostFailures lets die")
	firstDeath = flag.Int("hosts.first", 0, "the number of the first death, which decides its kind")
	outages    = flag.Int("hosts.outages", 1, "how many faults come first that the guest outlives")
	everyFault = flag.Bool("hosts.every-fault", false, "raise -hosts.deaths and -hosts.outages until every kind occurs")
)

// hang suspends the server and the keeper of its fence, as happens on an overloaded host.
func (h *host) hang(t testing.TB) {
	testutil.Must(t, h.Signal(syscall.SIGSTOP))
	h.run(t, "sh", "-c", `kill -STOP $(pgrep --ns $$ --nslist uts -f 'exe fence$')`)
	h.hung = true
	h.region.ec2 = h.region.alive().client()
}

// trial is a witness, and a guest without a mirror that stays on its host.
type trial struct {
	witness
	mirror    *host
	plain     *guest
	plainHost *host
	plainBoot string
	plainCut  bool // the host of that guest has lost power since plainBoot was read
}

type fault struct {
	name  string
	cause func(testing.TB)
}

// deaths returns the faults after which the witness boots on the host of its mirror.
func (w *trial) deaths() []fault {
	return []fault{
		{"partition", w.host.partition},
		{"power cut", func(t testing.TB) { w.powerCut(t, w.host) }},
		{"kill -9", w.host.kill},
		{"power cut with the mirror", func(t testing.TB) { // only this fault shows that the mirror syncs
			w.powerCut(t, w.host, w.mirror)
			w.mirror.revive(t)
		}},
		{"hang", w.host.hang},
		{"kill -9 at rest", func(t testing.TB) { // no failed write pauses the guest
			w.sh(t, "touch /tmp/idle; sleep 0.5; sync")
			w.host.kill(t)
		}},
	}
}

// outages returns the faults after which the witness keeps running on the same host.
func (w *trial) outages() []fault {
	withoutMajority := func(first func(testing.TB)) func(testing.TB) {
		return func(t testing.TB) {
			first(t)
			w.mirror.kill(t)
			awaitText(t, "T (stopped)", func(t testing.TB) string {
				return w.host.run(t, "sh", "-c", "grep State /proc/$(cat /run/libvirt/qemu/$0.pid)/status", w.id)
			})
			w.host.revive(t)
		}
	}
	return []fault{
		{"partition without a majority", withoutMajority(w.host.partition)},
		{"kill -9 without a majority", withoutMajority(w.host.kill)},
		{"power cut of the mirror", func(t testing.TB) { w.powerCut(t, w.mirror) }},
		{"partition of the mirror", w.mirror.partition},
	}
}

func (w *trial) powerCut(t testing.TB, hosts ...*host) {
	for _, h := range hosts {
		h.halt(t)
		if h == w.host {
			w.closeConsole(t)
		}
		h.dropUnsynced(t)
		w.plainCut = w.plainCut || h == w.plainHost
	}
}

// prepare waits until the witness can be recovered and is writing, and returns fault number n.
func (w *trial) prepare(t testing.TB, faults func() []fault, n int) fault {
	w.mirrorHost(t)
	w.awaitWrites(t)
	w.mirror = w.mirrorHost(t)
	return faults()[n%len(faults())]
}

func (w *trial) outage(t testing.TB, n int) {
	f, began := w.prepare(t, w.outages, n), time.Now()
	f.cause(t)
	w.awaitWrites(t)
	t.Logf("outage %d, %s: the guest writes after %.1f s", n, f.name, time.Since(began).Seconds())
	if w.check(t) {
		t.Fatal("the guest was restarted")
	}
	w.mirror.revive(t)
}

func (w *trial) death(t testing.TB, n int) {
	f, died, before := w.prepare(t, w.deaths, n), time.Now(), *w.guest
	f.cause(t)
	w.awaitVM(t, w.mirror, true)
	lastWords := w.listen(t)
	checkSilence := func() {
		if more := w.listen(t)[len(lastWords):]; more != "" {
			t.Fatalf("%s ran twice: after its start elsewhere it printed %.100q on %s", w.id, more, w.host.name)
		}
	}
	if i := w.await(t, "running"); *w.guest != before || !strings.HasPrefix(*i.StateTransitionReason, "Recovered") {
		t.Fatalf("%+v was %+v; reason %q", w.guest, before, *i.StateTransitionReason)
	}
	running := time.Since(died)
	if w.host == w.plainHost {
		awaitText(t, "running impaired", w.plain.checks)
	}
	awaitText(t, "ready "+w.id, w.consoleOutput)
	checkSilence()
	if !w.check(t) {
		t.Fatal("the old guest still responds")
	}
	ssh := time.Since(died)
	w.checkARP(t, w.mirror)

	w.host.revive(t)
	w.awaitVM(t, w.host, false)
	checkSilence()
	if boots := strings.Count(w.consoleOutput(t), "ready "+w.id); boots != 1 {
		t.Fatalf("%s has booted %d times on its new host", w.id, boots)
	}
	victim, lines := w.host, w.synced(t)
	w.begin(t)
	w.checkPlain(t)
	t.Logf("death %d, %s, %s: running after %.1f s, ssh after %.1f s, with all %d lines; over after %.0f s",
		n, f.name, victim.name, running.Seconds(), ssh.Seconds(), lines, time.Since(died).Seconds())
}

// checkPlain fails unless the guest without a mirror has its file, reaches the witness, and has booted only after a
// power cut.
func (w *trial) checkPlain(t testing.TB) {
	now := w.plain.sh(t,
		fmt.Sprintf("grep -q kept /root/file && nc -w 30 %s 22 </dev/null | grep -q SSH && %s", w.private, bootID))
	if rebooted := now != w.plainBoot; rebooted != w.plainCut {
		t.Fatalf("the guest without a mirror was restarted: %v", rebooted)
	}
	w.plainBoot, w.plainCut = now, false
	awaitText(t, "running ok", w.plain.checks)
}

// Hosts fail under a guest that writes to a mirrored volume. The guest starts on another host exactly once, never while
// the old VM still runs, with all synced data and the same addresses. If no host can take over, the guest is paused and
// later resumes. A guest without a mirror waits for its host.
func TestGuestRecoversFromHostFailures(t *testing.T) {
	t.Parallel() // the only parallel test that uses the shared hosts
	r := shared(t)
	w := &trial{plain: r.launchOn(t, 1, nil), plainHost: r.hosts[1]}
	w.guest = r.launchOn(t, 1, func(in *ec2.RunInstancesInput) { in.TagSpecifications = mirrorTag("true") })
	defer w.closeConsole(t)
	w.plainBoot = w.plain.sh(t, "echo kept >/root/file; sync; "+bootID)
	w.sh(t, "until [ -s /var/lib/aureole/instance-id ]; do sleep 0.3; done; sync") // the end of its first boot
	w.begin(t)
	// through another node
	shot, err := r.ec2.GetConsoleScreenshot(t.Context(), &ec2.GetConsoleScreenshotInput{InstanceId: &w.plain.id})
	testutil.Must(t, err)
	if picture, _ := base64.StdEncoding.DecodeString(*shot.ImageData); !bytes.HasPrefix(picture, []byte("\xff\xd8")) {
		t.Error("the screenshot is no JPEG")
	}
	awaitText(t, "ready "+w.plain.id, w.plain.consoleOutput)
	outages, deaths := *outages, *deaths
	if *everyFault { // the kinds occur in rotation
		outages, deaths = max(outages, len(w.outages())), max(deaths, len(w.deaths()))
	}
	for n := range outages {
		w.outage(t, n)
	}
	for n := range deaths {
		w.death(t, *firstDeath+n)
	}
}
