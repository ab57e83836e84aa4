package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// A live migration is one call of peer.Migrate. The target sends an empty frame when it is ready. The source sends the state of the
// machine, an empty frame, and the guest's connections. The call ends with both machines paused; the store decides which one runs.

const (
	// While the guest runs, a volume is frozen and sent until its top layer has at most smallLayer bytes, at most maxRounds times.
	smallLayer = 16 << 20
	maxRounds  = 5
	// migrationLimit is how long the memory may take, and migrationPerGiB what is added for its size.
	migrationLimit, migrationPerGiB = 5 * time.Minute, time.Minute
)

// migrate copies a running machine to i.MoveTo, with its volumes that have no mirror. The caller has the locks of all volumes.
func (a *Agent) migrate(ctx context.Context, i *compute.Instance, plain []*compute.Volume) error {
	var sent []string
	for _, v := range plain {
		frozen, err := a.sendFrozen(ctx, v)
		if err != nil {
			return err
		}
		sent = append(sent, frozen...)
	}
	ctx, cancel := context.WithTimeout(ctx, migrationLimit+time.Duration(i.MemoryMiB>>10)*migrationPerGiB)
	defer cancel()
	c, err := a.callTarget(ctx, peer.Migrate, i)
	if err != nil {
		return err
	}
	defer c.Close()
	if _, err := c.Receive(nil); err != nil {
		return err
	}
	if err := os.WriteFile(a.migratedPath(i.ID), nil, 0o600); err != nil {
		return err
	}
	if err := a.hv.Migrate(ctx, i.ID, &frames{c: c}); err != nil {
		return err
	}
	flows, err := a.exportFlows(ctx, i.ID)
	if err != nil {
		return err
	}
	if err := errors.Join(c.Send(nil), c.Send(flows)); err != nil {
		return err
	}
	if err := a.sendLast(ctx, plain, sent); err != nil {
		return err
	}
	_, err = c.Receive(nil)
	return err
}

// sendFrozen sends all of a volume in use but a small top layer, and returns the names of the files that will not change.
func (a *Agent) sendFrozen(ctx context.Context, v *compute.Volume) (frozen []string, err error) {
	for range maxRounds {
		s, err := a.freezeForMove(ctx, v)
		if err != nil {
			return nil, err
		}
		if err := a.sendFiles(ctx, v, frozen, false); err != nil {
			return nil, err
		}
		frozen = nil
		for _, path := range append(s.paths[1:], s.unused...) {
			frozen = append(frozen, filepath.Base(path))
		}
		if top, err := os.Stat(s.paths[0]); err != nil || top.Size() <= smallLayer {
			return frozen, err
		}
	}
	return frozen, nil
}

// freezeForMove lets a machine write a volume in a new layer. That also ends a merge, which would change the lower ones.
func (a *Agent) freezeForMove(ctx context.Context, v *compute.Volume) (*stack, error) {
	s, err := a.openVolume(ctx, v.Account, v.ID)
	if err != nil {
		return nil, err
	}
	n, err := a.cfg.Compute.NextLayer(ctx, v)
	if err != nil {
		return nil, err
	} else if n == 0 {
		return nil, errBusy
	}
	if err := errors.Join(syncPath(s.paths[0]), a.addLayer(ctx, s, n)); err != nil {
		return nil, err
	}
	if _, err := a.inUse(ctx, s, 0); err != nil {
		return nil, err
	}
	return s, a.cfg.Compute.LayerAdded(ctx, v, n)
}

// processor describes the processor that guests see. The emulator would not notice that another host lacks one of its features.
func (a *Agent) processor(ctx context.Context) (string, error) {
	have, err := a.hv.Capacity(ctx)
	if err != nil || have.Accel != hypervisor.AccelKVM {
		return have.Arch + " " + have.Version, err
	}
	info, err := os.ReadFile("/proc/cpuinfo")
	first, _, _ := strings.Cut(string(info), "\n\n")
	all := have.Arch
	for line := range strings.Lines(first) {
		switch name, value, _ := strings.Cut(line, ":"); strings.TrimSpace(name) {
		case "vendor_id", "cpu family", "model", "flags", "address sizes", "Features", "CPU implementer", "CPU part":
			all += value
		}
	}
	return all, err
}

// migratedPath returns the path of a file that says that the machine of an instance is an end of a migration. The other
// end may have written since. So its memory must not be used for a new start, when the instance is pending.
func (a *Agent) migratedPath(id string) string { return filepath.Join(a.dir(id), "arrived") }

// dropMigrated ends a migration to this host, and removes a machine that was part of one. It reports whether there was one.
func (a *Agent) dropMigrated(ctx context.Context, id string) (bool, error) {
	release, err := a.copies.role.acquire(ctx, nil, id)
	if err != nil {
		return false, err
	}
	defer release()
	if !exists(a.migratedPath(id)) {
		return false, nil
	}
	if err := errors.Join(a.removeMachine(ctx, id), a.unplug(ctx, id)); err != nil {
		return true, err
	}
	return true, removeFile(a.migratedPath(id))
}

// callTarget begins a call on the host that an instance moves to.
func (a *Agent) callTarget(ctx context.Context, m peer.Method, i *compute.Instance) (*peer.Conn, error) {
	processor, err := a.processor(ctx)
	if err != nil {
		return nil, err
	}
	return a.cfg.Call(ctx, i.MoveTo, m, peer.Message{}.Bytes([]byte(i.ID)).Uint(uint64(i.MoveNumber)).Bytes([]byte(processor)))
}

// ServeMigration is the handler of peer.Migrate.
func (a *Agent) ServeMigration(_ context.Context, c *peer.Conn, request []byte) ([]byte, error) {
	return a.serveMove(c, request, a.arrive)
}

// serveMove answers callTarget by f, if the store says that the instance moves here.
func (a *Agent) serveMove(c *peer.Conn, request []byte, f func(context.Context, *peer.Conn, *compute.Instance) error) ([]byte, error) {
	d := peer.Decoder{Rest: request}
	id, number, theirs := string(d.Bytes()), d.Uint(), string(d.Bytes())
	if d.Err != nil || !validID(id) {
		return nil, peer.ErrMalformed
	}
	return a.serve(c, func(ctx context.Context, cancel func()) error {
		release, err := a.copies.role.acquire(ctx, cancel, id)
		if err != nil {
			return err
		}
		defer release()
		i, err := a.cfg.Compute.Incoming(ctx, a.cfg.Host, id)
		mine, unknown := a.processor(ctx)
		switch {
		case err != nil, unknown != nil:
			return errors.Join(err, unknown)
		case i == nil || i.Host != c.Member() || uint64(i.MoveNumber) != number:
			return fmt.Errorf("agent: %s is not expected from %s", id, c.Member())
		case mine != theirs && (i.State == compute.Running || i.Hibernated):
			return errors.New("the processors of the two hosts differ")
		}
		return f(ctx, c, i)
	})
}

// arrive starts the machine of an instance, paused, from the state that its host sends.
func (a *Agent) arrive(ctx context.Context, c *peer.Conn, i *compute.Instance) (err error) {
	defer func() {
		if err != nil {
			a.log.Warn("a migration to this host has failed", "instance", i.ID, "err", err)
		}
		a.copies.mu.Lock()
		defer a.copies.mu.Unlock()
		for _, id := range volumesOf(i) {
			delete(a.copies.arriving, id)
		}
	}()
	spec, err := a.prepareArrival(ctx, i)
	if err != nil {
		return err
	}
	if err := c.Send(nil); err != nil {
		return err
	}
	// Not ctx: a machine that came up after this call had ended would not be removed. The end of c ends it.
	if err := a.hv.Restore(a.life, spec, &frames{c: c}); err != nil {
		return err
	}
	flows, err := c.Receive(nil)
	if err != nil {
		return err
	}
	if err := a.plug(ctx, i.ID); err != nil {
		return err
	}
	return a.importFlows(ctx, i.ID, flows)
}

func (a *Agent) prepareArrival(ctx context.Context, i *compute.Instance) (*hypervisor.Spec, error) {
	spec := newSpec(i)
	spec.ConsoleLog, spec.LateDisks = a.consolePath(i.ID), true
	err := errors.Join(a.removeMachine(ctx, i.ID), a.unplug(ctx, i.ID), a.makeDir(i.ID), os.WriteFile(a.migratedPath(i.ID), nil, 0o600),
		a.setBoot(ctx, &i.Source, spec))
	if err != nil {
		return nil, err
	}
	for _, id := range volumesOf(i) {
		v, err := a.cfg.Compute.Volume(ctx, i.Account, id)
		if err != nil {
			return nil, err
		}
		s, err := a.stackOf(ctx, v)
		if err != nil {
			return nil, err
		}
		spec.Disks = append(spec.Disks, *s.disk(0))
		a.copies.mu.Lock()
		a.copies.arriving[id] = v
		a.copies.mu.Unlock()
	}
	if a.net != nil {
		err = a.prepareTaps(ctx, i.ID, spec)
	}
	return spec, err
}

// frames is a stream of bytes in the frames of a call, up to an empty one.
type frames struct {
	c           *peer.Conn
	frame, rest []byte
	err         error
}

func (f *frames) Write(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	if err := f.c.Send(p); err != nil {
		return 0, err
	}
	return len(p), nil
}

func (f *frames) Read(p []byte) (int, error) {
	if len(f.rest) == 0 && f.err == nil {
		if f.frame, f.err = f.c.Receive(f.frame); f.err == nil && len(f.frame) == 0 {
			f.err = io.EOF
		}
		f.rest = f.frame
	}
	n := copy(p, f.rest)
	f.rest = f.rest[n:]
	return n, f.err
}
