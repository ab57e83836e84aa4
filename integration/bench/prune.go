package main

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"os"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// keysPerDelete is the most that DeleteObjects allows.
const keysPerDelete = 1000

// removeMany deletes the keys with the numbers [from, to) by one DeleteObjects call.
func (c *client) removeMany(bucket string, key func(int) string, from, to int) error {
	body := []byte("<Delete><Quiet>true</Quiet>")
	for n := from; n < to; n++ {
		body = fmt.Appendf(body, "<Object><Key>%s</Key></Object>", key(n))
	}
	body = append(body, "</Delete>"...)
	sum := md5.Sum(body)
	r := c.reset("POST", "/"+bucket, "delete=")
	r.Body, r.SHA256 = body, wire.Hash(body)
	r.Set("content-md5", base64.StdEncoding.EncodeToString(sum[:]))
	c.listing.Reset()
	if err := c.want(200, func(b []byte) error { _, err := c.listing.Write(b); return err }); err != nil {
		return err
	}
	if bytes.Contains(c.listing.Bytes(), []byte("<Error>")) {
		return fmt.Errorf("DeleteObjects has failed for some keys: %.300s", c.listing.Bytes())
	}
	return nil
}

// pruneScenario returns a scenario that deletes objects as backup tools do. Writing them is not measured.
func pruneScenario() scenario {
	return scenario{name: "prune", title: "DeleteObjects of 1,000 keys, 1 client, calls",
		run: func(ctx context.Context, e *env) (sample, error) {
			prefix, calls := fmt.Sprintf("prune-%d", e.round), 5
			if e.quick {
				calls = 1
			}
			if err := e.fill(ctx, prefix, 4*kib, calls*keysPerDelete); err != nil {
				return sample{}, err
			}
			key := func(n int) string { return keyOf(prefix, n) }
			return drive(ctx, e.target, e.workers(1, func(c *client, seq int) (int64, error) {
				return 0, c.removeMany(e.bucket, key, seq*keysPerDelete, (seq+1)*keysPerDelete)
			}), 0, calls)
		}}
}

// scatteredKey returns the n-th of distinct keys in no order, like those of a content-addressed store.
func scatteredKey(n int) string { return fmt.Sprintf("data/%016x", uint64(n)*0x9e3779b97f4a7c15) }

// runFillAndPrune puts c.million objects of 100 bytes into one bucket in 20 steps, and deletes them again. It prints a
// Markdown table of the steps, how much space returns, and the time of a listing afterwards.
func runFillAndPrune(ctx context.Context, c config, server *harness.Server) error {
	const steps, size = 20, 100
	e := newEnv(c, ourTarget(server))
	defer e.close()
	if err := e.prepare(); err != nil {
		return err
	}
	bodies, perStep := e.payloads(size, 64), max(c.million/steps, 1)
	fmt.Println("| objects | PUTs a second | p99 | CPU for a PUT | memory | written for a PUT | on disk |")
	fmt.Println("|--:|--:|--:|--:|--:|--:|--:|")
	var full int64
	for step := range steps {
		before := e.writtenBytes()
		s, err := drive(ctx, e.target, e.workers(32, func(c *client, seq int) (int64, error) {
			return 0, c.put(e.bucket, scatteredKey(step*perStep+seq), bodies.at(seq), false)
		}), 0, perStep)
		if err != nil {
			return err
		}
		if full, err = harness.DiskUsage(e.data...); err != nil {
			return err
		}
		fmt.Printf("| %d | %.0f | %.1f ms | %.0f µs | %.0f MiB | %d bytes | %.0f MiB |\n", (step+1)*perStep, s.rate(),
			s.P99.Seconds()*1e3, s.cpuPer1000()*1e3, mibs(s.PeakRSS), (e.writtenBytes()-before)/int64(perStep),
			mibs(full))
	}
	total := steps * perStep
	s, err := drive(ctx, e.target, e.workers(4, func(c *client, seq int) (int64, error) {
		return 0, c.removeMany(e.bucket, scatteredKey, seq*keysPerDelete, min((seq+1)*keysPerDelete, total))
	}), 0, (total+keysPerDelete-1)/keysPerDelete)
	if err != nil {
		return err
	}
	fmt.Printf("\nDeleteObjects removed %.0f objects a second, for %.0f µs of CPU each.\n",
		float64(total)/s.Elapsed.Seconds(), float64(s.CPU.Microseconds())/float64(total))
	return watchEmptyBucket(ctx, e, full)
}

// watchEmptyBucket prints the disk usage and the time of a listing, until nine tenths of full have returned or ten
// minutes have passed.
func watchEmptyBucket(ctx context.Context, e *env, full int64) error {
	for deleted := time.Now(); ctx.Err() == nil; time.Sleep(20 * time.Second) {
		began := time.Now()
		if keys, _, _, err := e.clients[0].page(e.bucket, "list-type=2"); err != nil {
			return err
		} else if keys > 0 {
			return fmt.Errorf("the emptied bucket lists %d keys", keys)
		}
		listing := time.Since(began)
		used, err := harness.DiskUsage(e.data...)
		if err != nil {
			return err
		}
		fmt.Printf("After %.0f s, %.0f MiB were on disk, and a listing took %.1f ms.\n", began.Sub(deleted).Seconds(),
			mibs(used), listing.Seconds()*1e3)
		if used < full/10 || time.Since(deleted) > 10*time.Minute {
			return nil
		}
	}
	return ctx.Err()
}

// writtenBytes returns how many bytes the server has caused the kernel to write to disks, or 0 if that is unknown.
func (t *target) writtenBytes() (n int64) {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/io", t.pid()))
	_, rest, _ := bytes.Cut(text, []byte("\nwrite_bytes:"))
	_, _ = fmt.Sscan(string(rest), &n)
	return n
}
