package space

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/diskspace"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/hypervisor"
)

// Records reads the records of volumes, and accepts the reports of their host. *hosting.Service implements it.
type Records interface {
	ReportDisk(ctx context.Context, host string, disk records.HostDisk) error
	Volume(ctx context.Context, account, id string) (*records.Volume, error)
	VolumesOn(ctx context.Context, host string) (map[string]*records.Volume, error)
}

// Config holds the dependencies and settings of a Monitor.
type Config struct {
	Host    string
	Disk    diskspace.Disk // its Dir holds the files of volumes and mirrors
	Records Records
	Probe   func() error // tests whether the disk takes writes; see WriteProbe
	// Pause pauses the VM of an instance, and EndMirror disconnects the mirror of another host's volume.
	Pause     func(ctx context.Context, instance string) error
	EndMirror func(ctx context.Context, volume string) error
	// Released is called for each instance that may run again.
	Released func(instance string)
	Logger   *slog.Logger
	Metrics  *controller.Metrics
}

// Monitor watches the free space of a host. It is safe for concurrent use.
type Monitor struct {
	cfg     Config
	reports *controller.Controller[controller.Singleton]

	// Only report uses these.
	probing chan probeResult // nil unless a probe is under way
	failed  bool

	// Only the goroutine of watch uses these. They are empty while the disk has enough space.
	volumes    map[string]*records.Volume // keyed by id; nil for a file that belongs to no volume
	sizes      map[string]int64           // allocated bytes by volume
	byAccount  map[string]int64
	listedAt   time.Time
	listedFree int64 // peak free bytes since the files were listed

	mu   sync.Mutex
	held map[string]*records.Volume
}

const (
	reportEvery = 10 * time.Second
	// While the disk is short, its free space is measured every minInterval. The files are listed when that has fallen
	// by listAfter bytes, and otherwise every listEvery.
	minInterval = 20 * time.Millisecond
	listAfter   = 1 << 20
	listEvery   = 2 * time.Second
	// hysteresis is how many bytes above its level the disk must have before a volume is released.
	hysteresis = 32 << 20
	// callTimeout limits a call of the metadata store or the hypervisor, because other volumes grow meanwhile.
	callTimeout = time.Second
)

// New returns a Monitor that does nothing until Run is called.
func New(cfg Config) *Monitor {
	m := &Monitor{cfg: cfg, held: map[string]*records.Volume{}}
	m.reports = controller.New(controller.Config[controller.Singleton]{
		Name: "host-disk", Reconcile: controller.Job(m.report), Logger: cfg.Logger, Metrics: cfg.Metrics,
		Sources: []controller.Source[controller.Singleton]{controller.Every(reportEvery)},
	})
	return m
}

// Run does the background work until ctx is done.
func (m *Monitor) Run(ctx context.Context) { controller.RunAll(ctx, m.reports.Run, m.watch) }

// Check returns an error that wraps diskspace.ErrFull if one of the volumes is held, that is, blocked from growing.
func (m *Monitor) Check(volumes ...string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, id := range volumes {
		if m.held[id] != nil {
			return fmt.Errorf("%s may not grow: %w", id, diskspace.ErrFull)
		}
	}
	return nil
}

// Warnings returns a message for the operator while the disk is short of space.
func (m *Monitor) Warnings() []string {
	s, err := m.cfg.Disk.Space()
	m.mu.Lock()
	defer m.mu.Unlock()
	// Above is the free space beyond a threshold, and negative below it. Shared is the first threshold at which volumes
	// are held.
	if err != nil || s.Above(diskspace.Shared) >= 0 && len(m.held) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("instances: the disk of %s has only %d MiB free, and %d volumes or mirrors are "+
		"blocked from growing; free %d MiB, or delete volumes", m.cfg.Disk.Dir, s.Free>>20, len(m.held),
		(hysteresis-s.Above(diskspace.Shared))>>20+1)}
}

func (m *Monitor) report(ctx context.Context) error {
	s, err := m.probe(ctx)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil && !m.failed {
		m.cfg.Logger.Error("the volume disk has failed; drain this host and replace the disk", "err", err)
	}
	if m.failed = err != nil; m.failed {
		return m.cfg.Records.ReportDisk(ctx, m.cfg.Host, records.HostDisk{Full: true, Failed: true})
	}
	return m.cfg.Records.ReportDisk(ctx, m.cfg.Host, records.HostDisk{
		SizeMiB: s.Size >> 20, FreeMiB: max(s.Above(diskspace.Shared), 0) >> 20, Full: s.Above(diskspace.Bulk) < 0,
	})
}

func (m *Monitor) watch(ctx context.Context) {
	full, lastProblem := false, ""
	for pause := time.Duration(0); controller.Sleep(ctx, pause); {
		began := time.Now()
		s, err := m.cfg.Disk.Space()
		if err == nil {
			if now := s.Above(diskspace.Bulk) < 0; now != full {
				full = now
				m.reports.Add(controller.Singleton{})
			}
			err = m.checkVolumes(ctx, s)
		}
		m.cfg.Metrics.RecordRound("host-disk", err)
		if err != nil && ctx.Err() == nil && err.Error() != lastProblem {
			lastProblem = err.Error()
			m.cfg.Logger.Warn("cannot prevent volumes from filling the disk", "err", err)
		}
		// A host with many files spends at most half a CPU core on listing them.
		pause = max(s.NextCheck(diskspace.Shared), minInterval, min(time.Since(began), callTimeout))
	}
}

// checkVolumes checks disk usage. It puts volumes on hold that grew while space was short, and releases those that may
// grow again.
func (m *Monitor) checkVolumes(ctx context.Context, s diskspace.Space) (err error) {
	if s.Above(diskspace.Shared) >= hysteresis {
		m.volumes, m.sizes, m.byAccount, m.listedAt = nil, nil, nil, time.Time{}
		m.release(s)
		return nil
	}
	m.listedFree = max(m.listedFree, s.Free)
	if m.listedFree-s.Free < listAfter && time.Since(m.listedAt) < listEvery {
		return nil
	}
	before := m.sizes
	if err := m.list(ctx); err != nil {
		return err
	}
	m.listedAt, m.listedFree = time.Now(), s.Free
	m.release(s)
	for id, size := range m.sizes {
		// Hold a volume that has grown since the last listing, if free space is below its account's threshold.
		if last, seen := before[id]; seen && size > last && m.volumes[id] != nil &&
			s.Above(m.levelOf(m.volumes[id].Account)) < 0 {
			err = errors.Join(err, m.hold(ctx, m.volumes[id]))
		}
	}
	return err
}

// list measures the files of all volumes. If the metadata store does not respond, it uses cached records.
func (m *Monitor) list(ctx context.Context) error {
	entries, err := os.ReadDir(m.cfg.Disk.Dir)
	if err != nil {
		return err
	}
	sizes, unknown := map[string]int64{}, false
	for _, e := range entries {
		if info, err := e.Info(); err == nil { // otherwise the file was just removed
			id, _, _ := strings.Cut(e.Name(), ".")
			_, known := m.volumes[id]
			sizes[id], unknown = sizes[id]+diskspace.Allocated(info), unknown || !known
		}
	}
	if unknown {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		if all, err := m.cfg.Records.VolumesOn(ctx, m.cfg.Host); err == nil {
			m.volumes = make(map[string]*records.Volume, len(sizes))
			for id := range sizes {
				m.volumes[id] = all[id]
			}
		} else if m.volumes == nil {
			return err
		}
	}
	m.sizes, m.byAccount = sizes, map[string]int64{}
	for id, size := range sizes {
		if v := m.volumes[id]; v != nil {
			m.byAccount[v.Account] += size
		}
	}
	return nil
}

// levelOf returns the free space threshold below which an account's volumes may not grow. Accounts that use at least
// the average amount of space are stopped first.
func (m *Monitor) levelOf(account string) diskspace.Level {
	var all int64
	for _, size := range m.byAccount {
		all += size
	}
	if m.byAccount[account]*int64(len(m.byAccount)) >= all {
		return diskspace.Shared
	}
	return diskspace.Floor
}

// hold blocks a volume from growing, by pausing its guests or disconnecting its mirror. It is called again whenever the
// volume grows, because a paused guest is resumed to shut it down.
func (m *Monitor) hold(ctx context.Context, v *records.Volume) (err error) {
	reading, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if now, err := m.cfg.Records.Volume(reading, v.Account, v.ID); err == nil { // it may be attached elsewhere by now
		v = now
	}
	m.mu.Lock()
	first := m.held[v.ID] == nil
	m.held[v.ID] = v
	m.mu.Unlock()
	if first {
		m.cfg.Logger.Warn("the disk is low on space; blocking a volume from growing", "volume", v.ID,
			"account", v.Account, "instances", v.Instances())
	}
	ctx, cancel = context.WithTimeout(ctx, callTimeout)
	defer cancel()
	// The files here are the mirror of another host's volume.
	if v.Host != m.cfg.Host {
		return m.cfg.EndMirror(ctx, v.ID)
	}
	for _, instance := range v.Instances() {
		if e := m.cfg.Pause(ctx, instance); !errors.Is(e, hypervisor.ErrNotFound) &&
			!errors.Is(e, hypervisor.ErrState) {
			err = errors.Join(err, e)
		}
	}
	return err
}

// release releases the volumes that may grow again or whose files are gone.
func (m *Monitor) release(s diskspace.Space) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, v := range m.held {
		if _, exists := m.sizes[id]; exists && s.Above(m.levelOf(v.Account)) < hysteresis {
			continue
		}
		delete(m.held, id)
		m.cfg.Logger.Info("a volume may grow again", "volume", id)
		for _, instance := range v.Instances() {
			m.cfg.Released(instance)
		}
	}
}
