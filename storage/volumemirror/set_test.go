package volumemirror_test

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/peer"
	"github.com/aureole-cloud/aureole/storage/peer/peertest"
	"github.com/aureole-cloud/aureole/storage/volumemirror"
)

// method is the method on which the test serves the mirror.
const method peer.Method = 200

var errUnreachable = errors.New("the record is unreachable")

// pair is a set with its mirror and its record.
type pair struct {
	*volumemirror.Set
	first, second volumemirror.Files
	node          *peer.Node
	serving       sync.Mutex
	cut           func() // ends the connection

	inSync, diverged, unreachable atomic.Bool
}

func check(t *testing.T, err error) {
	t.Helper()
	testutil.Must(t, err)
}

func newPair(t *testing.T) *pair {
	p := &pair{
		first:  volumemirror.Files{Dir: t.TempDir(), Prefix: "v."},
		second: volumemirror.Files{Dir: t.TempDir(), Prefix: "v."}, cut: func() {},
	}
	var network peertest.Network
	other, err := network.Node("b", time.Minute)
	check(t, err)
	t.Cleanup(other.Close)
	other.Handle(method, func(_ context.Context, c *peer.Conn, _ []byte) ([]byte, error) {
		p.serving.Lock()
		defer p.serving.Unlock()
		return nil, p.second.Serve(c)
	})
	p.node, err = network.Node("a", time.Minute)
	check(t, err)
	t.Cleanup(p.node.Close)
	p.node.SetNodes(map[string]string{"b": "b"}, nil)
	p.restart()
	t.Cleanup(func() { p.Close() })
	check(t, p.Put(t.Context(), "v.0", []byte("first")))
	return p
}

func (p *pair) restart() {
	if p.Set != nil {
		p.Close()
	}
	p.Set = volumemirror.NewSet(p.first, func(context.Context) error {
		if p.unreachable.Load() {
			return errUnreachable
		}
		p.inSync.Store(false)
		return nil
	})
}

// sync records "in sync", and then returns the error told to the set.
func (p *pair) sync(ctx context.Context, told error, equal ...string) error {
	p.cut()
	life, cancel := context.WithCancel(ctx)
	p.cut = func() {
		cancel()
		p.serving.Lock()
		defer p.serving.Unlock()
	}
	c, err := p.node.Open(life, "b", method, nil)
	if err != nil {
		return err
	}
	return p.Sync(ctx, c, equal, func(_ context.Context, diverged bool) error {
		p.diverged.Store(diverged)
		p.inSync.Store(true)
		return told
	})
}

func content(t *testing.T, f volumemirror.Files) map[string][]byte {
	names, err := filepath.Glob(filepath.Join(f.Dir, f.Prefix+"*"))
	check(t, err)
	all := map[string][]byte{}
	for _, name := range names {
		all[filepath.Base(name)], err = os.ReadFile(name)
		check(t, err)
	}
	return all
}

func (p *pair) wantEqual(t *testing.T) {
	t.Helper()
	if equal := maps.EqualFunc(content(t, p.first), content(t, p.second), bytes.Equal); !equal || !p.inSync.Load() {
		t.Fatalf("equal: %v, recorded as in sync: %v", equal, p.inSync.Load())
	}
	if p.diverged.Load() {
		t.Fatal("equal copies are recorded as diverged")
	}
}

func TestNoChangeWithoutMirrorOrRecord(t *testing.T) {
	faults := map[string]func(*testing.T, *pair){
		"connection lost": func(_ *testing.T, p *pair) { p.cut() },
		"restarted":       func(_ *testing.T, p *pair) { p.restart() },
		"copy fails":      func(t *testing.T, p *pair) { check(t, os.RemoveAll(p.second.Dir)) },
		"unknown outcome": func(t *testing.T, p *pair) {
			p.cut()
			check(t, p.Write(t.Context(), "v.0", []byte("f"), 0))
			if err := p.sync(t.Context(), errUnreachable); !errors.Is(err, errUnreachable) {
				t.Fatal(err)
			}
		},
	}
	ctx := t.Context()
	changes := map[string]func(*pair) error{
		"write":  func(p *pair) error { return p.Write(ctx, "v.0", []byte("later"), 0) },
		"zero":   func(p *pair) error { return p.Zero(ctx, "v.0", 0, 3) },
		"flush":  func(p *pair) error { return p.Flush(ctx, "v.0") },
		"put":    func(p *pair) error { return p.Put(ctx, "v.1", nil) },
		"remove": func(p *pair) error { return p.Remove(ctx, "v.0") },
	}
	for fault, hurt := range faults {
		for name, change := range changes {
			t.Run(fault+"/"+name, func(t *testing.T) {
				for _, unreachable := range []bool{false, true} {
					p := newPair(t)
					check(t, p.sync(ctx, nil))
					hurt(t, p)
					p.unreachable.Store(unreachable)
					if err := change(p); (err != nil) != unreachable || p.inSync.Load() != unreachable {
						t.Errorf("record unreachable %v: error %v, recorded as in sync: %v", unreachable, err,
							p.inSync.Load())
					}
					if now := content(t, p.first); unreachable && (len(now) != 1 || string(now["v.0"]) != "first") {
						t.Errorf("a change that failed has left %q", now)
					}
				}
			})
		}
	}
}

func TestMirrorInSyncIsNotRepaired(t *testing.T) {
	p := newPair(t)
	check(t, p.sync(t.Context(), nil))
	p.unreachable.Store(true)
	p.restart()
	check(t, p.sync(t.Context(), nil)) // an equal mirror is never recorded as stale
	check(t, os.WriteFile(filepath.Join(p.first.Dir, "v.0"), []byte("older"), 0o600))
	if err := p.sync(t.Context(), nil); !errors.Is(err, errUnreachable) ||
		string(content(t, p.second)["v.0"]) != "first" {
		t.Fatalf("error %v, copy %q", err, content(t, p.second))
	}
}

func TestSyncConvergesWhileFilesChange(t *testing.T) {
	p, ctx := newPair(t), t.Context()
	check(t, p.track(ctx, 1))
	source := rand.NewChaCha8([32]byte{})
	random := rand.New(source)
	change := func() error {
		data, at := make([]byte, 1+random.IntN(100_000)), random.Int64N(5<<20)
		_, _ = source.Read(data)
		switch random.IntN(12) {
		case 0:
			return p.Put(ctx, "v.1", data)
		case 1:
			return p.Remove(ctx, "v.1")
		case 2:
			return p.Zero(ctx, "v.0", at, 2<<20)
		}
		return p.Write(ctx, "v.0", data, at)
	}
	foreign := filepath.Join(p.second.Dir, "w.0")
	check(t,
		errors.Join(os.WriteFile(foreign, nil, 0o600), os.WriteFile(filepath.Join(p.second.Dir, "v.9"), nil, 0o600),
			os.WriteFile(filepath.Join(p.second.Dir, "v.0"), bytes.Repeat([]byte("old"), 2<<20), 0o600)))
	for round := range 8 {
		p.cut()
		for range 5 {
			check(t, change())
		}
		if round%2 == 1 {
			p.restart()
			check(t, p.track(ctx, 1))
		}
		synced := make(chan error, 1)
		go func() { synced <- p.sync(ctx, nil) }()
		var err error
		for n := 0; n < 60 && len(synced) == 0 && err == nil; n++ {
			err = change()
		}
		check(t, errors.Join(err, <-synced, change()))
		p.wantEqual(t)
	}
	check(t, os.Remove(foreign))
}

func TestHolesAreSkipped(t *testing.T) {
	p := newPair(t)
	check(t, p.Write(t.Context(), "v.0", []byte("far"), 1<<40))
	check(t, p.sync(t.Context(), nil))
	f, err := os.Open(filepath.Join(p.second.Dir, "v.0"))
	check(t, err)
	defer f.Close()
	got := make([]byte, 3)
	if _, err := f.ReadAt(got, 1<<40); err != nil || string(got) != "far" {
		t.Fatalf("reading the mirror at 1 TiB returned %q, %v; want \"far\"", got, err)
	}
}

func TestOtherNamesAreRefused(t *testing.T) {
	p := newPair(t)
	for _, name := range []string{"w.0", "v./../x", "../v.0", ""} {
		check(t, p.sync(t.Context(), nil))
		err := p.Put(t.Context(), name, nil)
		if all, _ := os.ReadDir(p.second.Dir); err == nil || len(all) != 1 {
			t.Errorf("%q: error %v, files %v", name, err, all)
		}
	}
}

// A file that the mirror has lost is noticed without a write, and is sent again although it was sent before.
func TestFileLostByTheMirrorIsSentAgain(t *testing.T) {
	p, ctx := newPair(t), t.Context()
	check(t, errors.Join(p.sync(ctx, nil), p.Put(ctx, "v.1", nil), p.Remove(ctx, "v.1")))
	before := p.InSync()
	check(t, os.Remove(filepath.Join(p.second.Dir, "v.0")))
	if after := p.InSync(); !before || after {
		t.Fatalf("in sync before: %v, after: %v", before, after)
	}
	check(t, p.sync(ctx, nil, "v.0"))
	p.wantEqual(t)
}
