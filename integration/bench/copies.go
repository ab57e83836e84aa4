package main

import (
	"bytes"
	"context"
	"fmt"

	"github.com/aureole-cloud/aureole/integration/wire"
)

// copyScenario returns a scenario in which each client copies its object of 64 MiB to another key, or onto itself with
// new metadata. The last copy is compared after the measurement.
func copyScenario(name, title string, ontoItself bool) scenario {
	const clients = 4
	keys := func(i int) (from, to string) {
		from = fmt.Sprint(name, "/", i)
		if ontoItself {
			return from, from
		}
		return from, from + "-copy"
	}
	return scenario{name: name, title: title,
		prepare: func(_ context.Context, e *env) (err error) {
			for i := 0; i < clients && err == nil; i++ {
				from, _ := keys(i)
				err = e.clients[i].put(e.bucket, from, e.payloads(64*mib, 1).at(0), true)
			}
			return err
		},
		run: func(ctx context.Context, e *env) (sample, error) {
			workers := make([]worker, clients)
			for i := range workers {
				from, to := keys(i)
				workers[i] = func(seq int) (int64, error) { return 0, e.clients[i].copy(e.bucket, from, to, seq) }
			}
			// drive runs the workers concurrently for e.duration; 0 means no limit on operations.
			s, err := drive(ctx, e.target, workers, e.duration, 0)
			if err == nil {
				_, to := keys(0)
				err = e.clients[0].get(e.bucket, to, e.payloads(64*mib, 1).at(0))
			}
			return s, err
		}}
}

// copy copies an object. A copy onto itself sets the time of the file, as rclone does.
func (c *client) copy(bucket, from, to string, mtime int) error {
	r := c.reset("PUT", "/"+bucket+"/"+to, "")
	r.SHA256 = wire.EmptySHA256
	r.Set("x-amz-copy-source", "/"+bucket+"/"+from)
	if from == to {
		r.Set("x-amz-metadata-directive", "REPLACE")
		r.Set("x-amz-meta-mtime", fmt.Sprint(mtime))
	}
	var result []byte
	err := c.want(200, func(b []byte) error { result = append(result, b...); return nil })
	// A copy can still fail after sending status 200.
	if err == nil && !bytes.Contains(result, []byte("<CopyObjectResult")) {
		err = fmt.Errorf("copy of %s: %s", from, result)
	}
	return err
}
