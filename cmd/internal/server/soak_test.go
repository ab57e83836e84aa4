//go:build soak

package server_test

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

var soakFor = flag.Duration("soak.for", 2*time.Hour, "how long TestSoak works")

// One account stays and keeps replacing what it has. Other accounts come, use every service, and are deleted.
func TestSoak(t *testing.T) {
	dir := t.TempDir()
	c := settings(dir)
	c.TerminatedFor, c.AuditSize, c.CacheSize = time.Minute, 16<<20, 32<<20 // limits that the first quarter reaches
	s := startCloud(t, c)
	steady := s.newResident("STEADY", 1)
	steady.useEveryService()
	// The slack on the disk is for what is kept for days on purpose: metrics and usage.
	gauges := []struct {
		name    string
		slack   int64
		read    func() int64
		samples []int64
	}{
		{name: "heap bytes", slack: 4 << 20, read: func() int64 {
			var m runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&m)
			return int64(m.HeapAlloc) - int64(s.log.Cap()) // the test keeps the log
		}},
		{name: "goroutines", slack: 5, read: func() int64 { return int64(runtime.NumGoroutine()) }},
		{name: "descriptors", slack: 20, read: func() int64 {
			return int64(len(testutil.MustGet(os.ReadDir("/proc/self/fd"))(t)))
		}},
		{name: "disk bytes", slack: 64 << 20, read: func() int64 {
			return testutil.MustGet(harness.DiskUsage(dir))(t)
		}},
	}
	ticks := time.Tick(20 * time.Second)
	for round, end := 0, time.Now().Add(*soakFor); time.Now().Before(end); round++ {
		steady.churn()
		s.comeAndGo(fmt.Sprint("GUEST", round))
		<-ticks
		line := fmt.Sprint("round ", round)
		for i, g := range gauges {
			gauges[i].samples = append(g.samples, g.read())
			line += fmt.Sprintf(", %s %d", g.name, gauges[i].samples[round])
		}
		t.Log(line)
	}
	for _, g := range gauges { // the first quarter fills caches, and a minimum leaves out work in progress
		quarter := len(g.samples) / 4
		early, late := slices.Min(g.samples[quarter:2*quarter]), slices.Min(g.samples[3*quarter:])
		t.Logf("%s: %d in the second quarter, %d in the last", g.name, early, late)
		if late > early+g.slack {
			t.Errorf("the %s have grown by %d, want at most %d", g.name, late-early, g.slack)
		}
	}
}

func (r *resident) churn() {
	defer r.Close()
	for n := range 40 {
		path := fmt.Sprintf("/%s/%d", r.Bucket, n)
		r.put(path, strings.Repeat("x", 1<<(n%20)))
		r.must(tenant.REST("s3", "GET", path, nil))
		r.must(tenant.JSON("sqs", "AmazonSQS.SendMessage", `{"QueueUrl":"q","MessageBody":"m"}`))
		receipt := r.must(tenant.JSON("sqs", "AmazonSQS.ReceiveMessage", `{"QueueUrl":"q"}`)).Text("ReceiptHandle")
		r.must(tenant.JSON("sqs", "AmazonSQS.DeleteMessage", `{"QueueUrl":"q","ReceiptHandle":%q}`, receipt))
	}
	r.ec2("TerminateInstances", "InstanceId.1=%s",
		r.ec2("RunInstances", "ImageId=%s&SubnetId=%s&MinCount=1&MaxCount=1", r.Image, r.Subnet).Text("instanceId"))
	for _, call := range readingCalls() {
		testutil.MustGet(r.Send(call))(r.t)
	}
}

func (s *cloud) comeAndGo(name string) {
	r, ctx := s.newResident(name, 1), s.t.Context()
	defer r.Close()
	r.useEveryService()
	s.setClosed(r.Account, true)
	testutil.EventuallySucceeds(s.t, "the deletion", func() error { return s.admin.DeleteAccount(ctx, r.Account, 0) })
	testutil.Eventually(s.t, "the account is deleted", func() bool {
		return testutil.MustGet(s.admin.AccountDeletion(ctx, r.Account))(s.t).Done
	})
}
