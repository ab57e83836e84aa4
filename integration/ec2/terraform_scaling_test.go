//go:build terraform

package ec2

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// visitors request a page at a steady rate, without retries.
type visitors struct {
	perSecond atomic.Int64

	mu       sync.Mutex
	pages    []string
	failures []string
}

func fetchPage(address string) (string, error) {
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get(address)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		err = errors.New(response.Status)
	}
	return strings.TrimSpace(string(page)), err
}

// visit begins the requests. stop waits for those that are under way.
func (v *visitors) visit(address string) (stop func()) {
	var requests sync.WaitGroup
	var stopped atomic.Bool
	v.pages, v.failures = nil, nil
	requests.Go(func() {
		for ; !stopped.Load(); time.Sleep(time.Second / time.Duration(v.perSecond.Load())) {
			requests.Go(func() {
				page, err := fetchPage(address)
				v.mu.Lock()
				defer v.mu.Unlock()
				v.pages = append(v.pages, page)
				if err != nil {
					v.failures = append(v.failures, time.Now().Format(time.TimeOnly)+" "+err.Error())
				}
			})
		}
	})
	return func() { stopped.Store(true); requests.Wait() }
}

// await waits until the latest requests were all served, by n instances of a release other than the instance except. It
// returns one of those instances.
func (v *visitors) await(t *testing.T, n int, release, except string) (id string) {
	t.Helper()
	testutil.Must(t, testutil.Poll(6*time.Minute, func() error {
		v.mu.Lock()
		defer v.mu.Unlock()
		seen := slices.Compact(slices.Sorted(slices.Values(v.pages[max(0, len(v.pages)-20):])))
		ok := len(seen) == n
		for k := 0; ok && k < n; k++ {
			id, ok = strings.CutPrefix(seen[k], "release "+release+" on ")
			ok = ok && id != except
		}
		if !ok {
			return fmt.Errorf("the latest pages are %q, want release %s from %d instances", seen, release, n)
		}
		return nil
	}))
	return id
}

func TestTerraformExampleHealsScalesAndRefreshes(t *testing.T) {
	c := guests(t)
	api := tenant.Client{
		Target: c.Target(),
	}
	ofGroup := func(action, more string) (string, error) {
		defer api.Close()
		body, err := api.Do(tenant.Query("autoscaling", action, "AutoScalingGroupName=web%s", more))
		return string(body), err
	}
	defer func() {
		if t.Failed() {
			t.Log(ofGroup("DescribeScalingActivities", ""))
			t.Log(ofGroup("DeleteAutoScalingGroup",
				"&ForceDelete=true")) // or it would replace what the cleanup ends
			found, _ := api.Do(tenant.Query("elbv2", "DescribeLoadBalancers", "")) // its proxy would outlive the server
			_, err := api.Do(tenant.Query("elbv2", "DeleteLoadBalancer", "LoadBalancerArn=%s",
				found.Text("LoadBalancerArn")))
			t.Log(err)
		}
	}()
	const example = "../../examples/auto-scaling/"
	tf := harness.NewTerraform(t, c.Server, example+"main.tf", example+"network.tf", example+"user-data.sh")
	tf.Vars = map[string]any{"image": c.image}
	tf.Apply("25 added, 0 changed, 0 destroyed")
	address := tf.Output("url")

	var v visitors
	const steady, load = 5, 10
	v.perSecond.Store(steady)
	phase := func(name string, mayFail bool, run func()) {
		began, stop := time.Now(), v.visit(address)
		defer stop()
		run()
		stop()
		t.Logf("%s: %v, %d requests, %d failed", name, time.Since(began).Round(time.Second), len(v.pages),
			len(v.failures))
		if len(v.failures) > 0 && !mayFail {
			t.Errorf("%s: these requests failed: %q", name, v.failures)
		}
	}
	phase("a guest is killed", true, func() {
		id := v.await(t, 2, "1", "")
		domains := c.domains()
		domain := domains[slices.IndexFunc(domains, func(name string) bool { return strings.Contains(name, id) })]
		testutil.Must(t, exec.Command("virsh", "-c", c.virsh, "destroy", domain).Run())
		v.await(t, 2, "1", id)
		c.await(t, id, "terminated", boot)
	})
	phase("the group grows", false, func() { v.perSecond.Store(load); v.await(t, 3, "1", "") })
	phase("the group shrinks", false, func() {
		v.perSecond.Store(steady)
		testutil.Must(t, testutil.Poll(6*time.Minute, func() error {
			history, err := ofGroup("DescribeScalingActivities", "")
			if !regexp.MustCompile("alarm web-idle.*alarm web-busy.*EC2 health check").MatchString(history) {
				return errors.Join(err, errors.New("the activities do not name the health check and both alarms"))
			}
			return nil
		}))
		testutil.Eventually(t, "two guests", func() bool { time.Sleep(time.Second); return len(c.domains()) == 2 })
	})
	phase("a refresh", false, func() {
		tf.Vars["release"] = "2"
		tf.Apply("0 added, 2 changed, 0 destroyed")
		v.await(t, 2, "2", "")
		testutil.Eventually(t, "the end of the refresh and of the old guests", func() bool {
			status := testutil.MustGet(ofGroup("DescribeInstanceRefreshes", ""))(t)
			return strings.Contains(status, ">Successful<") && len(c.domains()) == 2
		})
	})
	for path, want := range map[string]string{"state": "InService", "through-nat": "release"} {
		if got, err := fetchPage(address + path); !strings.HasPrefix(got, want) {
			t.Errorf("the page %s is %q, %v; want %s", path, got, err, want)
		}
	}

	// A check that fails reaches the idle group. Replacements would only cost boots.
	testutil.MustGet(ofGroup("SuspendProcesses", "&ScalingProcesses.member.1=ReplaceUnhealthy"))(t)
	testutil.MustGet(ofGroup("UpdateAutoScalingGroup", "&HealthCheckGracePeriod=0"))(t)
	arn := testutil.MustGet(api.Do(tenant.Query("elbv2", "DescribeTargetGroups", "")))(t).Text("TargetGroupArn")
	testutil.MustGet(api.Do(tenant.Query("elbv2", "ModifyTargetGroup", "TargetGroupArn=%s&HealthCheckPath=/no",
		arn)))(t)
	testutil.Eventually(t, "an unhealthy member", func() bool {
		members := testutil.MustGet(api.Do(tenant.Query("autoscaling", "DescribeAutoScalingInstances", "")))(t)
		return members.Text("HealthStatus") == "UNHEALTHY"
	})

	tf.Destroy()
	c.noLeaks(t)
	ctx := t.Context()
	for what, n := range map[string]int{
		"interfaces": len(testutil.MustGet(c.DescribeNetworkInterfaces(ctx, nil))(t).NetworkInterfaces),
		"addresses":  len(testutil.MustGet(c.DescribeAddresses(ctx, nil))(t).Addresses),
		"volumes":    len(testutil.MustGet(c.volumes(ctx))(t)),
		"own VPCs":   len(testutil.MustGet(c.DescribeVpcs(ctx, nil))(t).Vpcs) - 1,
	} {
		if n != 0 {
			t.Errorf("destroy has left %d %s", n, what)
		}
	}
}
