package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/mysqltest"
)

// installation is a MySQL server and the clusters, usually one, that keep their object index in it.
type installation struct {
	name     string
	database *mysqltest.Server
	url      string // URL of the last cluster's database
	nodes    []*target
	idle     cpuTimes // CPU time used per second while idle
}

// cpuTimes is the CPU time of all nodes together and of the database, in microseconds.
type cpuTimes struct{ nodes, database float64 }

// runGrowth measures how performance scales with node count and object count when the object index is in MySQL.
func runGrowth(ctx context.Context, c config, opts harness.Options) (err error) {
	if c.selected("nodes") {
		err = growNodes(ctx, c, opts, 1)
	}
	if c.selected("clusters") && err == nil {
		err = growNodes(ctx, c, opts, 3)
	}
	if c.selected("objects") && err == nil {
		err = growObjects(ctx, c, opts)
	}
	return err
}

// addCluster starts a cluster with the buckets "bench0", "bench1" and so on. The caller must call stop, even after an
// error.
func (in *installation) addCluster(nodes, buckets int, opts harness.Options) (err error) {
	if in.database == nil {
		in.database, err = mysqltest.Launch("--innodb-buffer-pool-size=4G", "--innodb-buffer-pool-instances=1",
			"--innodb-redo-log-capacity=1G")
		if err != nil {
			return err
		}
	}
	if in.url, err = in.database.CreateDatabase(); err != nil {
		return err
	}
	var cluster target
	opts.Env = []string{"AUREOLE_INDEX_STORE=" + in.url}
	if err = cluster.startCluster(nodes, opts); err != nil {
		cluster.kill()
		return err
	}
	for _, n := range cluster.nodes() {
		in.nodes = append(in.nodes, ourTarget(n.server))
	}
	for n := 0; n < buckets && err == nil; n++ {
		cluster.bucket = fmt.Sprint("bench", n)
		err = cluster.prepare()
	}
	return err
}

func (in *installation) stop() {
	for _, n := range in.nodes {
		n.server.Kill()
	}
	if in.database != nil {
		in.database.Close()
	}
}

func (in *installation) cpu() (t cpuTimes) {
	for _, n := range in.nodes {
		t.nodes += float64(n.usage().CPU.Microseconds())
	}
	t.database = float64((&target{peer: in.database.PID()}).usage().CPU.Microseconds())
	return t
}

// pair is the smaller and the larger installation of a comparison.
type pair [2]installation

func (p *pair) measureIdle(d time.Duration) {
	fmt.Println("Measuring.")
	before := [2]cpuTimes{p[0].cpu(), p[1].cpu()}
	time.Sleep(d)
	for i := range p {
		in, now := &p[i], p[i].cpu()
		in.idle.nodes = (now.nodes - before[i].nodes) / d.Seconds()
		in.idle.database = (now.database - before[i].database) / d.Seconds()
		fmt.Printf("%s, idle: %.1f %% of a core for each node, %.1f %% for the database\n", in.name,
			in.idle.nodes/1e4/float64(len(in.nodes)), in.idle.database/1e4)
	}
}

// workload is the client activity in a comparison. The clients are spread evenly over the nodes.
type workload struct {
	title   string
	clients [2]int
	limit   int // requests in a round; 0 means that a round lasts config.duration
	request func(side int, c *client) error
}

// compare measures both installations alternately, after a warm-up round. It prints the medians, and the medians of the
// ratios. Idle CPU use is subtracted from the nodes' CPU time.
func (p *pair) compare(ctx context.Context, c config, w workload) error {
	var rounds [3][4][]float64 // indexed by installation (2 is their ratio), output column and round
	for round := range c.rounds + 1 {
		var got [2][4]float64
		for turn := range p {
			side := (turn + round) % 2
			in := &p[side]
			before := in.cpu()
			s, err := in.drive(ctx, c, w, side, round)
			if err != nil {
				return fmt.Errorf("%s, %s: %w", w.title, in.name, err)
			}
			after, ops := in.cpu(), float64(s.Ops)
			got[side] = [...]float64{
				s.rate(), float64(s.P50.Microseconds()),
				(after.nodes - before.nodes - in.idle.nodes*s.Elapsed.Seconds()) / ops,
				(after.database - before.database) / ops,
			}
		}
		for column := 0; round > 0 && column < len(got[0]); column++ {
			for i, v := range []float64{got[0][column], got[1][column], got[1][column] / got[0][column]} {
				rounds[i][column] = append(rounds[i][column], v)
			}
		}
	}
	fmt.Printf("%s\n%20s%15s%15s%15s%15s\n", w.title, "", "a second", "p50, µs", "nodes, µs", "database, µs")
	for i, name := range []string{p[0].name, p[1].name, "ratio"} {
		fmt.Printf("%20s", name)
		for _, values := range rounds[i] {
			f := measurementOf(values)
			// Only the ratio row (i == 2) gets two decimals.
			fmt.Printf("%10.*f ±%2.0f%%", i/2*2, f.median, 100*f.spread)
		}
		fmt.Println()
	}
	return nil
}

func (in *installation) drive(ctx context.Context, c config, w workload, side, round int) (sample, error) {
	finish := func() error { return nil }
	if c.pprof != "" {
		name := fmt.Sprintf("%s, %s, %d.cpu", w.title, in.name, round)
		finish = profile(in.nodes[round%len(in.nodes)].server, filepath.Join(c.pprof, name), c.duration)
	}
	workers := make([]worker, w.clients[side])
	for i := range workers {
		client := newClient(in.nodes[i%len(in.nodes)].wire)
		defer client.close()
		workers[i] = func(int) (int64, error) { return 0, w.request(side, client) }
	}
	s, err := drive(ctx, in.nodes[0], workers, c.duration, w.limit)
	return s, errors.Join(err, finish())
}
