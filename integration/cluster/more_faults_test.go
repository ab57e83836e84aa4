//go:build long

package cluster

import (
	"bytes"
	"context"
	"encoding/xml"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

var more = flag.Bool("faults.more", false,
	"add instances, clocks, slow disks and older copies to TestFaults; needs amd64 and strace")

// jumpClocks sets the clocks some seconds ahead and back, and leaves them so. Nodes stay ready with 60, and signatures
// valid with 600.
func jumpClocks(all []*node, seconds int64) {
	for i, m := range all {
		m.clocks.Wall = []int64{seconds, -seconds, 0}[i%3] + rand.Int64N(100)
		m.setClocks()
	}
}

func moreOverlapping() []fault {
	return []fault{
		{"clocks jump", func(_ *testing.T, all []*node, last func()) { jumpClocks(all, 60); last() }},
		{"one link", func(_ *testing.T, all []*node, last func()) { split(all[:1], all[1:2]); last() }},
		{"deaf", func(_ *testing.T, all []*node, last func()) { all[0].dropPacketsFrom(all[1:]...); last() }},
	}
}

func moreFaults() []fault {
	return []fault{
		{"join, halves and drain", func(t *testing.T, all []*node, _ func()) {
			old, fresh := all[0], all[1].addLike(all[0])
			split(all[1:], []*node{old, fresh})
			time.Sleep(time.Second)
			all[0] = fresh
			heal(append(all, old))
			testutil.EventuallySucceeds(t, "drain", func() error {
				_, err := fresh.CLI("cluster", "drain", old.name)
				return err
			})
			fresh.settle()
			fresh.remove(old.name)
			old.Kill()
		}},
		{"suspended", suspend(0)},
		{"suspended and set back", suspend(10)},
		{"slow disk", slowSyncs(300 * time.Millisecond)},
		{"hanging disk", slowSyncs(4 * time.Second)},
		{"older copy", func(t *testing.T, all []*node, last func()) {
			m := all[0]
			m.Kill()
			sh(t, `cp -a "$1" "$1.older"`, m.disk)
			testutil.Must(t, m.Start())
			last()
			m.Kill()
			sh(t, `rm -rf "$1"/*; mv "$1.older"/* "$1"; rm -r "$1.older"; sync -f "$1"`, m.disk)
			testutil.Must(t, m.Start())
			m.settle()
		}},
	}
}

// suspend stops a node and its monotonic clock. When the node resumes, its wall clock is set back by some seconds.
func suspend(back int64) func(*testing.T, []*node, func()) {
	return func(t *testing.T, all []*node, _ func()) {
		testutil.Must(t, all[0].Signal(syscall.SIGSTOP))
		sh(t, `while grep -h ^State /proc/$1/task/*/status | grep -qv stopped; do :; done`, fmt.Sprint(all[0].PID()))
		time.Sleep(3 * time.Second)
		all[0].clocks.Monotonic -= 3
		all[0].clocks.Wall -= back
		all[0].setClocks()
		testutil.Must(t, all[0].Signal(syscall.SIGCONT))
	}
}

func slowSyncs(by time.Duration) func(*testing.T, []*node, func()) {
	return func(t *testing.T, all []*node, last func()) {
		log := t.TempDir() + "/syncs"
		strace := exec.Command("strace", "-f", "-o", log, "-p", fmt.Sprint(all[0].PID()),
			"-e", "trace=fsync,fdatasync", "-e", fmt.Sprint("inject=fsync,fdatasync:delay_enter=", by.Microseconds()))
		testutil.Must(t, strace.Start())
		defer func() { _ = strace.Process.Signal(syscall.SIGTERM); _ = strace.Wait() }()
		testutil.EventuallySucceeds(t, "a delayed sync", func() error {
			return exec.Command("grep", "-q", "DELAYED", log).Run()
		})
		last()
	}
}

// completeAfter writes an object through a node whose clock is ahead, and replaces it by a conditional upload through
// another node.
func completeAfter(t *testing.T, ahead, behind *node) {
	path := fmt.Sprint("/bucket1/clock", time.Now().UnixNano())
	etag := ahead.want(200, wire.Request{Method: "PUT", Path: path}).Header.Get("ETag")
	modified, err := time.Parse(time.RFC1123,
		behind.want(200, wire.Request{Method: "HEAD", Path: path}).Header.Get("Last-Modified"))
	if err != nil || time.Until(modified) < time.Minute {
		t.Fatalf("the clock has not jumped: %v, %v", modified, err)
	}
	var upload struct {
		ID string `xml:"UploadId"`
	}
	testutil.Must(t,
		xml.Unmarshal(behind.want(200, wire.Request{Method: "POST", Path: path, Query: "uploads="}).Body, &upload))
	behind.want(200, wire.Request{Method: "PUT", Path: path, Query: "partNumber=1&uploadId=" + upload.ID})
	r := wire.Request{Method: "POST", Path: path, Query: "uploadId=" + upload.ID, Body: []byte(
		"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>" + etag +
			"</ETag></Part></CompleteMultipartUpload>")}
	r.Set("If-Match", etag)
	behind.want(200, r)
}

func (m *node) importImage() string {
	name := m.t.TempDir() + "/disk.raw"
	testutil.Must(m.t, os.WriteFile(name, make([]byte, 1<<20), 0o600))
	return strings.TrimSpace(m.cli("image", "import", name, "--name", "empty"))
}

// ec2 returns the target and the request for an action.
func ec2(to wire.Target, action string) (wire.Target, wire.Request) {
	to.Service = "ec2"
	r := wire.Request{Method: "POST", Path: "/", Body: []byte("Version=2016-11-15&Action=" + action)}
	r.Set("Content-Type", "application/x-www-form-urlencoded")
	return to, r
}

type instance struct {
	ID      string `xml:"instanceId"`
	Token   string `xml:"clientToken"`
	Address string `xml:"privateIpAddress"`
}

// launch launches instances with client tokens that the clients of the other nodes use too.
func (h *history) launch(ctx context.Context, to wire.Target, image string, round int) {
	for n := 0; ctx.Err() == nil; n++ {
		time.Sleep(450 * time.Millisecond)
		token := fmt.Sprint(round, "-", n%2)
		to, r := ec2(to, "RunInstances&MinCount=1&MaxCount=1&InstanceType=t3.nano&ImageId="+image+"&ClientToken="+token)
		reply, err := to.Do(&r)
		if err != nil || reply.Status == 503 || bytes.Contains(reply.Body, []byte("no space left")) {
			// EC2 has 500 for a lack of capacity
			continue
		}
		var response struct {
			Instance instance `xml:"instancesSet>item"`
		}
		if reply.Status != 200 || xml.Unmarshal(reply.Body, &response) != nil {
			h.t.Errorf("RunInstances returned %d %s, want status 200 and valid XML", reply.Status, reply.Body)
			return
		}
		h.mu.Lock()
		h.instances[response.Instance.ID] = token
		h.mu.Unlock()
	}
}

// verifyInstances checks that all acknowledged instances exist, and that no two have the same token or address.
func (h *history) verifyInstances(m *node) {
	var response struct {
		Instances []instance `xml:"reservationSet>item>instancesSet>item"`
	}
	to, r := ec2(m.target(), "DescribeInstances")
	testutil.Must(h.t, xml.Unmarshal(do(h.t, to, r).Body, &response))
	holders := map[string]string{}
	for _, in := range response.Instances {
		for _, what := range []string{in.Token, in.Address} {
			if what != "" && holders[what] != "" {
				h.t.Errorf("%s and %s both have %s", holders[what], in.ID, what)
			}
			holders[what] = in.ID
		}
	}
	for id, token := range h.instances {
		if holders[token] != id {
			h.t.Errorf("the token %s has launched %s, and now belongs to %q", token, id, holders[token])
		}
	}
	h.t.Logf("%d instances", len(h.instances))
	if len(h.instances) == 0 {
		h.t.Error("no instance was launched")
	}
}
