package s3api_test

import (
	"bufio"
	"testing"
)

// TestAllocationsPerRequestAreBounded limits the number of allocations for a small request, from reading it to writing
// the response. The limit includes the few allocations of the client. Every allocation costs time in each of tens of
// thousands of requests per second.
func TestAllocationsPerRequestAreBounded(t *testing.T) {
	f := start(t)
	f.events.off = true
	f.bucket("bkt")
	f.do("PUT", "/bkt/k", string(randomBytes(1, 4096)))
	for _, c := range []struct {
		method string
		body   int
		limit  float64
	}{{"GET", 4096, 28}, {"HEAD", 0, 23}} {
		r := newRequest(c.method, "/bkt/k", "")
		r.sign(f.addr, testKeyID, testSecret)
		wire := []byte(r.wire())
		conn := f.dial()
		br := bufio.NewReaderSize(conn, 16<<10)
		limit := c.limit
		if raceEnabled {
			limit *= 2 // the race detector makes sync.Pool drop items
		}
		n := testing.AllocsPerRun(300, func() {
			if _, err := conn.Write(wire); err != nil {
				t.Fatal(err)
			}
			if err := readResponse(br, c.method, c.body); err != nil {
				t.Fatal(err)
			}
		})
		conn.Close()
		t.Logf("%s: %v allocations", c.method, n)
		if n > limit {
			t.Errorf("%s: %v allocations, want %v at most", c.method, n, limit)
		}
	}
}
