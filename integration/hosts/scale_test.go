//go:build long

package hosts_test

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"
	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

var (
	instances = flag.Int("hosts.instances", 5000, "how many instances the benchmarks launch")
	callers   = flag.Int("hosts.clients", 16, "clients that launch them")
	single    = flag.String("hosts.single", "",
		"binary for the single node of BenchmarkManyInstances, such as an earlier version")
)

// BenchmarkManyInstances launches instances of the in-memory driver, 20 per call: on a single node, and on 20
// compute-only hosts that use one or three nodes with the store.
//
// All processes run on this computer. With "apart", the node that serves the API shares one processor with the clients,
// and the hosts have another; for a single node that is only its libvirtd. Either way, this computer limits the rate at
// which instances start running.
func BenchmarkManyInstances(b *testing.B) {
	for _, c := range []struct {
		name          string
		stores, hosts int
		apart         bool
	}{
		{"single", 0, 1, false}, {"single,apart", 0, 1, true},
		{"stores=1,hosts=20", 1, 20, false}, {"stores=1,hosts=20,apart", 1, 20, true},
		{"stores=3,hosts=20", 3, 20, false}, {"stores=3,hosts=20,apart", 3, 20, true},
	} {
		b.Run(c.name, func(b *testing.B) {
			var r *region
			if c.stores == 0 {
				r = singleNode(b)
			} else {
				r = scaleRegion(b, c.stores, c.hosts, "--election-timeout", "2s", "--host-lease", "1m")
			}
			r.ec2 = slices.Concat(r.stores, r.hosts)[0].client()
			if c.apart {
				pinProcessors(b, r)
			}
			hosts, stores, began := cpuTime(b, r.hosts), cpuTime(b, r.stores), time.Now()
			launchMany(b, r)
			b.ReportMetric(float64(*instances)/time.Since(began).Seconds(), "accepted/s")
			eventually(b, "all run", func() error {
				out, err := r.ec2.DescribeInstances(b.Context(), &ec2.DescribeInstancesInput{MaxResults: aws.Int32(5),
					Filters: []types.Filter{
						{Name: new("instance-state-code"), Values: []string{"0", "32", "48", "64", "80"}},
					}})
				if err == nil && len(out.Reservations) > 0 {
					err = fmt.Errorf("one is %s", out.Reservations[0].Instances[0].State.Name)
				}
				return err
			})
			b.ReportMetric(float64(*instances)/time.Since(began).Seconds(), "running/s")
			b.ReportMetric((cpuTime(b, r.hosts) - hosts).Seconds(), "cpu-s/host")
			b.ReportMetric((cpuTime(b, r.stores) - stores).Seconds(), "cpu-s/store")
		})
	}
}

// pinProcessors binds the processes of a region to two processors.
func pinProcessors(b *testing.B, r *region) {
	const bind = `for pid in %s; do taskset --all-tasks --cpu-list --pid %s $pid; done; :`
	for _, h := range r.hosts {
		h.run(b, "sh", "-c", fmt.Sprintf(bind, fmt.Sprintf("$(pgrep --ns %d --nslist net)", h.PID()), "1"))
	}
	pids := fmt.Sprint(os.Getpid(), " ", slices.Concat(r.stores, r.hosts)[0].PID())
	for _, s := range r.stores {
		pids += fmt.Sprint(" ", s.PID())
	}
	output(b, exec.Command("sh", "-c", fmt.Sprintf(bind, pids, "0")))
	all := fmt.Sprint("0-", runtime.NumCPU()-1)
	b.Cleanup(func() { output(b, exec.Command("sh", "-c", fmt.Sprintf(bind, fmt.Sprint(os.Getpid()), all))) })
	time.Sleep(1500 * time.Millisecond) // until the runtimes have adjusted GOMAXPROCS
}

// BenchmarkOneMoreHost compares what 3 stores and 20 hosts with 5,000 instances consume when idle, with and without
// further hosts. One more host would be lost in the noise, so it adds ten, which it alternately stops and starts.
func BenchmarkOneMoreHost(b *testing.B) {
	const hosts, more, turns, span = 20, 10, 4, 10 * time.Second
	flags := []string{"--election-timeout", "500ms", "--host-lease", "20s"} // the defaults
	r := scaleRegion(b, 3, hosts, flags...)
	launchMany(b, r)
	for turn := range 2 * turns {
		for range more * (turn % 2) {
			r.add(b, "test", flags...)
		}
		r.settle(b)
		time.Sleep(span / 2)
		hosts0, stores0 := cpuTime(b, r.hosts[:hosts]), cpuTime(b, r.stores)
		time.Sleep(span)
		percent := func(d time.Duration) float64 { return 100 * d.Seconds() / span.Seconds() }
		b.Logf("%d hosts: a store takes %.2f %% of a core, a host %.3f %%", len(r.hosts),
			percent(cpuTime(b, r.stores)-stores0), percent(cpuTime(b, r.hosts[:hosts])-hosts0))
		for _, h := range r.hosts[hosts:] {
			h.halt(b)
			r.cluster(b, "remove", "--force", h.name)
		}
		r.hosts = r.hosts[:hosts]
	}
}

func singleNode(b *testing.B) *region {
	if *single != "" {
		b.Setenv("AUREOLE_TEST_BINARY", *single)
	}
	r := new(region)
	b.Cleanup(func() { r.end(b) })
	r.hosts = []*host{r.serve(b, "test")}
	r.ec2 = r.hosts[0].client()
	r.prepare(b)
	return r
}

func scaleRegion(b *testing.B, stores, hosts int, flags ...string) *region {
	r := new(region)
	b.Cleanup(func() { r.end(b) })
	r.addStores(b, stores, flags...)
	r.start(b, hosts, "test", flags...)
	return r
}

// cpuTime returns the mean processor time of servers so far.
func cpuTime(b *testing.B, of []*host) (mean time.Duration) {
	for _, h := range of {
		var cpu unix.Timespec // this is the clock of clock_getcpuclockid(3)
		testutil.Must(b, unix.ClockGettime(int32(^h.PID()<<3|2), &cpu))
		mean += time.Duration(cpu.Nano()) / time.Duration(len(of))
	}
	return mean
}

// undecoded reads responses and counts their instances without passing them to the SDK, which would take longer to
// decode them than the server takes to produce them.
type undecoded struct {
	ec2.HTTPClient
	instances atomic.Int64
}

func (u *undecoded) Do(req *http.Request) (*http.Response, error) {
	resp, err := u.HTTPClient.Do(req)
	if err != nil || resp.StatusCode != http.StatusOK {
		return resp, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	u.instances.Add(int64(bytes.Count(body, []byte("<instanceId>"))))
	return &http.Response{
		StatusCode: resp.StatusCode, Header: resp.Header,
		Body: io.NopCloser(strings.NewReader("<RunInstancesResponse/>")),
	}, err
}

func launchMany(b *testing.B, r *region) {
	responses := &undecoded{HTTPClient: r.ec2.Options().HTTPClient}
	var clients sync.WaitGroup
	for client := range *callers {
		clients.Go(func() {
			for n := client; n < *instances/20; n += *callers {
				if _, err := r.ec2.RunInstances(b.Context(), r.input(func(in *ec2.RunInstancesInput) {
					in.MinCount, in.MaxCount = aws.Int32(20), aws.Int32(20)
					in.Placement = &types.Placement{AvailabilityZone: new("us-east-1" + "abc"[n%3:][:1])}
				}), func(o *ec2.Options) { o.HTTPClient = responses }); err != nil {
					b.Error(err)
				}
			}
		})
	}
	clients.Wait()
	if responses.instances.Load() != int64(*instances) {
		b.Errorf("the responses list %d instances, want all that were launched", responses.instances.Load())
	}
}
