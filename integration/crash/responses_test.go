package crash

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// response is the result of a GET. Its body may be shorter than the announced length.
type response struct {
	status    int
	announced int64
	body      []byte
	err       error
}

// get requests an object or a range, and reads as much of the body as arrives.
func get(t *testing.T, target wire.Target, name, ranged string) response {
	t.Helper()
	conn, resp, err := open(t, target, name, ranged)
	if err != nil {
		conn.Close()
		return response{err: err}
	}
	defer conn.Close()
	body, err := io.ReadAll(resp.Body)
	return response{resp.StatusCode, resp.ContentLength, body, err}
}

// open sends a GET and reads only the header of the response, so that the server has sent little of the body.
func open(t *testing.T, target wire.Target, name, ranged string) (net.Conn, *http.Response, error) {
	t.Helper()
	conn := testutil.MustGet(target.Dial())(t)
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetReadBuffer(64 << 10)
	}
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	r := &wire.Request{Method: "GET", Path: path(name), Host: target.Host()}
	if ranged != "" {
		r.Headers = []wire.Field{{Name: "Range", Value: ranged}}
	}
	target.Signer().SignV4(r, time.Now())
	testutil.MustGet(conn.Write(r.AppendHead(nil)))(t)
	resp, err := http.ReadResponse(bufio.NewReader(conn), &http.Request{Method: "GET"})
	return conn, resp, err
}

func put(t *testing.T, target wire.Target, name string, body []byte) {
	t.Helper()
	reply, err := target.DoLarge(&wire.Request{Method: "PUT", Path: path(name), Body: body})
	if err != nil || reply.Status != 200 {
		t.Fatalf("PUT %s: %v %v", name, reply, err)
	}
}

func remove(t *testing.T, target wire.Target, name string) {
	t.Helper()
	reply, err := target.Do(&wire.Request{Method: "DELETE", Path: path(name)})
	if err != nil || reply.Status != 204 {
		t.Fatalf("DELETE %s: %v %v", name, reply, err)
	}
}

// eachScheme runs f over HTTP and over TLS, because the server writes bodies to the socket differently for each.
func eachScheme(t *testing.T, f func(t *testing.T, o harness.Options)) {
	for _, tls := range []bool{false, true} {
		t.Run(fmt.Sprintf("tls %t", tls), func(t *testing.T) { f(t, harness.Options{TLS: tls}) })
	}
}

func randomRanges(t *testing.T, target wire.Target, bodies map[string][]byte, rng *rand.Rand) {
	c := &wire.Client{Target: target}
	defer c.Close()
	for name, want := range bodies {
		for range 5 {
			first := rng.IntN(len(want))
			last := first + rng.IntN(len(want)-first)
			ranged := fmt.Sprintf("bytes=%d-%d", first, last)
			switch rng.IntN(5) {
			case 0:
				ranged, last = fmt.Sprintf("bytes=%d-", first), len(want)-1
			case 1:
				ranged, last = fmt.Sprintf("bytes=-%d", len(want)-first), len(want)-1
			}
			reply, err := c.Do(&wire.Request{
				Method: "GET", Path: path(name), Headers: []wire.Field{{Name: "Range", Value: ranged}},
			})
			if err != nil || reply.Status != 206 || !bytes.Equal(reply.Body, want[first:last+1]) {
				t.Errorf("GET %s %s: got %v, %v; want 206 with the bytes of the range", name, ranged, reply, err)
				return
			}
		}
	}
}

// TestDamageTruncatesTheResponse checks that, without another replica, a response ends at the damaged block, before its
// announced length, and that the server logs the error. Data outside the damaged block stays readable.
func TestDamageTruncatesTheResponse(t *testing.T) {
	eachScheme(t, func(t *testing.T, o harness.Options) {
		o.Standalone, o.Args = true, []string{"--access-log", "errors"}
		s := harness.Start(t, o)
		makeBucket(t, s)
		target := s.Target()
		const size, bad = 5 << 20, 3 << 20 // bad is the start of a block
		body := harness.Bytes(1, size)
		put(t, target, "hurt", body)
		hurt := 0
		for _, f := range segments(t, s.Data[0]) {
			hurt += flipContent(t, f, body[bad+1000:bad+1064])
		}
		if hurt != 1 {
			t.Fatalf("the block was found %d times", hurt)
		}
		a := get(t, target, "hurt", "")
		if a.status != 200 || a.announced != size || len(a.body) != bad || !bytes.Equal(a.body, body[:bad]) ||
			!errors.Is(a.err, io.ErrUnexpectedEOF) {
			t.Errorf("the whole: status %d, %d of %d bytes, right %t, %v", a.status, len(a.body), a.announced,
				bytes.HasPrefix(body, a.body), a.err)
		}
		for _, r := range []struct{ first, last, want int }{
			{0, bad - 1, bad}, {bad + 64<<10, size - 1, size - bad - 64<<10}, // ranges outside the damage
			{bad - 100_000, size - 1, 100_000}, // a range that runs into the damage
		} {
			a := get(t, target, "hurt", fmt.Sprintf("bytes=%d-%d", r.first, r.last))
			whole := r.want == r.last-r.first+1
			if !bytes.Equal(a.body, body[r.first:r.first+r.want]) || whole != (a.err == nil) ||
				whole && a.status != 206 {
				t.Errorf("%d to %d: status %d, %d bytes, want %d, %v", r.first, r.last, a.status, len(a.body), r.want,
					a.err)
			}
		}
		// A range that begins in the damaged block has no response to truncate yet, so it gets an ordinary S3 error.
		for _, ranged := range []string{fmt.Sprintf("bytes=%d-%d", bad+5, bad+10), fmt.Sprintf("bytes=%d-", bad+5)} {
			reply, err := target.Do(&wire.Request{
				Method: "GET", Path: path("hurt"), Headers: []wire.Field{{Name: "Range", Value: ranged}},
			})
			if err != nil || reply.Status != 500 || reply.Code() != "InternalError" || reply.Closed ||
				reply.Header.Get("Content-Range") != "" {
				t.Errorf("GET %s: got %v, %v; want 500 InternalError on an open connection", ranged, reply, err)
			}
		}
		// The log line is written after the response.
		want := regexp.MustCompile(
			fmt.Sprintf(`level=ERROR msg=request .*status=200 .*out=%d .*key=hurt .*cut=true .*corrupt`, bad))
		within(t, 60*time.Second, "the log tells of the damage and of the bytes sent", func() (bool, any) {
			log := s.LogTail(1 << 20)
			return want.MatchString(log), log
		})
	})
}

// flipContent flips a bit at each place where a file contains the given bytes.
func flipContent(t *testing.T, file string, some []byte) int {
	t.Helper()
	data := testutil.MustGet(os.ReadFile(file))(t)
	n := bytes.Count(data, some)
	if n == 0 {
		return 0
	}
	f := testutil.MustGet(os.OpenFile(file, os.O_RDWR, 0))(t)
	defer f.Close()
	at := bytes.Index(data, some)
	testutil.MustGet(f.WriteAt([]byte{data[at] ^ 4}, int64(at)))(t)
	return n
}

// within waits until ok returns true. After the limit it fails with the last value that ok returned.
func within(t *testing.T, limit time.Duration, what string, ok func() (bool, any)) {
	t.Helper()
	for deadline := time.Now().Add(limit); ; time.Sleep(50 * time.Millisecond) {
		done, seen := ok()
		if done {
			return
		}
		if time.Now().After(deadline) {
			t.Errorf("timed out waiting until %s; last value: %v", what, seen)
			return
		}
	}
}

// blobsOf counts the blobs of all devices.
func blobsOf(t *testing.T, s *harness.Server) (n int64) {
	t.Helper()
	r := testutil.MustGet(s.Ring())(t)
	for _, d := range r.Devices {
		n += d.Blobs
	}
	return n
}

// collected runs the collector and waits until want blobs are left.
func collected(t *testing.T, s *harness.Server, want int64) {
	t.Helper()
	within(t, 60*time.Second, fmt.Sprintf("%d blobs are left", want), func() (bool, any) {
		testutil.MustGet(s.CLI("admin", "gc"))(t)
		n := blobsOf(t, s)
		return n == want, n
	})
}

// TestReadersOutliveTheirObject deletes an object, collects its blobs and compacts its segment, each while a slow
// client is reading the object.
func TestReadersOutliveTheirObject(t *testing.T) {
	s := harness.Start(t, harness.Options{Args: []string{"--delete-grace", "1ms", harness.NoJournal}})
	makeBucket(t, s)
	target := s.Target()
	body := harness.Bytes(1, 24<<20)
	put(t, target, "kept", body)
	for i := range 4 {
		put(t, target, fmt.Sprint("neighbour/", i), harness.Bytes(uint64(i), 24<<20))
	}
	finish := func(when string, conn net.Conn, resp *http.Response, head []byte) {
		t.Helper()
		defer conn.Close()
		rest, err := io.ReadAll(resp.Body)
		if err != nil || !bytes.Equal(append(head, rest...), body) {
			t.Errorf("%s: %d bytes of %d, %v", when, len(head)+len(rest), len(body), err)
		}
	}
	begin := func() (net.Conn, *http.Response, []byte) {
		t.Helper()
		conn, resp, err := open(t, target, "kept", "")
		head := make([]byte, 1<<20)
		if err == nil {
			_, err = io.ReadFull(resp.Body, head)
		}
		testutil.Must(t, err)
		return conn, resp, head
	}

	conn, resp, head := begin()
	for i := range 4 {
		remove(t, target, fmt.Sprint("neighbour/", i))
	}
	collected(t, s, 1)
	testutil.MustGet(s.CLI("admin", "compact"))(t)
	if used, err := harness.DiskUsage(s.Data[0] + "/blobs/segments"); err != nil || used > 32<<20 {
		t.Errorf("the segments take %d bytes for an object of 24 MiB: %v", used, err)
	}
	finish("compacted meanwhile", conn, resp, head)

	conn, resp, head = begin()
	remove(t, target, "kept")
	for range 3 {
		testutil.MustGet(s.CLI("admin", "gc"))(t)
	}
	if n := blobsOf(t, s); n != 1 {
		t.Errorf("unexpected number of blobs while a deleted object is being read: %d", n)
	}
	finish("deleted meanwhile", conn, resp, head)
	collected(t, s, 0)
}

// TestAbandonedResponsesLeakNothing checks that a client which disconnects during a response leaves behind no
// connection, goroutine or reference to the object.
func TestAbandonedResponsesLeakNothing(t *testing.T) {
	eachScheme(t, func(t *testing.T, o harness.Options) {
		o.Args = []string{"--delete-grace", "1ms", harness.NoJournal}
		s := harness.Start(t, o)
		makeBucket(t, s)
		target := s.Target()
		put(t, target, "big", harness.Bytes(1, 32<<20))
		if a := get(t, target, "big", ""); a.err != nil {
			t.Fatal(a.err)
		}
		files, goroutines := usedBy(t, s)
		for i := range 60 {
			conn, resp, err := open(t, target, "big", "")
			testutil.Must(t, err)
			testutil.MustGet(io.CopyN(io.Discard, resp.Body, int64(i)*100_000))(t)
			if tcp, ok := conn.(*net.TCPConn); ok && i%2 == 0 {
				_ = tcp.SetLinger(0) // close with a TCP reset
			}
			conn.Close()
		}
		const slack = 8 // the store's background work varies
		within(t, 60*time.Second, fmt.Sprintf("%d open files and %d goroutines, as before", files, goroutines),
			func() (bool, any) {
				f, g := usedBy(t, s)
				return f <= files+slack && g <= goroutines+slack, []int{f, g}
			})
		remove(t, target, "big")
		collected(t, s, 0)
	})
}

// usedBy counts the open files and the goroutines of the server.
func usedBy(t *testing.T, s *harness.Server) (files, goroutines int) {
	t.Helper()
	list, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", s.PID()))
	if err == nil {
		goroutines, err = s.Goroutines()
	}
	testutil.Must(t, err)
	return len(list), goroutines
}
