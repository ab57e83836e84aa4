package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// nodes returns all nodes of the target's cluster, starting with t itself.
func (t *target) nodes() []*target { return append([]*target{t}, t.others...) }

// join starts one more node in a directory below opts.Dir. The first call bootstraps the cluster.
func (t *target) join(opts harness.Options) (err error) {
	var token string
	if t.server != nil {
		if token, err = t.server.Token(); err != nil {
			return err
		}
	}
	opts.Env = slices.Concat([]string{"AUREOLE_CLUSTER_ADDRESS=127.0.0.1:0", "AUREOLE_JOIN=" + token}, opts.Env)
	if opts.Dir, err = os.MkdirTemp(opts.Dir, "node"); err != nil {
		return err
	}
	server, err := harness.New(opts)
	switch {
	case err != nil:
	case t.server == nil:
		*t = *ourTarget(server)
	default:
		t.others = append(t.others, ourTarget(server))
	}
	return err
}

// startCluster starts the nodes of an empty target, and creates the bucket. The caller must call kill, even after an
// error.
func (t *target) startCluster(nodes int, opts harness.Options) error {
	for range nodes {
		if err := t.join(opts); err != nil {
			return err
		}
	}
	if nodes == 1 {
		return t.prepare()
	}
	return errors.Join(t.settle(), t.prepare())
}

// settle waits until the cluster reports that it has settled.
func (t *target) settle() error {
	_, err := t.server.ClusterWhen(10*time.Minute, harness.Cluster.Settled)
	return err
}

func (t *target) kill() {
	for _, n := range t.nodes() {
		if n.server != nil {
			n.server.Kill()
		}
	}
}

// minioCerts writes a certificate and its authority where MinIO finds them, and returns the authority's file. MinIO
// then uses TLS for clients and between nodes.
func minioCerts(home, nodeIP string) (string, error) {
	dir := filepath.Join(home, ".minio", "certs")
	if err := os.MkdirAll(filepath.Join(dir, "CAs"), 0o700); err != nil {
		return "", err
	}
	files, err := testutil.MakeCerts(home, net.ParseIP(nodeIP))
	if err != nil {
		return "", err
	}
	return files.CA, errors.Join(os.Link(files.Cert, filepath.Join(dir, "public.crt")),
		os.Link(files.Key, filepath.Join(dir, "private.key")), os.Link(files.CA, filepath.Join(dir, "CAs", "ca.crt")))
}

// startMinIO starts a MinIO cluster with its default settings and one drive for each node, and creates the bucket. The
// caller must call stop, even after an error.
func startMinIO(ctx context.Context, c config, dir string) (_ *target, stop func(), err error) {
	var running []*exec.Cmd
	stop = func() {
		for _, cmd := range running {
			_, _ = cmd.Process.Kill(), cmd.Wait() // Wait only reports the kill
		}
	}
	var nodes []*target
	var drives []string
	scheme, authority := "http://", ""
	if c.tls {
		scheme = "https://"
		if authority, err = minioCerts(dir, c.nodeIP); err != nil {
			return nil, stop, err
		}
	}
	for i := range c.nodes {
		port, err := testutil.FreePort()
		if err != nil {
			return nil, stop, err
		}
		to := wire.Target{
			Endpoint: fmt.Sprint(scheme, "127.0.0.1:", port), CAFile: authority,
			Access: "benchmark", Secret: "benchmark", Region: "us-east-1",
		}
		nodes = append(nodes, &target{name: "minio", bucket: "bench", wire: to})
		drives = append(drives, fmt.Sprint(scheme, c.nodeIP, ":", port, dir, "/minio", i))
	}
	// Use the maintenance health check, which passes only once all drives are online. Before that, MinIO would write
	// fewer fragments.
	ready := "maintenance=true"
	if c.nodes == 1 {
		drives, ready = []string{dir + "/minio"}, ""
	}
	for _, n := range nodes {
		address := n.wire.Host()
		if c.nodes > 1 && c.nodeIP != "127.0.0.1" { // clients use loopback, so that -delay does not apply to them
			address = strings.TrimPrefix(address, "127.0.0.1")
		}
		cmd := exec.CommandContext(ctx, c.minio, append([]string{"server", "--address", address}, drives...)...)
		cmd.Env = []string{ // MINIO_CI_CD allows drives on the root file system
			"HOME=" + dir, "MINIO_ROOT_USER=" + n.wire.Access, "MINIO_ROOT_PASSWORD=" + n.wire.Secret, "MINIO_CI_CD=1",
			"MINIO_BROWSER=off", "MINIO_UPDATE=off",
		}
		if err := cmd.Start(); err != nil {
			return nil, stop, err
		}
		running, n.peer = append(running, cmd), cmd.Process.Pid
	}
	nodes[0].others = nodes[1:]
	for _, n := range nodes {
		for end := time.Now().Add(time.Minute); ; time.Sleep(200 * time.Millisecond) {
			r, err := n.wire.Do(&wire.Request{Method: "GET", Path: "/minio/health/cluster", Query: ready})
			if err == nil && r.Status == 200 {
				break
			}
			if time.Now().After(end) {
				return nil, stop, errors.Join(errors.New("MinIO has not become ready"), err)
			}
		}
	}
	return nodes[0], stop, nodes[0].prepare()
}

// runCluster measures the scenarios on clusters, with the clients spread over the nodes.
func runCluster(ctx context.Context, c config, opts harness.Options) error {
	var ours, before target
	defer ours.kill()
	defer before.kill()
	if c.delay > 0 {
		if err := delayPackets(c.nodeIP, c.delay); err != nil {
			return err
		}
	}
	opts.Env = append(opts.Env, "AUREOLE_CLUSTER_ADDRESS="+c.nodeIP+":0")
	if err := ours.startCluster(c.nodes, opts); err != nil {
		return err
	}
	targets := []*target{&ours}
	if c.minio != "" {
		minio, stop, err := startMinIO(ctx, c, opts.Dir)
		defer stop()
		if err != nil {
			return err
		}
		targets = append(targets, minio)
	}
	// c.before is the binary of another Aureole version to compare with.
	if c.before != "" {
		err := errors.Join(os.Setenv("AUREOLE_TEST_BINARY", c.before), before.startCluster(c.nodes, opts))
		if err != nil {
			return err
		}
		before.name, targets = "before", append(targets, &before)
	}
	// The ceiling is a minimal relay server that gives an upper bound on download speed.
	if c.ceiling {
		ceiling, stop, err := startCeiling(relayFlag, opts.Dir)
		if err != nil {
			return fmt.Errorf("ceiling: %w", err)
		}
		defer stop()
		targets = append(targets, ceiling)
	}
	table, err := measureAll(ctx, c, targets)
	if err != nil {
		return err
	}
	return table.write(c)
}
