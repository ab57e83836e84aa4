package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/integration/harness"
)

// The objects of runRepair have the size of the parts that the AWS CLI uploads.
const repairObject = 8 * mib

// runRepair measures erasure coding: space overhead, degraded reads, and repair after a node is lost.
func runRepair(ctx context.Context, c config, opts harness.Options) error {
	for _, run := range []struct {
		name           string
		nodes, objects int
		measure        func(context.Context, *env) error
	}{
		{"degraded", 3, 32, degradedReads}, {"degraded", 6, 32, degradedReads},
		{"idle", 7, 384, repairWithoutClients}, {"busy", 7, 384, repairWithClients},
	} {
		if !c.selected(run.name) {
			continue
		}
		c, opts, t := c, opts, new(target)
		opts.Dir = filepath.Join(opts.Dir, run.name)
		c.objects, c.dir = run.objects, opts.Dir
		err := errors.Join(os.Mkdir(opts.Dir, 0o700), t.startCluster(run.nodes, opts))
		e := newEnv(c, t)
		if err == nil {
			err = e.fillLarge(ctx)
		}
		if err == nil {
			err = run.measure(ctx, e)
		}
		e.close()
		t.kill()
		if err := errors.Join(err, os.RemoveAll(opts.Dir)); err != nil {
			return fmt.Errorf("%s, %d nodes: %w", run.name, run.nodes, err)
		}
	}
	return nil
}

// fillLarge writes the objects, reads them, and prints the space that they take.
func (e *env) fillLarge(ctx context.Context) error {
	body := e.payloads(repairObject, 1).at(0)
	_, err := drive(ctx, e.target, e.workers(4, func(c *client, seq int) (int64, error) {
		key := keyOf("large", seq)
		return 0, errors.Join(c.put(e.bucket, key, body, true), c.get(e.bucket, key, body))
	}), 0, e.objects)
	if err != nil {
		return err
	}
	time.Sleep(3 * time.Second) // until the first node has the measurements of all devices
	stored, _, err := e.server.SumMetric("aureole_device_disk_bytes")
	fmt.Printf("%d nodes: %d objects of 8 MiB take %.3f times their size in segments\n", len(e.target.nodes()),
		e.objects,
		stored/float64(e.objects*repairObject))
	return err
}

// split takes the last n nodes out of the target, so that no client uses them, and returns them.
func (e *env) split(n int) (last []*target) {
	e.close()
	e.others, last = e.others[:len(e.others)-n], e.others[len(e.others)-n:]
	e.clients = newEnv(e.config, e.target).clients
	return last
}

// degradedReads compares read throughput on a healthy cluster with throughput when one node per parity fragment is
// down. The two measurements alternate.
func degradedReads(ctx context.Context, e *env) (err error) {
	// A third of the fragments are parity: 2+1 on three nodes, 4+2 on six.
	lost := e.split(len(e.target.nodes()) / 3)
	defer func() { e.others = append(e.others, lost...) }()
	read := func() float64 {
		s, failed := drive(ctx, e.target, e.workers(4, func(c *client, seq int) (int64, error) {
			return repairObject, c.get(e.bucket, keyOf("large", seq%e.objects), e.payloads(repairObject, 1).at(0))
		}), e.duration, 0)
		err = errors.Join(err, failed)
		return s.megabytes()
	}
	for round := 0; round < e.rounds && err == nil; round++ {
		healthy := read()
		killNodes(lost...)
		degraded := read()
		fmt.Printf("  GET: %.0f MB/s, and %.0f without %d of the nodes: %.2f\n", healthy, degraded, len(lost),
			degraded/healthy)
		for _, n := range lost {
			err = errors.Join(err, n.server.Start())
		}
		err = errors.Join(err, e.settle())
	}
	return err
}

// killNodes kills nodes, and waits for the elections.
func killNodes(lost ...*target) {
	for _, n := range lost {
		n.server.Kill()
	}
	time.Sleep(3 * time.Second)
}

// failLast marks the device of the node removed by split as failed, as --device-timeout would, which starts the repair.
func (e *env) failLast() error {
	_, err := e.server.CLI("ring", "fail", strconv.Itoa(len(e.target.nodes())+1))
	return err
}

func (e *env) sumMetric(name string) (sum float64) {
	for _, n := range e.target.nodes() {
		v, _ := n.server.Metric("aureole_repair_" + name) // a dead node is noticed by the next request
		sum += v
	}
	return sum
}

// sent returns the bytes that each node has written to anything but files.
func (e *env) sent() (bytes []float64) {
	for _, n := range e.target.nodes() {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/io", n.pid()))
		// The extra element makes field return 0 if the file could not be read.
		fields := append(strings.Fields(string(text)), "")
		field := func(name string) float64 {
			v, _ := strconv.ParseFloat(fields[slices.Index(fields, name)+1], 64)
			return v
		}
		bytes = append(bytes, field("wchar:")-field("write_bytes:"))
	}
	return bytes
}

// cacheSegments reads every node's segment files, so that they are in the page cache like the files of plainCopy.
func (e *env) cacheSegments() (err error) {
	for _, n := range e.target.nodes() {
		err = errors.Join(err, filepath.WalkDir(n.data[0], func(path string, _ fs.DirEntry, _ error) error {
			if filepath.Ext(path) != ".seg" {
				return nil
			}
			f, err := os.Open(path)
			if err != nil {
				return err
			}
			_, err = io.Copy(io.Discard, f)
			return errors.Join(err, f.Close())
		}))
	}
	return err
}

func repairWithoutClients(ctx context.Context, e *env) error {
	r, err := e.server.Ring()
	if err != nil {
		return err
	}
	lost, device := e.split(1)[0], r.Devices[len(r.Devices)-1]
	before, earlier := e.sent(), e.sumMetric("replicated_blobs_total")
	killNodes(lost)
	if err := errors.Join(e.cacheSegments(), e.failLast()); err != nil {
		return err
	}
	begun := time.Now()
	for e.sumMetric("replicated_blobs_total") < earlier+float64(device.Blobs) {
		time.Sleep(200 * time.Millisecond)
		if time.Since(begun) > 10*time.Minute || ctx.Err() != nil {
			return errors.New("the repair has not ended")
		}
	}
	seconds, sent, total := time.Since(begun).Seconds(), e.sent(), 0.0
	for i := range sent {
		sent[i] -= before[i]
		total += sent[i]
	}
	plain, err := e.plainCopy(ctx, int(device.Bytes/device.Blobs), int(device.Blobs), 1)
	fourfold, failed := e.plainCopy(ctx, int(device.Bytes/device.Blobs), int(device.Blobs), 4)
	rebuilt := float64(device.Bytes) / 1e6 / seconds
	fmt.Printf("  rebuilt %d MiB at %.0f MB/s, %.2f of a plain copy (%.0f MB/s)\n", device.Bytes/mib, rebuilt,
		rebuilt/plain.megabytes(), plain.megabytes())
	fmt.Printf("  sent %.0f MiB at %.0f MB/s, %.2f of a plain copy; the busiest node sent %.2f times its share\n",
		total/mib, total/1e6/seconds, total/1e6/seconds/plain.megabytes(), slices.Max(sent)*float64(len(sent))/total)
	fmt.Printf("  a copy that fetches four files for each that it writes, as 4+2 must: %.0f MB/s, %.2f of a plain copy\n",
		fourfold.megabytes(), fourfold.megabytes()/plain.megabytes())
	return errors.Join(err, failed)
}

// plainCopy measures a baseline for repair speed. It sends files through TLS on loopback into new files, which it
// syncs, with one connection for each node. For each file written, it downloads fetches files.
func (e *env) plainCopy(ctx context.Context, size, count, fetches int) (sample, error) {
	for n := range count {
		if err := os.WriteFile(fmt.Sprint(e.dir, "/from", n), make([]byte, size), 0o600); err != nil {
			return sample{}, err
		}
	}
	unix.Sync()
	server := httptest.NewTLSServer(http.FileServer(http.Dir(e.dir)))
	defer server.Close()
	return drive(ctx, e.target, e.workers(len(e.target.nodes()), func(_ *client, n int) (int64, error) {
		for i := 1; i < fetches; i++ {
			response, err := server.Client().Get(fmt.Sprint(server.URL, "/from", (n+i*count/fetches)%count))
			if err != nil {
				return 0, err
			}
			_, err = io.Copy(io.Discard, response.Body)
			if err := errors.Join(err, response.Body.Close()); err != nil {
				return 0, err
			}
		}
		response, err := server.Client().Get(fmt.Sprint(server.URL, "/from", n))
		if err != nil {
			return 0, err
		}
		defer response.Body.Close()
		f, err := os.Create(fmt.Sprint(e.dir, "/to", fetches, "-", n))
		if err != nil {
			return 0, err
		}
		copied, err := io.Copy(f, response.Body)
		return copied, errors.Join(err, f.Sync(), f.Close())
	}), 0, count)
}

// repairWithClients compares the latency of clients before the loss of a node and during the repair. Six clients read
// and write objects of 4 KiB and 1 MiB, and write every fifth time.
func repairWithClients(ctx context.Context, e *env) error {
	const keys = 64
	lost, sizes := e.split(1)[0], [...]int{4 * kib, mib}
	defer lost.server.Kill()
	if err := errors.Join(e.fill(ctx, "0", sizes[0], keys), e.fill(ctx, "1", sizes[1], keys)); err != nil {
		return err
	}
	clients := func(d time.Duration) (sample, error) {
		return drive(ctx, e.target, e.workers(6, func(c *client, seq int) (int64, error) {
			n := rand.N(keys)
			key, body := keyOf(strconv.Itoa(seq%2), n), e.bodies[sizes[seq%2]].at(n)
			if seq%5 == 0 {
				return 0, c.put(e.bucket, key, body, true)
			}
			return 0, c.get(e.bucket, key, body)
		}), d, 0)
	}
	before, err := clients(2 * e.duration)
	if err != nil {
		return err
	}
	killNodes(lost)
	if _, err := clients(e.duration); err != nil {
		return err
	}
	earlier := e.sumMetric("replicated_bytes_total")
	if err := e.failLast(); err != nil {
		return err
	}
	during, err := clients(2 * e.duration)
	if e.sumMetric("remaining_blobs") == 0 {
		err = errors.Join(err, errors.New("the repair has ended before the measurement; use a shorter -duration"))
	}
	fmt.Printf("  clients: p99 %v at %.0f requests a second; during the repair %v at %.0f: %.2f times\n", before.P99,
		before.rate(), during.P99, during.rate(), float64(during.P99)/float64(before.P99))
	fmt.Printf("  rebuilt meanwhile: %.1f MB/s\n",
		(e.sumMetric("replicated_bytes_total")-earlier)/1e6/during.Elapsed.Seconds())
	return err
}
