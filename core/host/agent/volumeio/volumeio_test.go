package volumeio_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/aureole-cloud/aureole/core/host/agent/volumeio"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/peer"
	"github.com/aureole-cloud/aureole/storage/volumemirror"
)

func TestMain(m *testing.M) {
	volumeio.Main()
	os.Exit(m.Run())
}

const layer = "vol-1.qcow2"

// host plays the server of a real helper process.
type host struct {
	*volumeio.Client
	source     volumeio.Source
	stop       func()
	staleMarks atomic.Int32
	deposed    atomic.Bool // the record names another host
}

func newHost(t *testing.T) *host {
	dir := t.TempDir()
	h := &host{source: volumeio.Source{ID: "vol-1",
		Files: volumemirror.Files{Dir: dir, Prefix: "vol-1.", Bitmap: dir + "/bitmap"}}}
	h.start(t)
	t.Cleanup(func() {
		testutil.Eventually(t, "the exit of the idle helper", func() bool {
			all, _ := filepath.Glob("/proc/[0-9]*/cmdline")
			return !slices.ContainsFunc(all, func(path string) bool {
				line, _ := os.ReadFile(path)
				return bytes.Contains(line, []byte("volume-io\x00"+dir))
			})
		})
	})
	return h
}

func (h *host) start(t *testing.T) {
	life, cancel := context.WithCancel(t.Context())
	h.Client = volumeio.NewClient(life,
		volumeio.Config{Dir: h.source.Files.Dir, Stale: func(context.Context, string, string) error {
			if h.deposed.Load() {
				return errors.New("the volume is on another host")
			}
			h.staleMarks.Add(1)
			return nil
		}})
	h.stop = func() {
		cancel()
		h.Wait()
	}
}

func (h *host) content() string {
	data, _ := os.ReadFile(filepath.Join(h.source.Files.Dir, layer))
	return string(data)
}

func socketPair(t *testing.T) (a, b *os.File) {
	pair := testutil.MustGet(syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0))(t)
	syscall.CloseOnExec(pair[0])
	syscall.CloseOnExec(pair[1])
	return os.NewFile(uintptr(pair[0]), "a"), os.NewFile(uintptr(pair[1]), "b")
}

// connect fails unless secret is 0, which is what the mirror expects.
func connect(t *testing.T, v *volumeio.Volume, mirror *host, secret byte) error {
	near, far := socketPair(t)
	defer near.Close()
	testutil.Must(t, mirror.Receive(t.Context(), mirror.source, peer.Detached{Socket: far, Secret: make([]byte, 32)},
		1))
	far.Close()
	return v.Connect(t.Context(), peer.Detached{Socket: near, Secret: bytes.Repeat([]byte{secret}, 32)},
		volumemirror.Placement{Epoch: 1})
}

// guest is an NBD client.
type guest struct{ *os.File }

// newPair returns two hosts that are in sync, and a guest of the first.
func newPair(t *testing.T) (primary, mirror *host, g guest) {
	primary, mirror = newHost(t), newHost(t)
	ctx := t.Context()
	v := testutil.MustGet(primary.Open(ctx, primary.source))(t)
	testutil.Must(t, v.Put(ctx, layer, []byte("one")))
	if err := connect(t, v, mirror, 1); err == nil || mirror.content() != "" {
		t.Fatalf("connecting with a wrong secret returned %v, and the mirror has %q", err, mirror.content())
	}
	testutil.Must(t, errors.Join(connect(t, v, mirror, 0), v.Resync(ctx), v.Trust(ctx, 1)))
	primary.staleMarks.Store(0)
	near, far := socketPair(t)
	t.Cleanup(func() { near.Close() })
	conn := testutil.MustGet(net.FileConn(far))(t)
	testutil.Must(t, errors.Join(primary.Export(ctx, primary.source, v, layer, conn.(*net.UnixConn)), conn.Close(),
		far.Close()))
	testutil.MustGet(io.CopyN(io.Discard, near, 20+12+20))(t) // the end of the negotiation
	return primary, mirror, guest{near}
}

// store writes and flushes, and reports whether both have succeeded.
func (g guest) store(t *testing.T, text string) bool {
	be := binary.BigEndian
	request := func(command byte, data string) bool {
		head := make([]byte, 28)
		be.PutUint32(head, 0x25609513)
		head[7], head[27] = command, byte(len(data))
		testutil.MustGet(g.Write(append(head, data...)))(t)
		testutil.MustGet(io.ReadFull(g, head[:20]))(t)
		testutil.MustGet(io.CopyN(io.Discard, g, int64(be.Uint32(head[16:]))))(t)
		return be.Uint16(head[6:]) == 0
	}
	return request(1, text) && request(3, "")
}

func TestWritesReachBothCopiesWhileTheServersAreDown(t *testing.T) {
	primary, mirror, g := newPair(t)
	primary.stop()
	mirror.stop()
	if !g.store(t, "two") || mirror.content() != "two" {
		t.Fatalf("without servers a write has failed, or the mirror has %q", mirror.content())
	}
	primary.start(t)
	mirror.start(t)
	testutil.MustGet(primary.Open(t.Context(), primary.source))(t)
	if state := testutil.MustGet(primary.State(t.Context(), "vol-1"))(t); !state.InSync ||
		primary.staleMarks.Load() != 0 {
		t.Fatalf("after the restart the state is %+v, with %d stale marks", state, primary.staleMarks.Load())
	}
	testutil.Must(t, mirror.Release(t.Context(), "vol-1"))
	if !g.store(t, "six") || primary.staleMarks.Load() != 1 {
		t.Fatalf("without the mirror a write has failed, or the new server got %d stale marks",
			primary.staleMarks.Load())
	}
}

func TestPromotedMirrorShutsTheOldPrimaryOut(t *testing.T) {
	primary, mirror, g := newPair(t)
	primary.deposed.Store(true)
	testutil.MustGet(mirror.Open(t.Context(), mirror.source))(t)
	if g.store(t, "two") || mirror.content() != "one" {
		t.Fatalf("the old primary has completed a flush, or the new one has %q", mirror.content())
	}
}
