package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// runScale fills a bucket with c.million objects. It measures requests at each power of ten. With all objects, it
// measures the start-up time, and the memory during uploads and during a listing of the whole bucket.
func runScale(ctx context.Context, c config, server *harness.Server) error {
	t := ourTarget(server)
	idle, err := server.Usage()
	if err != nil {
		return err
	}
	fmt.Printf("idle, empty store: RSS %.1f MiB, peak %.1f MiB\n", mibs(idle.RSS), mibs(idle.PeakRSS))
	if err := t.prepare(); err != nil {
		return err
	}
	e := newEnv(c, t)
	defer e.close()
	if err := grow(ctx, e); err != nil {
		return err
	}
	if err := restart(ctx, e); err != nil {
		return err
	}
	return memory(ctx, e)
}

func mibs(n int64) float64 { return float64(n) / mib }

// grow writes objects and measures small operations at each power of ten.
func grow(ctx context.Context, e *env) error {
	body := e.payloads(1, 64)
	var first map[string]float64
	fmt.Printf("\n%10s %12s %12s %12s %12s %12s %10s\n", "objects", "PUT/s", "GET/s", "HEAD/s", "LIST page ms",
		"fill/s", "RSS MiB")
	for have, next := 0, min(10_000, e.million); have < e.million; next = min(next*10, e.million) {
		start, base := time.Now(), have
		if _, err := drive(ctx, e.target, e.workers(32, func(c *client, seq int) (int64, error) {
			return 1, c.put(e.bucket, listKey(shuffled(base+seq)), body.at(shuffled(base+seq)), false)
		}), 0, next-base); err != nil {
			return err
		}
		filled := float64(next-base) / time.Since(start).Seconds()
		have = next
		measurements := map[string]float64{}
		for _, op := range []struct {
			name string
			f    func(c *client, seq int) error
		}{
			{"put", func(c *client, seq int) error {
				n := shuffled(rand.IntN(have)) // existing keys, so that the number of objects does not change
				return c.put(e.bucket, listKey(n), body.at(n), false)
			}},
			{"get", func(c *client, seq int) error {
				n := shuffled(rand.IntN(have))
				return c.get(e.bucket, listKey(n), body.at(n))
			}},
			{"head", func(c *client, seq int) error {
				return c.headObject(e.bucket, listKey(shuffled(rand.IntN(have))))
			}},
			{"list", func(c *client, seq int) error {
				after := listKey(rand.IntN(have * 9 / 10)) // at least a full page follows
				// The slash at index 5 of the key must be escaped.
				_, _, _, err := c.page(e.bucket, "list-type=2&max-keys=1000&start-after="+after[:5]+"%2F"+after[6:])
				return err
			}},
		} {
			var rates, cpu []float64
			for range e.rounds {
				s, err := drive(ctx, e.target,
					e.workers(8, func(c *client, seq int) (int64, error) { return 1, op.f(c, seq) }), e.duration/2, 0)
				if err != nil {
					return err
				}
				rates = append(rates, s.rate())
				cpu = append(cpu, s.cpuPer1000())
				// For listings, report the median latency in milliseconds instead of the rate.
				if op.name == "list" {
					rates[len(rates)-1] = float64(s.P50) / 1e6
				}
			}
			measurements[op.name] = measurementOf(rates).median
			measurements[op.name+" cpu"] = measurementOf(cpu).median
		}
		u := e.usage()
		fmt.Printf("%10d %12.0f %12.0f %12.0f %12.2f %12.0f %10.0f\n", have, measurements["put"], measurements["get"],
			measurements["head"], measurements["list"], filled, mibs(u.RSS))
		fmt.Printf("%10s %12.3f %12.3f %12.3f %12.3f   (server CPU seconds per 1,000 requests)\n", "",
			measurements["put cpu"], measurements["get cpu"],
			measurements["head cpu"], measurements["list cpu"])
		if first == nil {
			first = measurements
		} else {
			fmt.Printf("%10s %12.2f %12.2f %12.2f %12.2f   (cost relative to the first line)\n", "",
				first["put"]/measurements["put"],
				first["get"]/measurements["get"], first["head"]/measurements["head"],
				measurements["list"]/first["list"])
			fmt.Printf("%10s %12.2f %12.2f %12.2f %12.2f   (CPU relative to the first line)\n", "",
				measurements["put cpu"]/first["put cpu"],
				measurements["get cpu"]/first["get cpu"], measurements["head cpu"]/first["head cpu"],
				measurements["list cpu"]/first["list cpu"])
		}
		if have >= e.million {
			return nil
		}
	}
	return nil
}

// shuffled returns a permutation of consecutive numbers, so that keys are not written in sorted order. It is always the
// same. The factor has no common divisor with the sizes, which are powers of ten.
func shuffled(n int) int {
	const block = 10_000
	return n/block*block + n%block*7919%block
}

// restart measures the start-up time with all objects.
func restart(ctx context.Context, e *env) error {
	e.close()
	stop, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := e.server.Stop(stop); err != nil {
		return err
	}
	var clean, killed []float64
	for range e.rounds {
		begin := time.Now()
		if err := e.server.Start(); err != nil {
			return err
		}
		clean = append(clean, time.Since(begin).Seconds())
		e.server.Kill()
		begin = time.Now()
		if err := e.server.Start(); err != nil {
			return err
		}
		killed = append(killed, time.Since(begin).Seconds())
		if err := e.server.Stop(stop); err != nil {
			return err
		}
	}
	if err := e.server.Start(); err != nil {
		return err
	}
	u := e.usage()
	fmt.Printf("\nstart with %d objects: %.3f s, after kill -9 %.3f s; RSS then %.0f MiB\n", e.million,
		measurementOf(clean).median, measurementOf(killed).median, mibs(u.RSS))
	disk, err := harness.DiskUsage(e.data...)
	if err != nil {
		return err
	}
	fmt.Printf("disk: %.0f bytes per 1-byte object\n", float64(disk)/float64(e.million))
	return nil
}

// uploadAndDownload repeatedly overwrites half of the large objects while it reads the other half.
func uploadAndDownload(ctx context.Context, e *env, p payload) (sample, error) {
	readers := make([]*client, 32)
	for i := range readers {
		readers[i] = newClient(e.wire)
		defer readers[i].close()
	}
	list := e.workers(32, func(c *client, seq int) (int64, error) {
		return 64 * mib, c.put(e.bucket, fmt.Sprintf("zz-large/%d", seq%32), p, false)
	})
	for i, c := range readers {
		list = append(list, func(int) (int64, error) {
			return 64 * mib, c.get(e.bucket, fmt.Sprintf("zz-large/%d", 32+i), p)
		})
	}
	return drive(ctx, e.target, list, 0, 320)
}

// memory measures the memory during 32 concurrent uploads of 64 MiB, during a listing of the whole bucket, and during
// concurrent uploads and downloads.
func memory(ctx context.Context, e *env) error {
	p := e.payloads(64*mib, 1).at(0)
	s, err := drive(ctx, e.target, e.workers(32, func(c *client, seq int) (int64, error) {
		return 64 * mib, c.put(e.bucket, fmt.Sprintf("zz-large/%d", seq), p, false)
	}), 0, 64)
	if err != nil {
		return err
	}
	fmt.Printf("32 concurrent uploads of 64 MiB with %d objects: %.0f MB/s, peak RSS %.0f MiB\n", e.million,
		s.megabytes(), mibs(s.PeakRSS))

	token, keys, c := "", 0, e.clients[0]
	s, err = drive(ctx, e.target, []worker{func(int) (int64, error) {
		query := "list-type=2"
		if token != "" {
			query = "continuation-token=" + wire.Escape(token, false) + "&" + query
		}
		n, _, next, err := c.page(e.bucket, query)
		keys += n
		if err == nil && next == "" {
			err = errExhausted
		}
		token = next
		return 0, err
	}}, time.Hour, 0)
	if err != nil {
		return err
	}
	u := e.usage()
	fmt.Printf("LIST of %d keys: %d pages in %v, %.2f ms per page at p50, peak RSS %.0f MiB, RSS %.0f MiB\n", keys,
		s.Ops+1, s.Elapsed.Round(time.Millisecond),
		float64(s.P50)/1e6, mibs(s.PeakRSS), mibs(u.RSS))
	// The uploads above added 64 objects.
	if want := e.million + 64; keys != want {
		return fmt.Errorf("the listing gave %d keys, want %d", keys, want)
	}
	if s, err = uploadAndDownload(ctx, e, p); err != nil { // last, because the caches are full then
		return err
	}
	fmt.Printf("32 uploads and 32 downloads of 64 MiB at once: %.0f MB/s, peak RSS %.0f MiB\n", s.megabytes(),
		mibs(s.PeakRSS))
	return nil
}
