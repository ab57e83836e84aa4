package server_test

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/cmd/internal/cli"
	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/cmd/internal/server"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/datadir"
)

// logHooks is a log destination that calls a function when a line contains the function's key.
type logHooks map[string]func()

func (h logHooks) Write(line []byte) (int, error) {
	for text, f := range h {
		if bytes.Contains(line, []byte(text)) {
			f()
		}
	}
	return len(line), nil
}

func nodeSettings(t *testing.T, name, ip string) config.Config {
	c := settings(t.TempDir())
	if err := datadir.Init(c.Data[0]); err != nil { // no effect on a node that joins
		t.Fatal(err)
	}
	// a node must keep its port, or two nodes that restart would not find each other
	l := testutil.MustGet(net.Listen("tcp", ip+":0"))(t)
	defer l.Close()
	c.NodeName, c.ClusterAddress, c.Hypervisor = name, l.Addr().String(), "off"
	return c
}

func token(t *testing.T, c config.Config) string {
	t.Helper()
	out := testutil.MustGet(os.Create(filepath.Join(t.TempDir(), "token")))(t)
	defer out.Close()
	status := cli.Main([]string{"cluster", "token", "--data", c.Data[0]}, nil, nil, out, out)
	text, err := os.ReadFile(out.Name())
	if status != 0 || err != nil {
		t.Fatalf("token: %s, %v", text, err)
	}
	return strings.TrimSpace(string(text))
}

func TestStartOutlastsALostMajority(t *testing.T) {
	first, second := nodeSettings(t, "first", "127.0.7.1"), nodeSettings(t, "second", "127.0.7.2")
	a := start(t, first)
	testutil.Eventually(t, "the server catches up",
		func() bool { _, err := os.Stat(filepath.Join(first.Data[0], "server.json")); return err == nil })
	second.Join = token(t, first)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	stop := func() {
		a.stop()
		if err := a.wait(t); err != nil {
			t.Error(err)
		}
	}
	again := false
	b := testutil.MustGet(server.Open(ctx, second, slog.New(slog.NewTextHandler(logHooks{
		"blob device open": sync.OnceFunc(stop),
		"restarting": sync.OnceFunc(func() {
			again, a = true, start(t, first)
		}),
	}, nil))))(t)
	if !again {
		t.Error("the start has not missed the other member")
	}
	if err := b.Run(canceled(), nil); err != nil {
		t.Error(err)
	}
	stop()
}
