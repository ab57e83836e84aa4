package space_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/diskspace"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/space"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// host has the volumes of two accounts, each with a writer of the same name.
type host struct {
	dir     string
	volumes map[string]*records.Volume

	mu       sync.Mutex
	free     int64
	stopped  map[string]bool
	reported records.HostDisk
}

const diskSize = 1 << 30

func (h *host) locked(f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f()
}

func (h *host) ReportDisk(_ context.Context, _ string, d records.HostDisk) error {
	h.locked(func() { h.reported = d })
	return nil
}

func (h *host) Volume(_ context.Context, _, id string) (*records.Volume, error) {
	return h.volumes[id], nil
}

func (h *host) VolumesOn(context.Context, string) (map[string]*records.Volume, error) {
	return h.volumes, nil
}

func (h *host) stop(_ context.Context, writer string) error {
	h.locked(func() { h.stopped[writer] = true })
	return nil
}

func (h *host) grow(t *testing.T, id string, size int) {
	f := testutil.MustGet(os.OpenFile(filepath.Join(h.dir, id+".qcow2"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600))(t)
	_, err := f.Write(bytes.Repeat([]byte{1}, size))
	testutil.Must(t, errors.Join(err, f.Close()))
}

func TestTheAccountThatFillsADiskIsStoppedBeforeTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &host{dir: t.TempDir(), volumes: map[string]*records.Volume{}, free: diskSize, stopped: map[string]bool{}}
		for _, id := range []string{"a-busy", "a-idle", "a-mirror", "b-busy"} {
			h.volumes[id] = &records.Volume{ID: id, Account: id[:1], Host: "here", Instance: id}
			h.grow(t, id, 64<<10)
		}
		h.volumes["a-mirror"].Host, h.volumes["a-mirror"].Instance = "there", "i-there"
		h.grow(t, "a-idle", 1<<20)
		m := space.New(space.Config{
			Host: "here", Records: h, Pause: h.stop, EndMirror: h.stop, Logger: slog.New(slog.DiscardHandler),
			Probe:    func() error { return nil },
			Released: func(instance string) { h.locked(func() { delete(h.stopped, instance) }) },
			Disk: diskspace.Disk{Dir: h.dir, Measure: func() (free, size int64, err error) {
				h.locked(func() { free = h.free })
				return free, diskSize, nil
			}},
		})
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go m.Run(ctx)

		at := func(l diskspace.Level) int64 { return -diskspace.Space{Size: diskSize}.Above(l) }
		for _, step := range []struct {
			what    string
			free    int64
			stopped []string
			full    bool
		}{
			{"with enough space", at(diskspace.Shared) + 1, nil, false},
			{"below the shared level", at(diskspace.Shared) - 1, []string{"a-busy", "a-mirror"}, false},
			{"below the floor", at(diskspace.Floor) - 1, []string{"a-busy", "a-mirror", "b-busy"}, true},
			{"after a little was freed", at(diskspace.Bulk), []string{"a-busy", "a-mirror"}, false},
			{"after much was freed", diskSize, nil, false},
		} {
			h.locked(func() { h.free = step.free; delete(h.stopped, "a-mirror") }) // a mirror connects again
			for range 2 {
				time.Sleep(3 * time.Second)
				for _, id := range []string{"a-busy", "a-mirror", "b-busy"} {
					h.grow(t, id, 64<<10)
				}
			}
			time.Sleep(3 * time.Second)
			synctest.Wait()
			h.locked(func() {
				if got := slices.Sorted(maps.Keys(h.stopped)); !slices.Equal(got, step.stopped) ||
					h.reported.Full != step.full {
					t.Errorf("%s the writers %v are stopped and the report is %+v, want %v and full = %t", step.what,
						got,
						h.reported, step.stopped, step.full)
				}
			})
			for id := range h.volumes {
				if err := m.Check(id); errors.Is(err, diskspace.ErrFull) != slices.Contains(step.stopped, id) {
					t.Errorf("%s checking %s returned %v, want an error only for %v", step.what, id, err, step.stopped)
				}
			}
			if warnings := m.Warnings(); (len(warnings) > 0) != (len(step.stopped) > 0) {
				t.Errorf("%s the warnings are %q, want one only while writers are stopped", step.what, warnings)
			}
		}
	})
}

func TestFailedDiskIsReportedUntilItWorksAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, hang := &host{dir: t.TempDir()}, make(chan struct{})
		works := func() error { return space.WriteProbe(filepath.Join(h.dir, "probe")) }
		probe := works
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go space.New(space.Config{
			Records: h, Logger: slog.New(slog.DiscardHandler),
			Disk: diskspace.Disk{Dir: h.dir, Measure: func() (int64, int64, error) { return diskSize, diskSize, nil }},
			Probe: func() error {
				var now func() error
				h.locked(func() { now = probe })
				return now()
			},
		}).Run(ctx)
		expect := func(what string, failed bool, f func() error) {
			h.locked(func() { probe = f })
			time.Sleep(45 * time.Second)
			h.locked(func() {
				if h.reported.Failed != failed || h.reported.Full != failed {
					t.Errorf("a disk that %s is reported as %+v", what, h.reported)
				}
			})
		}
		expect("takes no write", true, func() error { return space.WriteProbe(h.dir) })
		expect("works again", false, works)
		expect("hangs", true, func() error { <-hang; return nil })
		close(hang)
		expect("has recovered", false, works)
	})
}
