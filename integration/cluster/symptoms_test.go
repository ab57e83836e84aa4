//go:build long

package cluster

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/faultfs"
	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// awaitSymptom waits until the status, /readyz and the metrics all have a symptom of requests.
func (m *node) awaitSymptom(text string) (readyz string) {
	m.t.Helper()
	m.awaitStatus(text)
	m.t.Log(m.cli("status"))
	testutil.EventuallySucceeds(m.t, "/readyz and the metrics have "+text, func() error {
		resp := testutil.MustGet((&http.Client{Timeout: testutil.Timeout}).Get(m.Admin + "/readyz"))(m.t)
		defer resp.Body.Close()
		readyz = string(testutil.MustGet(io.ReadAll(resp.Body))(m.t))
		n, err := m.Metric(`aureole_health_problems{kind="requests"}`)
		if !strings.Contains(readyz, text) || n == 0 {
			return fmt.Errorf("got %s, and %v problems (%v)", readyz, n, err)
		}
		return nil
	})
	return readyz
}

func TestEveryNodeNamesTheRequestsThatFailOnOne(t *testing.T) {
	t.Parallel()
	a := onLoopback(t, nil, "", "--hypervisor", "off")
	b := onLoopback(t, a, "", "--hypervisor", "off")
	a.settle()
	b.want(200, wire.Request{Method: "PUT", Path: "/canary"})
	b.want(200, wire.Request{Method: "PUT", Path: "/canary/key", Body: harness.Bytes(1, 1<<20)})
	for _, m := range []*node{a, b} {
		testutil.Must(t, filepath.Walk(m.Data[0], func(path string, _ os.FileInfo, _ error) error {
			if filepath.Ext(path) == ".seg" {
				return os.Truncate(path, 4096)
			}
			return nil
		}))
	}
	_, _ = b.target().Do(&wire.Request{Method: "GET", Path: "/canary/key"})
	b.want(200, wire.Request{Method: "GET", Path: "/canary"})
	if got := a.awaitSymptom("requests have failed on node " + b.name); !strings.Contains(got, `"ready":true`) ||
		!strings.Contains(got, "s3:GetObject") || strings.Contains(got, "canary") {
		t.Errorf("/readyz is %s, want readiness, the operation, and no name of the tenant's", got)
	}
}

func TestStatusNamesRequestsWhileTheOnlyDiskIsFrozen(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "disk")
	faultfs.Ext4(t, dir, 2<<30)
	m := &node{t: t, Server: harness.Start(t, harness.Options{Standalone: true, Args: []string{"--hypervisor", "off"}})}
	m.Kill()
	m.SetData(filepath.Join(dir, "data"))
	testutil.Must(t, m.Start())
	m.want(200, wire.Request{Method: "PUT", Path: "/bucket"})
	sh(t, `fsfreeze -f "$1"`, dir)
	var client sync.WaitGroup
	thaw := sync.OnceFunc(func() { sh(t, `fsfreeze -u "$1"`, dir); client.Wait() })
	defer thaw()
	client.Go(func() { _, _ = m.target().Do(&wire.Request{Method: "PUT", Path: "/bucket/key", Body: []byte("x")}) })
	m.awaitSymptom("requests ha")
	thaw()
	m.awaitStatus("Nothing needs attention")
}

func TestRudeClientsRaiseNoProblem(t *testing.T) {
	t.Parallel()
	m := onLoopback(t, nil, "", "--hypervisor", "off")
	m.want(200, wire.Request{Method: "PUT", Path: "/open"})
	m.want(200, wire.Request{Method: "PUT", Path: "/open/large", Body: harness.Bytes(1, 32<<20)})
	m.want(204, wire.Request{Method: "PUT", Path: "/open", Query: "policy", Body: []byte(
		`{"Statement":{"Effect":"Allow","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::open/*"}}`)})
	const head, long = " HTTP/1.1\r\nHost: localhost\r\n", "Content-Length: 900000\r\n\r\n"
	filler := strings.Repeat("x", 20_000)
	var open []*net.TCPConn
	for _, request := range []string{
		"GET /open/large" + head + "\r\n", "PUT /open/k" + head + long + filler,
		"PUT /open/k" + head + "Expect: 100-continue\r\n" + long, "POST /open?delete" + head + long + filler,
		"PUT /open/k" + head + "Transfer-Encoding: chunked\r\n\r\n1\r\nx\r\nzz\r\n",
		"PUT /open/k" + head + "Transfer-Encoding: gzip\r\n\r\n",
		"POST /" + head + "Content-Type: application/x-www-form-urlencoded\r\n" + long + filler,
		"POST /open" + head + "Content-Type: multipart/form-data; boundary=b\r\n" + long +
			"--b\r\nContent-Disposition: form-data; name=key\r\n\r\nk\r\n" +
			"--b\r\nContent-Disposition: form-data; name=file\r\n\r\n" + filler,
	} {
		for range 2 {
			c := testutil.MustGet(net.Dial("tcp", m.Host))(t).(*net.TCPConn)
			defer c.Close()
			testutil.MustGet(io.WriteString(c, request))(t)
			open = append(open, c)
		}
	}
	for round := range 10 { // past the time of a stall, and past the timeout of a body
		for i := 0; round == 5 && i < len(open); i += 2 {
			_, _ = open[i].SetLinger(0), open[i].Close()
		}
		time.Sleep(5 * time.Second)
		if got := m.cli("status"); !strings.Contains(got, "Nothing needs attention") {
			t.Fatalf("the status is %s, want no problem", got)
		}
	}
}
