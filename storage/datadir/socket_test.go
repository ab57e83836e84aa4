package datadir

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// The address of a UNIX socket has at most 108 bytes, but the path of the directory may be longer.
func TestAdminSocket(t *testing.T) {
	ctx := context.Background()
	for _, name := range []string{"d", strings.Repeat("long/", 60) + "d"} {
		path := filepath.Join(t.TempDir(), name)
		if _, err := DialAdmin(ctx, path); err == nil || !strings.Contains(err.Error(), "not the data directory") {
			t.Errorf("without a directory: %v", err)
		}
		d := mustOpen(t, path, current())
		if _, err := DialAdmin(ctx, path); !errors.Is(err, ErrNoServer) {
			t.Errorf("without a server: %v", err)
		}
		l := testutil.MustGet(d.ListenAdmin(ctx))(t)
		fi, err := os.Stat(filepath.Join(path, "admin.sock"))
		if err != nil || fi.Mode() != fs.ModeSocket|0o600 {
			t.Errorf("mode %v, %v", fi.Mode(), err)
		}
		hello(t, path, l)
		// A killed server leaves the socket file without a listener.
		for socket := range l.(*adminListener).sockets.Range {
			testutil.Must(t, socket.(*socketListener).Listener.Close())
		}
		if _, err := DialAdmin(ctx, path); !errors.Is(err, ErrNoServer) {
			t.Errorf("after a kill: %v", err)
		}
		if l, err = d.ListenAdmin(ctx); err != nil {
			t.Fatalf("after a kill: %v", err)
		}
		hello(t, path, l)
		if err := l.Close(); err != nil {
			t.Error(err)
		}
		if _, err := os.Lstat(filepath.Join(path, "admin.sock")); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the socket outlives its server: %v", err)
		}
	}
}

func hello(t *testing.T, path string, l net.Listener) {
	t.Helper()
	c := testutil.MustGet(DialAdmin(context.Background(), path))(t)
	defer c.Close()
	testutil.MustGet(c.Write([]byte("hello")))(t)
	s := testutil.MustGet(l.Accept())(t)
	defer s.Close()
	b := make([]byte, 5)
	if _, err := s.Read(b); err != nil || string(b) != "hello" {
		t.Errorf("the server read %q, %v", b, err)
	}
}

// This version does not use the token, but it would still be valid if an earlier version were run again.
func TestAdminTokenOfEarlierVersionsIsRemoved(t *testing.T) {
	path := t.TempDir()
	mustOpen(t, path, current()).Close()
	token := filepath.Join(path, "admin.token")
	testutil.Must(t, os.WriteFile(token, []byte("x"), 0o600))
	mustOpen(t, path, current())
	if _, err := os.Stat(token); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("admin.token is left: %v", err)
	}
}
