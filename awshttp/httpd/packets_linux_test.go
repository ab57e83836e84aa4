package httpd_test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/gofiber/fiber/v2"
	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// TestResponseIsOnePacket: a response that fits in a packet is sent as one, even if it is longer than the write buffer. And no
// response waits in the kernel for a body that it does not have.
func TestResponseIsOnePacket(t *testing.T) {
	s := startWith(t, httpd.Config{Handler: func(c *fiber.Ctx) error {
		body := make([]byte, c.QueryInt("size"))
		if c.Status(c.QueryInt("status")).QueryBool("stream") {
			return c.SendStream(bytes.NewReader(body), len(body))
		}
		return c.Send(body)
	}}, nil)
	buffer := httpd.DefaultLimits().WriteBuffer
	for _, c := range []struct {
		method             string
		status, size, want int
	}{
		{"GET", 200, 0, 0}, {"GET", 200, 500, 500}, {"GET", 200, buffer, buffer}, {"GET", 200, 20_000, 20_000},
		{"HEAD", 200, 20_000, 0}, {"GET", 204, 20_000, 0}, {"GET", 304, 20_000, 0},
	} {
		for _, stream := range []bool{false, true} {
			target := fmt.Sprintf("/?status=%d&size=%d&stream=%t", c.status, c.size, stream)
			t.Run(c.method+target[2:], func(t *testing.T) {
				conn, err := net.Dial("tcp", s.addr)
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close()
				// Linux sends what it has held back after 200 ms, so the requests would take twice this time.
				const requests = 100
				_ = conn.SetDeadline(time.Now().Add(testutil.Timeout))
				in := bufio.NewReader(conn)
				for range requests {
					fmt.Fprintf(conn, "%s %s HTTP/1.1\r\nHost: a\r\n\r\n", c.method, target)
					res, err := http.ReadResponse(in, &http.Request{Method: c.method})
					if err != nil {
						t.Fatal(err)
					}
					if n, err := io.Copy(io.Discard, res.Body); err != nil || int(n) != c.want || res.StatusCode != c.status {
						t.Fatalf("status %d, %d bytes: %v", res.StatusCode, n, err)
					}
				}
				// An acknowledgment that comes between two writes makes the kernel send the first alone.
				if n := packetsReceived(t, conn); n > requests*3/2 {
					t.Errorf("%d responses came in %d packets", requests, n)
				}
			})
		}
	}
}

func packetsReceived(t *testing.T, c net.Conn) int {
	t.Helper()
	raw, err := c.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var info *unix.TCPInfo
	_ = raw.Control(func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) })
	if err != nil {
		t.Fatal(err)
	}
	return int(info.Data_segs_in)
}
