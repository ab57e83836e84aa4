package main

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/tenant"
)

const (
	byteQuota    = 2 << 30  // byte quota of tenant A
	importSpace  = 64 << 20 // part of that quota, left free so that A's imports are not refused
	floodClients = 64
	// costClients is the number of concurrent clients used to measure the CPU cost of tenant B's calls. A single client
	// would mostly wait, for the disk or for awshttp.DelayResponse, and the server's work for A's idle instances would
	// be attributed to its few calls.
	costClients = 8
	// Limits on how much the noisy tenant A may affect the small tenant B: the factor by which B's CPU cost grows when
	// A is at its quotas, the factor by which B's p99 grows when A floods the server, and the duration of B's import.
	goalCPU, goalTail, goalImport = 1.2, 3.0, 2 * time.Second
)

// resident is a tenant on a server.
type resident struct {
	*target
	tenant.Client
	tenant.Holdings
}

// newResident creates an account, and fills it as [tenant.Client.Fill] describes.
func newResident(ctx context.Context, s *harness.Server, name string, count func(int) int) (r *resident, err error) {
	r = &resident{target: ourTarget(s)}
	r.wire.Access, r.wire.Secret = "AKIATENANT"+name+"000000000", "secret-of-tenant-"+name
	if _, err := s.CLI("admin", "user", "create", name, "--access-key", r.wire.Access, "--secret-key",
		r.wire.Secret); err != nil {
		return nil, err
	}
	r.Target = r.wire
	if r.Holdings, err = r.Fill(ctx, count); err != nil {
		return nil, err
	}
	var zeros bytes.Buffer
	packer := gzip.NewWriter(&zeros)
	_, err = packer.Write(make([]byte, 64<<20))
	err = cmp.Or(err, packer.Close())
	for key, body := range map[string][]byte{
		"small": harness.Bytes(1, 4*kib), "sector": harness.Bytes(2, 512), "zeros.gz": zeros.Bytes(),
	} {
		_, failed := r.Do(r.object("PUT", key, body))
		err = cmp.Or(err, failed)
	}
	return r, err
}

func (r *resident) object(method, key string, body []byte) tenant.Call {
	c := tenant.REST("s3", method, "/"+r.Bucket+"/"+key, body)
	c.Name = "s3:" + method + " " + key
	return c
}

// calls returns a typical mix of API calls. page holds the pagination parameters for the EC2 Describe calls.
func (r *resident) calls(page string) []tenant.Call {
	return []tenant.Call{
		r.object("GET", "small", nil), r.object("PUT", "small", harness.Bytes(1, 4*kib)),
		r.object("GET", "?list-type=2", nil), tenant.REST("s3", "GET", "/?max-buckets=1000", nil),
		tenant.Query("ec2", "DescribeInstances", "%s", page), tenant.Query("ec2", "DescribeVolumes", "%s", page),
		tenant.Query("ec2", "DescribeImages", "%s", page), tenant.Query("ec2", "DescribeSnapshots", "%s", page),
		tenant.Query("ec2", "DescribeSecurityGroups", "%s", page),
		tenant.Query("ec2", "CreateTags", "ResourceId.1=%s&Tag.1.Key=k&Tag.1.Value=v", r.Snapshot),
		tenant.Query("iam", "ListRoles", ""),
		tenant.Query("iam", "PutRolePolicy", "RoleName=r0&PolicyName=p&PolicyDocument=%s", tenant.Policy),
		tenant.JSON("kms", "TrentService.ListKeys", "{}"),
	}
}

// measure runs clients that cycle through the calls. A call that fails ends the measurement with an error.
func (r *resident) measure(ctx context.Context, d time.Duration, clients int, calls ...tenant.Call) (sample, error) {
	workers := make([]worker, clients)
	for i := range workers {
		c := tenant.Client{Target: r.Target}
		defer c.Close()
		workers[i] = func(n int) (int64, error) {
			_, err := c.Do(calls[n%len(calls)])
			return 0, err
		}
	}
	return drive(ctx, r.target, workers, d, 0)
}

func (r *resident) importCall(key string) tenant.Call {
	return tenant.Query("ec2", "ImportSnapshot",
		"DiskContainer.UserBucket.S3Bucket=%s&DiskContainer.UserBucket.S3Key=%s", r.Bucket, key)
}

// importSector returns how long the import of one sector takes, from the call until its task is completed.
func (r *resident) importSector(ctx context.Context) (time.Duration, error) {
	r.Close() // the server may have closed connections that were idle
	start := time.Now()
	task, err := r.Do(r.importCall("sector"))
	describe := tenant.Query("ec2", "DescribeImportSnapshotTasks", "ImportTaskId.1=%s", task.Text("importTaskId"))
	for err == nil && task.Text("status") == "active" && ctx.Err() == nil {
		time.Sleep(10 * time.Millisecond)
		task, err = r.Do(describe)
	}
	if err == nil && task.Text("status") != "completed" {
		err = fmt.Errorf("the import did not complete: %s", task)
	}
	return time.Since(start), err
}

// flood makes calls and imports as fast as the server allows, until stop is called. stop returns the numbers of calls
// that succeeded and that did not.
func (r *resident) flood(ctx context.Context) (stop func() (served, refused int64)) {
	ctx, cancel := context.WithCancel(ctx)
	var clients sync.WaitGroup
	var served, refused atomic.Int64
	calls := append(r.calls("MaxResults=1000"), r.importCall("zeros.gz"))
	for n := range floodClients {
		clients.Go(func() {
			c := tenant.Client{Target: r.Target}
			defer c.Close()
			for ctx.Err() == nil {
				body, err := c.Do(calls[n%len(calls)])
				if err != nil {
					refused.Add(1)
					continue
				}
				served.Add(1)
				if task := body.Text("importTaskId"); task != "" {
					time.Sleep(time.Second)
					// The task may have ended, and then cannot be cancelled.
					_, _ = c.Do(tenant.Query("ec2", "CancelImportTask", "ImportTaskId=%s", task))
				}
			}
		})
	}
	return func() (int64, int64) {
		cancel()
		clients.Wait()
		return served.Load(), refused.Load()
	}
}

// runTenants measures noisy-neighbor effects: how a tenant A that fills its quotas or floods the server affects a small
// tenant B. It returns an error if a goal is missed.
func runTenants(ctx context.Context, c config, opts harness.Options) error {
	opts.Args = append(opts.Args, "--hypervisor", "test")
	var b [2]*resident // alone on a server, and beside A on another
	for i, dir := range []string{"alone", "shared"} {
		own := opts
		own.Dir = filepath.Join(opts.Dir, dir)
		s, err := harness.New(own)
		if err != nil {
			return err
		}
		defer s.Kill()
		if b[i], err = newResident(ctx, s, "B", func(int) int { return 2 }); err != nil {
			return err
		}
		defer b[i].Close()
	}
	a, err := fillTenant(ctx, c, b[1].server)
	if err != nil {
		return err
	}
	defer a.Close()
	missed := errors.Join(compareCosts(ctx, c, b), compareTails(ctx, c, a, b[1]))

	start := time.Now()
	if err := a.server.Stop(ctx); err != nil {
		return err
	}
	if err := a.server.Start(); err != nil {
		return err
	}
	fmt.Printf("a restart took %.1f s\n", time.Since(start).Seconds())
	return errors.Join(missed, printMemory(a.target, "after the restart"))
}

// fillTenant creates tenant A and fills c.percent of its default quotas.
func fillTenant(ctx context.Context, c config, s *harness.Server) (*resident, error) {
	start := time.Now()
	a, err := newResident(ctx, s, "A", func(quota int) int { return max(1, quota*c.percent/100) })
	if err != nil {
		return nil, err
	}
	if _, err := s.CLI("admin", "quota", "set", "--account", a.Account, fmt.Sprint("bytes=", byteQuota)); err != nil {
		return nil, err
	}
	large := harness.Bytes(3, 1<<20)
	if err := a.Repeat(ctx, (byteQuota-importSpace)>>20*c.percent/100, func(n int) tenant.Call {
		return a.object("PUT", fmt.Sprint("large", n), large)
	}); err != nil {
		return nil, err
	}
	for pending := true; pending; time.Sleep(time.Second) {
		body, err := a.Do(tenant.Query("ec2", "DescribeInstances",
			"MaxResults=5&Filter.1.Name=instance-state-name&Filter.1.Value.1=pending"))
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		pending = body.Text("instanceId") != ""
	}
	fmt.Printf("A has %d%% of the default quotas after %.0f s\n", c.percent, time.Since(start).Seconds())
	return a, printMemory(a.target, "with A")
}

func printMemory(t *target, when string) error {
	all, err := t.server.Metrics()
	u := t.usage()
	fmt.Printf("%s: records count for %.0f MiB; RSS %d MiB, at the peak %d MiB\n", when,
		all["aureole_record_bytes"]/(1<<20), u.RSS>>20, u.PeakRSS>>20)
	return err
}

// compareCosts measures the CPU time of each of B's calls alternately on the servers with and without A.
func compareCosts(ctx context.Context, c config, b [2]*resident) error {
	var missed []string
	idle, before := 15*c.duration, [2]time.Duration{b[0].usage().CPU, b[1].usage().CPU}
	time.Sleep(idle)
	fmt.Printf("without calls the server uses %.1f%% of a core alone, and %.1f%% with A\n",
		100*(b[0].usage().CPU-before[0]).Seconds()/idle.Seconds(),
		100*(b[1].usage().CPU-before[1]).Seconds()/idle.Seconds())
	fmt.Printf("%-28s %12s %12s %6s\n", "CPU of B's calls", "alone, µs", "beside A", "ratio")
	for n, call := range b[0].calls("") {
		var costs [2][]float64
		var ratios []float64
		for round := range c.rounds {
			for turn := range 2 {
				i := (round + turn) % 2
				s, err := b[i].measure(ctx, c.duration/4, costClients, b[i].calls("")[n])
				if err != nil {
					return err
				}
				costs[i] = append(costs[i], s.cpuPer1000()*1000)
			}
			ratios = append(ratios, costs[1][round]/costs[0][round])
		}
		ratio := measurementOf(ratios).median
		fmt.Printf("%-28s %12.0f %12.0f %6.2f\n", call.Name, measurementOf(costs[0]).median,
			measurementOf(costs[1]).median,
			ratio)
		if ratio > goalCPU {
			missed = append(missed, call.Name)
		}
	}
	if missed != nil {
		return fmt.Errorf("beside A these calls cost more than %v times the CPU: %s", goalCPU,
			strings.Join(missed, ", "))
	}
	return nil
}

// compareTails measures B's tail latency, alternately with and without a flood of calls from A.
func compareTails(ctx context.Context, c config, a, b *resident) (missed error) {
	var ratios, imports []float64
	var peak int64
	for round := range c.rounds {
		quiet, err := b.measure(ctx, c.duration, 1, b.calls("")...)
		if err != nil {
			return err
		}
		stop := a.flood(ctx)
		onset, err := b.measure(ctx, time.Second, 1, b.calls("")...)
		busy, busyErr := b.measure(ctx, c.duration, 1, b.calls("")...)
		// Turns are the concurrency slots of the server's fair queuing.
		turns, metricErr := a.server.Metric("aureole_call_turns")
		took, importErr := b.importSector(ctx)
		served, refused := stop()
		if err := cmp.Or(err, busyErr, metricErr, importErr); err != nil {
			return fmt.Errorf("B during the flood: %w", err)
		}
		fmt.Printf("round %d: p50 and p99 of B %.1f and %.1f ms; in the first second of the flood %.1f and %.1f; then "+
			"%.1f and %.1f; import %.2f s; A: %.0f turns, %d calls served, %d refused\n", round+1, ms(quiet.P50),
			ms(quiet.P99),
			ms(onset.P50), ms(onset.P99), ms(busy.P50), ms(busy.P99), took.Seconds(), turns, served, refused)
		ratios, imports = append(ratios, ms(busy.P99)/ms(quiet.P99)), append(imports, took.Seconds())
		peak = max(peak, onset.PeakRSS, busy.PeakRSS)
	}
	tail, took := measurementOf(ratios).median, measurementOf(imports).median
	fmt.Printf("during the flood: no call of B failed, p99 %.2f times the quiet one, import %.2f s, peak RSS %d MiB\n",
		tail, took, peak>>20)
	if tail > goalTail || took > goalImport.Seconds() {
		return fmt.Errorf("the goals are a p99 of %v times the quiet one and an import within %v", goalTail, goalImport)
	}
	return nil
}
