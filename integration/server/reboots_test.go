//go:build server

package server

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// Guests that write to a plain and to a mirrored root volume, and whose shutdown would terminate them, outlast reboots
// of their server and a power cut.
func TestReboots(t *testing.T) {
	m := newServer(t, debian13)
	c := newTenant(t, m, m.tinyImage(t))
	testutil.MustGet(c.s3.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: new("slow")}))(t)
	guests := []*guest{c.launch(t), c.launch(t, mirrored)}
	for _, g := range guests {
		g.connect(t)
	}
	for round := range 3 {
		rebootUnder(t, c, round, guests...)
	}
	synced := startWriting(t, guests)
	m.checkLogs(t) // the journal may lose its end
	step(t, "cutting the power")
	m.cutPower()
	m.powerOn(t)
	checkWritten(t, m, guests, synced)
	m.awaitCalm(t)
}

// rebootUnder reboots a server while guests write and an upload is in flight.
func rebootUnder(t *testing.T, c *tenant, round int, guests ...*guest) {
	t.Helper()
	m := c.server
	synced := startWriting(t, guests)
	url := testutil.MustGet(s3.NewPresignClient(c.s3).PresignPutObject(t.Context(),
		&s3.PutObjectInput{Bucket: new("slow"), Key: new("upload")}))(t).URL
	// Without its default dependencies, the unit of the upload outlasts the server.
	m.sh(t, `truncate -s 50M upload; systemd-run --quiet -p DefaultDependencies=no -E 'URL=`+url+`' \
			sh -c 'exec curl -sS --limit-rate 2k -T /root/upload "$$URL"'
		until ss -Htnp 'dport = 9000' | grep -q curl; do sleep 1; done`)
	for _, g := range guests { // only a guest that shuts down in order keeps this
		g.sh(t, fmt.Sprintf(`echo 'echo %d >/last-shutdown' >/etc/round
			grep -q /etc/round /etc/init.d/rcK || sed -i '2i . /etc/round' /etc/init.d/rcK`, round))
	}
	m.reboot(t)
	checkWritten(t, m, guests, synced)
	for _, g := range guests {
		g.expect(t, `cat /last-shutdown`, strconv.Itoa(round))
	}
	m.expect(t, `journalctl -b -1 -o cat -u aureole | grep -o -e 'the guests are stopped' -e 'requests were aborted'`,
		"the guests are stopped\nrequests were aborted")
	m.expect(t, `journalctl -b -1 -o cat -u libvirt-guests | { grep i- || true; }`, "")
}

// startWriting makes guests append numbers to a file for as long as they run. It returns the last number that each has
// synced so far.
func startWriting(t *testing.T, guests []*guest) (synced []int) {
	t.Helper()
	for _, g := range guests {
		last := g.sh(t, `touch /numbers
			setsid sh -c 'n=$(wc -l </numbers)
				while n=$((n + 1)); do echo $n >>/numbers; sync; echo $n >/run/next; mv /run/next /run/synced; sleep 3; done
			' </dev/null >/dev/null 2>&1 &
			until [ -e /run/synced ]; do sleep 1; done; cat /run/synced`)
		synced = append(synced, testutil.MustGet(strconv.Atoi(last))(t))
	}
	return synced
}

// checkWritten waits for the boot of a server, and checks that its guests run again and have what they had synced.
func checkWritten(t *testing.T, m *machine, guests []*guest, synced []int) {
	t.Helper()
	m.awaitBoot(t)
	m.awaitHost(t)
	for n, g := range guests {
		lines := strings.Fields(g.connect(t).sh(t, `cat /numbers`))
		for want := 1; want <= synced[n]; want++ {
			if len(lines) < want || lines[want-1] != strconv.Itoa(want) {
				t.Fatalf("%s had synced the numbers up to %d, and has %q", g.id, synced[n], lines)
			}
		}
	}
}

// The older release has libvirt 9, qemu 7.2 and a kernel that cannot protect a table of nftables.
func TestDebian12(t *testing.T) {
	m := newServer(t, debian12)
	c := newTenant(t, m, m.tinyImage(t))
	testutil.MustGet(c.s3.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: new("slow")}))(t)
	g := c.launch(t).connect(t)
	checkSnapshots(t, g, g.attach(t, 'f', plain()), 4, false)
	rebootUnder(t, c, 0, g)
	m.awaitCalm(t)
}
