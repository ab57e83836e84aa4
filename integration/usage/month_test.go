//go:build long

package usage

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestMonthWithFaultsHasTheBillOfTheModel(t *testing.T) {
	r := newRegion(t)
	for _, name := range []string{"alpha", "beta", "gamma"} {
		r.addAccount(name)
	}
	r.asOperator(tenant.REST("s3", "PUT", "/reports", nil))
	r.cli(nil, "usage", "configure", "--export", "s3://reports/focus")
	testutil.Must(t, r.setPrices(march))
	alarm := func(action, body string) tenant.Body {
		return r.accounts[0].call(tenant.JSON("monitoring", "GraniteServiceVersion20100801."+action, "%s", body))
	}
	alarm("PutMetricAlarm", `{"AlarmName":"bill","Namespace":"AWS/Billing","MetricName":"EstimatedCharges","Period":21600,
		"Dimensions":[{"Name":"Currency","Value":"EUR"}],"Statistic":"Maximum","EvaluationPeriods":1,"Threshold":0.01,
		"ComparisonOperator":"GreaterThanThreshold"}`)
	r.accounts[0].held["alarm"] = holding{"alarm:bill", "CW:AlarmMonitorUsage", 1}

	for week := range int64(3) {
		r.workUntil(march + (7*week+3)*day)
		r.killDuringCollection(r.coordinator())
		r.workUntil(march + (7*week+6)*day)
		r.killDuringCollection(r.nodes[:week+1]...) // at last all three
	}
	testutil.Must(t, r.setPrices(priceChange)) // some days back
	r.loseHost()
	r.workUntil(march + 28*day)
	r.deleteAccount(r.accounts[2])
	r.workUntil(april - 3*3600)
	testutil.Must(t, testutil.Poll(10*time.Minute, func() error {
		if state := alarm("DescribeAlarms", "{}").Text("StateValue"); state != "ALARM" {
			time.Sleep(time.Second)
			return fmt.Errorf("the alarm on the charges is %s", state)
		}
		return nil
	}))
	r.storeCounts()
	r.advance(april + 2*3600)
	testutil.Must(t, testutil.Poll(12*time.Minute, func() error {
		time.Sleep(time.Second)
		if r.asOperator(tenant.REST("s3", "GET",
			"/reports?prefix=focus%2Fbilling_period%3D2026-04",
			nil)).Text("Key") == "" {
			return fmt.Errorf("the daily export has no file for April")
		}
		return nil
	}))
	r.cli(nil, "usage", "export") // the daily one may have begun before the month was closed
	closed := r.checkMarch()
	r.checkExport()

	err := r.setPrices(april - day)
	if err == nil || !strings.Contains(err.Error(), "line 2: 2026-03-31 is in a closed") {
		t.Errorf("prices for the closed month: %v, want a refusal with the line", err)
	}
	r.workUntil(april + day)
	r.advance(april + 20*day) // all hours of March are folded
	r.killDuringCollection(r.nodes...)
	if later := r.report(); fmt.Sprint(later) != fmt.Sprint(closed) {
		t.Errorf("the closed month has changed from %v to %v", closed, later)
	}
	for _, n := range r.nodes {
		if strings.Contains(n.LogTail(1<<30), "metered bytes differed") {
			t.Error("a survey had to correct the ledger")
		}
	}
}

const priceChange = march + 16*day

// priceOf is the same for all usage types that the model has.
func priceOf(at int64) string {
	if at < priceChange {
		return "0.0116"
	}
	return "7.3000000001"
}

func (r *region) setPrices(from int64) error {
	text := fmt.Sprintf(`currency: EUR
from: %s
prices:
  AmazonEC2: {"BoxUsage:*": %[2]s, "EBS:VolumeUsage*": %[2]s, "EBS:SnapshotUsage": %[2]s}
  AmazonS3: {"TimedStorage*": %[2]s}
  AmazonVPC: {"Public*": %[2]s}
  AmazonCloudWatch: {"CW:Alarm*": %[2]s}`, time.Unix(from, 0).UTC().Format(time.DateOnly), priceOf(from))
	testutil.Must(r, os.WriteFile(r.dir+"/prices", []byte(text), 0o600))
	_, err := r.node().CLI("admin", "prices", "set", r.dir+"/prices")
	return err
}

func (r *region) advance(to int64) {
	for _, a := range r.accounts {
		a.pass(r.now, to)
	}
	r.setTime(to)
}

// workUntil makes random calls at random times. While a host is lost, they are only those of S3.
func (r *region) workUntil(end int64) {
	for r.now < end {
		switch a, choice := r.accounts[r.random.IntN(len(r.accounts))], r.random.IntN(10); {
		case a.held == nil:
		case choice < 7 || len(r.running()) < len(r.nodes):
			a.changeObject()
		case choice < 9:
			a.changeInstance()
		default:
			a.changeOtherResource()
		}
		r.advance(r.now + 1 + r.random.Int64N([]int64{2, 600, 10_000}[r.random.IntN(3)]))
		if r.random.IntN(40) == 0 {
			r.storeCounts()
		}
	}
}

// storeCounts does what each node does by itself once in a real minute.
func (r *region) storeCounts() {
	for _, n := range r.running() {
		testutil.MustGet(n.CLI("usage"))(r)
	}
	for _, a := range r.accounts {
		a.unstored = 0
	}
}

func (r *region) coordinator() *harness.Server {
	for _, n := range r.settled().Nodes {
		if n.Coordinator {
			return r.nodes[n.Name[1]-'0']
		}
	}
	r.Fatal("the cluster has no coordinator")
	return nil
}

func (r *region) kill(victims ...*harness.Server) {
	for _, n := range victims {
		n.Kill()
	}
	for _, a := range r.accounts {
		a.atRisk, a.unstored = a.atRisk+a.unstored, 0
	}
}

func (r *region) killDuringCollection(victims ...*harness.Server) {
	c := tenant.Client{Target: r.coordinator().Target()}
	defer c.Close()
	var collecting sync.WaitGroup
	collecting.Go(func() { _, _ = c.Do(tenant.REST("aureole", "GET", "/admin/v1/usage/current", nil)) })
	time.Sleep(rand.N(30 * time.Millisecond))
	r.kill(victims...)
	r.restart(victims...)
	collecting.Wait()
}

// restart waits, while the clock stands still, until all is as before.
func (r *region) restart(nodes ...*harness.Server) {
	for _, n := range nodes {
		testutil.Must(r, n.Launch())
	}
	for _, n := range nodes {
		testutil.Must(r, n.WaitReady())
	}
	r.settled()
	for _, a := range r.accounts {
		for _, id := range a.all("i-") {
			if a.down[id] {
				continue
			}
			// A simulated guest dies with its server, and is started again.
			testutil.Eventually(r, id+" has a host", func() bool { return !a.hostIsLost(id) })
			a.ec2("StopInstances", "InstanceId.1=%s", a.awaitInstance(id, "running").Text("instanceId"))
			a.awaitInstance(id, "stopped")
			a.ec2("StartInstances", "InstanceId.1=%s", id)
			a.awaitInstance(id, "running")
		}
	}
}

func (a *account) hostIsLost(id string) bool {
	return a.ec2("DescribeInstanceStatus", "InstanceId.1=%s&Filter.1.Name=system-status.status&Filter.1.Value.1=impaired",
		id).Text("instanceId") != ""
}

// loseHost kills a host for two days. Its lease ends 17 seconds after its death.
func (r *region) loseHost() {
	a := r.accounts[0]
	before := a.all("i-")
	a.launch()
	pinned := slices.DeleteFunc(a.all("i-"), func(id string) bool { return slices.Contains(before, id) })[0]
	a.ec2("ModifyInstanceMaintenanceOptions", "InstanceId=%s&AutoRecovery=disabled", pinned)
	var victim *harness.Server
	var guests []struct{ ID string }
	for _, h := range r.settled().Hosts {
		if slices.Contains(h.Instances, struct{ ID string }{pinned}) {
			victim, guests = r.nodes[h.Name[1]-'0'], h.Instances
		}
	}
	r.kill(victim)
	r.advance(r.now + 17)
	testutil.MustGet(r.node().ClusterWhen(4*time.Minute, func(c harness.Cluster) bool { return !c.Healthy() }))(r)
	testutil.Eventually(r, "the lease ends", func() bool { return a.hostIsLost(pinned) })
	stranded := map[string]*account{}
	for _, a := range r.accounts {
		for _, g := range guests {
			if _, own := a.held[g.ID]; own && !a.down[g.ID] {
				a.down[g.ID], stranded[g.ID] = true, a
			}
		}
	}
	r.workUntil(r.now + 2*day)
	for id, a := range stranded {
		a.down[id] = false
	}
	r.restart(victim)
}

func (r *region) deleteAccount(a *account) {
	r.cli(nil, "admin", "account", "close", a.id)
	testutil.EventuallySucceeds(r, "the deletion", func() error {
		_, err := r.node().CLI("admin", "account", "delete", a.id, "--yes")
		return err
	})
	a.held = nil
}
