//go:build system

package hosts_test

import (
	"bufio"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

var moveKills = flag.Int("hosts.move-kills", 0,
	"how many further migrations TestMigrationKeepsGuestRunning makes, each with a kill of a server")

// counter is a session in which a guest counts. The guest writes each number to its own block on some volumes, and then
// sends the number with 16 KiB of text.
type counter struct {
	last, longest atomic.Int64 // the last number, and the longest wait for one
	ended         chan struct{}
	err           error
}

func (g *guest) count(t testing.TB, volumes ...*volume) *counter {
	client := g.dial(t)
	session := testutil.MustGet(client.NewSession())(t)
	out := testutil.MustGet(session.StdoutPipe())(t)
	var output strings.Builder
	session.Stderr = &output
	script := `set -e; n=0; until [ -e /tmp/end ]; do n=$((n+1));`
	for _, v := range volumes {
		script += ` echo $n | dd bs=32k seek=$((128+n)) conv=sync,fsync oflag=direct status=none of=` + v.device() + ";"
	}
	testutil.Must(t, session.Start(script+` printf '%16383d\n' $n; usleep 50000; done`))
	return newCounter(t, io.MultiReader(out, sessionEnd(func() error {
		if err := session.Wait(); err != nil {
			client.Close()
			return fmt.Errorf("ssh: %w: %s; connection: %w", err, &output, client.Wait())
		}
		return io.EOF
	})), client)
}

// sessionEnd is an empty reader whose error says how a session has ended.
type sessionEnd func() error

func (f sessionEnd) Read([]byte) (int, error) { return 0, f() }

// download fetches the counter's lines from the guest by HTTP, on one connection, until the session of count is ended.
func (g *guest) download(t testing.TB) *counter {
	g.sh(t, `mkdir -p /tmp/www/cgi-bin; cd /tmp/www; mkfifo /tmp/never; cat >cgi-bin/lines <<'END'
#!/bin/sh
printf 'Content-Type: text/plain\r\n\r\n'
until [ -e /tmp/end ]; do n=$((n+1)); printf '%16383d\n' $n; read -t 0.05; done <>/tmp/never
echo $n >/tmp/sent
END
chmod +x cgi-bin/lines; httpd -p 80`)
	response := testutil.MustGet(http.Get("http://" + g.public + "/cgi-bin/lines"))(t)
	return newCounter(t, response.Body, response.Body)
}

func newCounter(t testing.TB, out io.Reader, client io.Closer) *counter {
	c := &counter{ended: make(chan struct{})}
	go func() {
		defer close(c.ended)
		c.err = c.read(out)
	}()
	t.Cleanup(func() {
		client.Close()
		<-c.ended
	})
	return c
}

func (c *counter) read(out io.Reader) error {
	lines := bufio.NewScanner(out)
	for at := time.Now(); lines.Scan(); at = time.Now() {
		if n := c.last.Add(1); lines.Text() != fmt.Sprintf("%16383d", n) {
			return fmt.Errorf("line %d is %q", n, strings.TrimSpace(lines.Text()))
		}
		c.longest.Store(max(c.longest.Load(), int64(time.Since(at))))
	}
	return lines.Err()
}

func (c *counter) goesOn(t testing.TB) {
	t.Helper()
	from := c.last.Load()
	eventually(t, "the session goes on", func() error {
		select {
		case <-c.ended:
			t.Fatalf("the session has ended at %d: %v", c.last.Load(), c.err)
		default:
		}
		if c.last.Load() < from+5 {
			return fmt.Errorf("it stands at %d", c.last.Load())
		}
		return nil
	})
}

// verify ends the session, and reads all numbers from the volumes.
func (c *counter) verify(t testing.TB, g *guest, volumes ...*volume) {
	t.Helper()
	g.sh(t, "touch /tmp/end")
	<-c.ended
	testutil.Must(t, c.err)
	c.onDisk(t, g, volumes...)
}

func (c *counter) onDisk(t testing.TB, g *guest, volumes ...*volume) {
	t.Helper()
	for _, v := range volumes {
		g.sh(t, fmt.Sprintf(
			`seq %[1]d >/tmp/want; dd bs=32k skip=129 count=%[1]d iflag=direct status=none if=%s | tr -d '\0' | cmp - /tmp/want`, c.last.Load(), v.device()))
		v.verify(t, g)
	}
}

// A drain migrates a guest that is writing and sending, and a detached volume. Then both move while the guest is
// hibernated.
func TestMigrationKeepsGuestRunning(t *testing.T) {
	r, ctx := shared(t), t.Context()
	g := r.launchOn(t, 0, func(in *ec2.RunInstancesInput) {
		in.InstanceType = types.InstanceTypeT3Nano // with two processors
		in.HibernationOptions = &types.HibernationOptionsRequest{Configured: new(true)}
		in.BlockDeviceMappings = []types.BlockDeviceMapping{
			{DeviceName: new("/dev/sda1"), Ebs: &types.EbsBlockDevice{Encrypted: new(true)}},
		}
	})
	plain, mirrored := g.newVolume(t, ec2.CreateVolumeInput{}),
		g.newVolume(t, ec2.CreateVolumeInput{TagSpecifications: mirrorTag("true")})
	loose := g.newVolume(t, ec2.CreateVolumeInput{})
	boot := g.sh(t, bootID)
	for n, v := range []*volume{plain, mirrored, loose} {
		v.attach(t, g, "/dev/sd"+"fgh"[n:][:1])
		v.write(t, g, 0)
	}
	loose.detach(t)
	// QEMU 7.2 turns the cache on again in a migration. Reading the setting asks the device.
	cache := func(v *volume) string { return " /sys/block/$(basename $(readlink " + v.device() + "))/cache_type" }
	g.sh(t, "echo write through >"+cache(plain))
	c, download := g.count(t, plain, mirrored), g.download(t)
	c.goesOn(t)
	download.goesOn(t)
	random := rand.New(rand.NewPCG(1, 2))
	took := time.Duration(0)
	for round := range 1 + *moveKills {
		from, began := r.hostOf(t, g.id), time.Now()
		c.longest.Store(0)
		r.cluster(t, "drain", "--instances-only", from.name)
		if round > 0 {
			victim := from
			if round%2 == 0 {
				victim = g.target(t, from)
			}
			time.Sleep(time.Duration(random.Float64() * float64(took)))
			victim.kill(t)
			victim.revive(t)
		}
		from.awaitEmpty(t)
		if round == 0 {
			took = time.Since(began) * 2 / 3
		}
		c.goesOn(t)
		download.goesOn(t)
		t.Logf("%s was empty after %v; longest silence of the guest: %v", from.name, time.Since(began),
			time.Duration(c.longest.Load()))
		r.cluster(t, "promote", from.name)
	}
	c.verify(t, g, plain, mirrored)
	if got := g.sh(t, "cat"+cache(plain)+cache(mirrored)); got != "write through\nwrite back" {
		t.Errorf("after the migration the write caches are %q, want one off and one on", got)
	}
	<-download.ended
	testutil.Must(t, download.err)
	if g.sh(t, "cat /tmp/sent") != fmt.Sprint(download.last.Load()) {
		t.Fatalf("the download has ended early, after %d lines", download.last.Load())
	}

	from := r.hostOf(t, g.id)
	_, err := r.ec2.StopInstances(ctx, &ec2.StopInstancesInput{InstanceIds: []string{g.id}, Hibernate: new(true)})
	testutil.Must(t, err)
	g.await(t, "stopped")
	r.cluster(t, "cordon", from.name)
	testutil.MustGet(r.ec2.StartInstances(ctx, &ec2.StartInstancesInput{InstanceIds: []string{g.id}}))(t)
	c.verify(t, g, plain, mirrored)
	if r.hostOf(t, g.id) == from {
		t.Fatal("the instance has started on a cordoned host")
	}
	if g.sh(t, bootID) != boot || strings.Count(g.consoleOutput(t), "ready "+g.id) != 1 {
		t.Fatalf("memory or console have not moved: %s", g.consoleOutput(t))
	}
	loose.attach(t, g, "/dev/sdh")
	loose.verify(t, g)
	loose.awaitMirrors(t, 1)
	plain.awaitMirrors(t, 1)
	mirrored.awaitMirrors(t, 2)

	// A volume gets a mirror later, while it is attached.
	tag := &ec2.CreateTagsInput{Resources: []string{loose.id}, Tags: mirrorTag("true")[0].Tags}
	testutil.MustGet(r.ec2.CreateTags(ctx, tag))(t)
	loose.awaitMirrors(t, 2)
	loose.verify(t, g)
}

// target returns the host that a guest moves to, or has moved to.
func (g *guest) target(t testing.TB, from *host) (to *host) {
	eventually(t, "a move begins", func() error {
		on, i := g.region.find(t, g.id)
		for _, to = range g.region.hosts {
			if to != from && (to == on || to.id == i.MovesTo) {
				return nil
			}
		}
		return fmt.Errorf("the status of the instance is %+v, want it to name another host", i)
	})
	return to
}
