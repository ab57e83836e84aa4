// Command bench measures the performance of an S3 server. It builds and starts Aureole, and can compare it with another
// server, the peer.
//
// For every scenario it prints the number of operations or megabytes per second, the latency at p50 and p99, the
// server's CPU seconds per 1,000 requests, and its maximum memory. The values are the median of all rounds, with their
// spread. To compare with a peer, set BENCH_PEER=http://host:port, BENCH_PEER_ACCESS_KEY and BENCH_PEER_SECRET_KEY.
// Each round measures both servers sequentially, so their ratio is valid even if the speed of the machine varies over
// time. Absolute values from shared machines are only rough. The process of the peer is the one that listens on its
// port, or BENCH_PEER_PID. BENCH_PEER_NAME names it. BENCH_PEER2 and BENCH_PEER3 add more peers in the same way.
//
// The load generator shares the CPU cores with the server. To use little CPU time, it writes its requests itself, over
// persistent connections and with precomputed payload hashes. It verifies every body that it reads.
//
//	go run ./integration/bench                     all scenarios, about 15 minutes
//	go run ./integration/bench -quick              one short round of everything, about a minute
//	go run ./integration/bench -only put-4k-c32    some scenarios, by prefix, separated by commas
//	go run ./integration/bench -ceiling            small uploads, also to a server that does nothing but hash and sync them
//	go run ./integration/bench -lifecycle          LIST of 1,000,000 versions, a lifecycle pass over them beside requests
//	go run ./integration/bench -session            a session of a role against the root's key
//	go run ./integration/bench -backup             requests beside a backup
//	go run ./integration/bench -tenants            a modest tenant beside one that is full, and that floods the server
//	go run ./integration/bench -beside-prune       PUTs of two accounts, while one floods another bucket with DeleteObjects
//	go run ./integration/bench -scale              growth to 1,000,000 objects, start-up time, memory under load
//	go run ./integration/bench -fill-and-prune     -million small objects into one bucket, step by step, and their deletion
//	go run ./integration/bench -growth             with the index in MySQL: 3 and 9 nodes, -objects and -million objects
//	go run ./integration/bench -nodes 3            a cluster
//	go run ./integration/bench -before PROGRAM     beside another version with as many nodes; -minio does so for MinIO
//	go run ./integration/bench -nodes 3 -ceiling   large downloads, also from a server that only relays half through TLS
//	go run ./integration/bench -repair             erasure codes: space, degraded reads, the loss of one node of seven
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
)

// config holds the flags of the command line.
type config struct {
	rounds    int
	duration  time.Duration
	only      []string
	quick     bool
	scale     bool
	growth    bool
	repair    bool
	nodes     int
	minio     string
	nodeIP    string
	delay     time.Duration
	prefill   int
	prune     bool
	before    string
	lifecycle bool
	backup    bool
	session   bool
	ceiling   bool
	tenants   bool
	neighbor  bool // PUTs beside a prune
	percent   int  // for -tenants: how full the first tenant is
	fill      bool // for -lifecycle: only create the versions
	objects   int  // number of objects for listings
	million   int  // number of objects for -scale
	dir       string
	jsonOut   string
	page      string
	pprof     string
	tls       bool
	devices   int
	args      []string
}

func main() {
	var c config
	var only string
	flag.IntVar(&c.rounds, "rounds", 5, "rounds of every scenario; medians are over rounds")
	flag.DurationVar(&c.duration, "duration", 4*time.Second, "length of one measurement")
	flag.StringVar(&only, "only", "", "scenarios to run, by prefix, separated by commas")
	flag.BoolVar(&c.quick, "quick", false, "one round of one second and small data sets")
	flag.BoolVar(&c.scale, "scale", false, "measure growth, start-up and memory up to -million objects instead")
	flag.BoolVar(&c.growth, "growth", false, "measure the external index instead; -only takes nodes, clusters, objects")
	flag.BoolVar(&c.repair, "repair", false, "measure erasure codes and repair instead; -only takes degraded, idle or busy")
	flag.IntVar(&c.nodes, "nodes", 1, "nodes of each cluster")
	flag.StringVar(&c.minio, "minio", "", "the MinIO binary, for example from conda-forge's minio-server")
	flag.StringVar(&c.nodeIP, "node-ip", "127.0.0.1",
		"address at which the nodes of a cluster reach each other; MinIO refuses loopback in a container")
	flag.DurationVar(&c.delay, "delay", 0, "round-trip time between nodes; needs -node-ip and a network namespace")
	flag.IntVar(&c.prefill, "prefill", 0, "objects of 4 KiB that each server gets before the first scenario")
	flag.BoolVar(&c.prune, "fill-and-prune", false, "measure filling and emptying a bucket of -million objects instead")
	flag.StringVar(&c.before, "before", "", "the binary of another version of Aureole")
	flag.IntVar(&c.objects, "objects", 100_000, "objects of the listing scenarios")
	flag.BoolVar(&c.lifecycle, "lifecycle", false,
		"measure a listing of -million versions and a lifecycle pass over them instead")
	flag.BoolVar(&c.backup, "backup", false, "measure requests with and without a backup beside them instead")
	flag.BoolVar(&c.tenants, "tenants", false, "measure what one tenant does to another instead")
	flag.BoolVar(&c.neighbor, "beside-prune", false, "measure PUTs beside a flood of DeleteObjects instead")
	flag.IntVar(&c.percent, "percent", 100, "with -tenants: the part of the default quotas that the first tenant fills")
	flag.BoolVar(&c.session, "session", false,
		"compare a session of a role with the root's key, instead of our server with a peer")
	flag.BoolVar(&c.ceiling, "ceiling", false,
		"measure small uploads only, with one more peer that does nothing but hash and sync them; with -nodes, large downloads")
	ceilingLog := flag.String(ceilingFlag, "", "be that peer, with a log in this directory (-ceiling starts it)")
	relayDir := flag.String(relayFlag, "", "be the peer of -ceiling with -nodes, with files in this directory")
	flag.BoolVar(&c.fill, "fill", false, "with -lifecycle and -dir: only make the versions, for a later run")
	flag.IntVar(&c.million, "million", 1_000_000, "objects of the scale run")
	flag.StringVar(&c.dir, "dir", "", "directory for the server's data (default: a temporary one)")
	flag.StringVar(&c.jsonOut, "json", "", "write all measurements to this file")
	flag.StringVar(&c.page, "page", "", "measure nothing, but write the results in this directory into "+pageFile)
	flag.StringVar(&c.pprof, "pprof", "", "save a CPU profile of our server per scenario into this directory")
	flag.BoolVar(&c.tls, "tls", false, "measure over TLS")
	flag.IntVar(&c.devices, "devices", 1, "data directories of our server")
	flag.Parse()
	if *ceilingLog != "" {
		fmt.Fprintln(os.Stderr, "ceiling:", serveCeiling(*ceilingLog))
		os.Exit(1)
	}
	if *relayDir != "" {
		fmt.Fprintln(os.Stderr, "ceiling:", serveRelay(*relayDir))
		os.Exit(1)
	}
	if c.ceiling && c.nodes > 1 {
		only = "get-64m"
	} else if c.ceiling {
		only = "put-4k,put-100k"
	}
	if only != "" {
		c.only = strings.Split(only, ",")
	}
	c.args = flag.Args()
	if c.quick {
		c.rounds, c.duration = 1, time.Second
		c.objects, c.percent = min(c.objects, 10_000), min(c.percent, 2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, c); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		stop()
		os.Exit(1)
	}
}

func run(ctx context.Context, c config) error {
	if c.page != "" {
		return writePage(c.page)
	}
	dir := c.dir
	if dir == "" {
		var err error
		if dir, err = os.MkdirTemp("", "aureole-bench-"); err != nil {
			return err
		}
		defer os.RemoveAll(dir)
	}
	opts := harness.Options{Dir: dir, TLS: c.tls, Devices: c.devices, Args: c.args}
	if c.pprof != "" {
		if err := os.MkdirAll(c.pprof, 0o755); err != nil {
			return err
		}
		opts.Args = append(opts.Args, "--pprof")
	}
	if c.repair {
		return runRepair(ctx, c, opts)
	}
	if c.nodes > 1 || c.minio != "" || c.before != "" {
		return runCluster(ctx, c, opts)
	}
	if c.growth {
		return runGrowth(ctx, c, opts)
	}
	if c.neighbor {
		return runBesidePrune(ctx, c, opts)
	}
	if c.tenants {
		return runTenants(ctx, c, opts)
	}
	server, err := harness.New(opts)
	if err != nil {
		return err
	}
	defer server.Kill()
	if c.scale {
		return runScale(ctx, c, server)
	}
	if c.prune {
		return runFillAndPrune(ctx, c, server)
	}
	if c.backup {
		return runBackup(ctx, c, server)
	}
	if c.lifecycle {
		return runLifecycle(ctx, c, server)
	}

	targets := []*target{ourTarget(server)}
	if c.session {
		session, err := sessionTarget(*targets[0])
		if err != nil {
			return err
		}
		targets = []*target{session, targets[0]}
	}
	for _, variable := range []string{"BENCH_PEER", "BENCH_PEER2", "BENCH_PEER3"} {
		peer, err := peerTarget(variable)
		if err != nil {
			return err
		}
		if peer != nil {
			targets = append(targets, peer)
		}
	}
	if c.ceiling {
		ceiling, stop, err := startCeiling(ceilingFlag, dir)
		if err != nil {
			return fmt.Errorf("ceiling: %w", err)
		}
		defer stop()
		targets = append(targets, ceiling)
	}
	fmt.Printf("%d cores, %s, %d rounds of %v\n", runtime.NumCPU(), runtime.Version(), c.rounds, c.duration)
	for _, t := range targets {
		fmt.Printf("%-8s %s (process %d)\n", t.name, t.wire.Endpoint, t.pid())
		if err := t.prepare(); err != nil {
			return fmt.Errorf("%s: %w", t.name, err)
		}
	}
	table, err := measureAll(ctx, c, targets)
	if err != nil {
		return err
	}
	if err := table.write(c); err != nil {
		return err
	}
	shutdown, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
	defer cancel()
	return server.Stop(shutdown)
}
