package server_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/cmd/internal/datadir"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// The admin listener answers whoever reaches it, so one address may not take all that the process has for it.
func TestAdminConnectionsAreBounded(t *testing.T) {
	c := settings(t.TempDir())
	c.AdminListen = "0.0.0.0:0"
	r := start(t, c)
	_, port, _ := net.SplitHostPort(strings.TrimPrefix(r.Info().Admin, "http://"))
	var open []net.Conn
	for range 40 {
		conn, err := net.Dial("tcp", "127.0.0.1:"+port)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		open = append(open, conn)
	}
	if _, err := open[39].Read(make([]byte, 1)); !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) { // closed in its turn
		t.Errorf("the last of 40 connections: %v", err)
	}
	from := &http.Transport{DialContext: (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}).DialContext, DisableKeepAlives: true}
	resp, err := (&http.Client{Transport: from, Timeout: 30 * time.Second}).Get("http://127.0.0.1:" + port + "/healthz")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != 200 {
		t.Errorf("another address is answered %s", resp.Status)
	}
	r.stop()
	if err := r.wait(t); err != nil {
		t.Error(err)
	}
}

// A server that lacks a device is ready, and says what is missing for as long as it is.
func TestReadyNamesDevicesAway(t *testing.T) {
	c := settings(t.TempDir())
	for range 2 {
		c.Data = append(c.Data, t.TempDir())
	}
	r := start(t, c)
	admin := adminapi.NewClient(func(ctx context.Context) (net.Conn, error) { return datadir.DialAdmin(ctx, c.Data[0]) })
	defer admin.Close()
	testutil.Eventually(t, "the server is ready", func() bool {
		resp := testutil.MustGet(http.Get(r.Info().Admin + "/readyz"))(t)
		defer resp.Body.Close()
		return resp.StatusCode == http.StatusOK
	})
	for _, step := range []struct {
		verb string
		away bool
	}{{"fail", true}, {"activate", false}} {
		if _, err := admin.ChangeDevice(t.Context(), adminapi.Change{Verb: step.verb, ID: 3}); err != nil {
			t.Fatal(err)
		}
		resp, err := http.Get(r.Info().Admin + "/readyz")
		if err != nil {
			t.Fatal(err)
		}
		text, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		if resp.StatusCode != http.StatusOK || strings.Contains(string(text), "device 3 at "+filepath.Clean(c.Data[2])) != step.away {
			t.Errorf("after %s /readyz says %d %s", step.verb, resp.StatusCode, text)
		}
	}
	http.DefaultClient.CloseIdleConnections()
	r.stop()
	if err := r.wait(t); err != nil {
		t.Error(err)
	}
}
