package instance

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/aureole-cloud/aureole/core/base/diskspace"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/vm"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/storage/peer"
	"github.com/aureole-cloud/aureole/storage/volumemirror"
)

// The calls of a migration, from the source to the target.
const (
	// MethodDirectory transfers the directory of an instance. The target sends an empty frame when it is ready, and the
	// source sends the end of the console log. The memory of a hibernated instance follows as a set of mirrored files.
	MethodDirectory peer.Method = 9
	// MethodMigrate transfers a running VM. The target sends an empty frame when it is ready. The source sends the
	// state of the VM, an empty frame, and the guest's connections. The call ends with both VMs paused.
	MethodMigrate peer.Method = 11
)

// migrationTimeout limits the memory transfer. migrationPerGiB is added for each GiB of memory.
const migrationTimeout, migrationPerGiB = 5 * time.Minute, time.Minute

func (*Store) migratesLive() bool { return true }

// sendVM copies a running VM to i.MoveTo, with its volumes that have no mirror. The caller has the locks of all
// volumes.
func (st *Store) sendVM(ctx context.Context, i *records.Instance, unmirrored []*records.Volume) error {
	var sent []string
	for _, v := range unmirrored {
		if v.Pool != "" { // the target opens the same image
			continue
		}
		frozen, err := st.cfg.VolumeFiles.SendFrozen(ctx, v)
		if err != nil {
			return err
		}
		sent = append(sent, frozen...)
	}
	ctx, cancel := context.WithTimeout(ctx, migrationTimeout+time.Duration(i.MemoryMiB>>10)*migrationPerGiB)
	defer cancel()
	c, err := st.callTarget(ctx, MethodMigrate, i)
	if err != nil {
		return err
	}
	defer c.Close()
	// Wait until the target is ready.
	if _, err := c.Receive(nil); err != nil {
		return err
	}
	if err := os.WriteFile(st.migratedPath(i.ID), nil, 0o600); err != nil {
		return err
	}
	if err := st.cfg.Hypervisor.Migrate(ctx, i.ID, &frames{c: c}); err != nil {
		return err
	}
	flows, err := st.cfg.Network.ExportFlows(ctx, i.ID)
	if err != nil {
		return err
	}
	if err := errors.Join(c.Send(nil), c.Send(flows)); err != nil {
		return err
	}
	if err := st.cfg.Volumes.SendFinal(ctx, unmirrored, sent); err != nil {
		return err
	}
	// Wait for the target's result.
	_, err = c.Receive(nil)
	return err
}

// migratedPath returns the path of a file that indicates that the VM of an instance is the source or target of a
// migration. The other end may have written since. So its memory must not be used for a new start, when the instance is
// pending.
func (st *Store) migratedPath(id string) string {
	return filepath.Join(st.cfg.Dir.Instance(id), "arrived")
}

// dropMigrated aborts a migration to this host, and removes a VM that was part of one. It reports whether there was
// one.
func (st *Store) dropMigrated(ctx context.Context, id string) (bool, error) {
	release, err := st.arrivals.Acquire(ctx, nil, id)
	if err != nil {
		return false, err
	}
	defer release()
	if !hostfs.Exists(st.migratedPath(id)) {
		return false, nil
	}
	if err := errors.Join(vm.Remove(ctx, st.cfg.Hypervisor, id), st.cfg.Network.Unplug(ctx, id)); err != nil {
		return true, err
	}
	return true, hostfs.Remove(st.migratedPath(id))
}

// callTarget starts a call on a migration target.
func (st *Store) callTarget(ctx context.Context, m peer.Method, i *records.Instance) (*peer.Conn, error) {
	processor, err := st.processor(ctx)
	if err != nil {
		return nil, err
	}
	hardware, err := st.hardwareOf(ctx, i)
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(hardware)
	if err != nil {
		return nil, err
	}
	request := peer.Message{}.Bytes([]byte(i.ID)).Uint(uint64(i.MoveNumber)).Bytes([]byte(processor)).Bytes(text)
	return st.cfg.Call(ctx, i.MoveTo, m, request)
}

// ServeMigration handles MethodMigrate. It calls cancel, which must end the call, when this host gives the migration
// up.
func (st *Store) ServeMigration(ctx context.Context, cancel func(), c *peer.Conn, request []byte) error {
	return st.serveSource(ctx, cancel, c, request, st.receiveVM)
}

// ServeDirectory handles MethodDirectory. It uses cancel as ServeMigration does.
func (st *Store) ServeDirectory(ctx context.Context, cancel func(), c *peer.Conn, request []byte) error {
	return st.cfg.Disk.Guard(ctx, diskspace.Bulk, func(ctx context.Context) error {
		defer context.AfterFunc(ctx, cancel)()
		return st.serveSource(ctx, cancel, c, request, st.receiveDirectory)
	})
}

// receiver handles a call from a migration source.
type receiver func(context.Context, *peer.Conn, *records.Instance, hypervisor.Hardware) error

// serveSource is the server side of callTarget. It runs f if the metadata store confirms that the instance is migrating
// here from the calling host.
func (st *Store) serveSource(ctx context.Context, cancel func(), c *peer.Conn, request []byte, f receiver) error {
	d := peer.Decoder{Rest: request}
	id, number, theirs := string(d.Bytes()), d.Uint(), string(d.Bytes())
	var hardware hypervisor.Hardware
	if json.Unmarshal(d.Bytes(), &hardware) != nil || d.Err != nil || !hostfs.IsInstanceID(id) {
		return peer.ErrMalformed
	}
	release, err := st.arrivals.Acquire(ctx, cancel, id)
	if err != nil {
		return err
	}
	defer release()
	i, err := st.cfg.Hosting.Incoming(ctx, st.cfg.Host, id)
	switch {
	case err != nil:
		return err
	// MoveNumber identifies the attempt, so calls from an aborted one are refused.
	case i == nil || i.Host != c.NodeID() || uint64(i.MoveNumber) != number:
		return fmt.Errorf("agent: %s is not expected from %s", id, c.NodeID())
	case i.State == records.Running || i.Hibernated:
		if err := st.checkHardware(ctx, hardware, theirs); err != nil {
			return err
		}
	}
	return f(ctx, c, i, hardware)
}

// receiveVM starts the VM of an instance, paused, from the state that its host sends.
func (st *Store) receiveVM(ctx context.Context, c *peer.Conn, i *records.Instance, h hypervisor.Hardware) (err error) {
	defer func() {
		if err != nil {
			st.log.Warn("a migration to this host has failed", "instance", i.ID, "err", err)
		}
		st.cfg.VolumeFiles.ForgetArriving(volumesOf(i)...)
	}()
	spec, err := st.prepareArrival(ctx, i, h.Queues)
	if err != nil {
		return err
	}
	if err := c.Send(nil); err != nil {
		return err
	}
	// Do not use ctx: a VM that started after this call returned would never be removed. Closing c cancels the
	// operation.
	if err := st.cfg.Hypervisor.Restore(st.lifetime, spec, &frames{c: c}); err != nil {
		return err
	}
	flows, err := c.Receive(nil)
	if err != nil {
		return err
	}
	if err := st.cfg.Network.Plug(ctx, i.ID); err != nil {
		return err
	}
	return st.cfg.Network.ImportFlows(ctx, i.ID, flows)
}

func (st *Store) prepareArrival(ctx context.Context, i *records.Instance, queues int) (*hypervisor.Spec, error) {
	spec := vm.NewSpec(i, st.cfg.CPUOf)
	spec.ConsoleLog, spec.LateDisks = st.cfg.Dir.Console(i.ID), true
	err := errors.Join(vm.Remove(ctx, st.cfg.Hypervisor, i.ID), st.cfg.Network.Unplug(ctx, i.ID),
		st.cfg.Directories.create(i.ID), os.WriteFile(st.migratedPath(i.ID), nil, 0o600),
		st.cfg.Images.SetBoot(ctx, &i.Source, spec))
	if err != nil {
		return nil, err
	}
	for _, id := range volumesOf(i) {
		disk, err := st.cfg.VolumeFiles.Arriving(ctx, i.Account, id)
		if err != nil {
			return nil, err
		}
		spec.Disks = append(spec.Disks, *disk)
	}
	return spec, st.cfg.Network.PrepareTaps(ctx, i.ID, spec, queues)
}

func (st *Store) memoryFiles(id string) volumemirror.Files {
	return volumemirror.Files{Dir: st.cfg.Dir.Instance(id), Prefix: filepath.Base(st.memoryPath(id))}
}

// sendDirectory copies the directory of an instance to i.MoveTo. Its guest must be paused or off.
func (st *Store) sendDirectory(ctx context.Context, i *records.Instance) error {
	if !hostfs.Exists(st.cfg.Dir.Instance(i.ID)) {
		return nil
	}
	console, err := hypervisor.TailConsole(st.cfg.Dir.Console(i.ID), compute.MaxConsole)
	if err != nil {
		return err
	}
	c, err := st.callTarget(ctx, MethodDirectory, i)
	if err != nil {
		return err
	}
	defer c.Close()
	if _, err := c.Receive(nil); err != nil {
		return err
	}
	if err := c.Send(console); err != nil {
		return err
	}
	if _, err := c.Receive(nil); err != nil || !i.Hibernated {
		return err
	}
	return volumemirror.Copy(ctx, st.memoryFiles(i.ID), c.Stream(), nil)
}

func (st *Store) receiveDirectory(_ context.Context, c *peer.Conn, i *records.Instance, h hypervisor.Hardware) error {
	if err := errors.Join(st.cfg.Directories.create(i.ID), c.Send(nil)); err != nil {
		return err
	}
	console, err := c.Receive(nil)
	if err != nil {
		return err
	}
	if err := hypervisor.SeedConsole(st.cfg.Dir.Console(i.ID), console); err != nil || !i.Hibernated {
		return err
	}
	if err := errors.Join(st.saveHardware(i.ID, h), hostfs.Sync(st.cfg.Dir.Instances())); err != nil {
		return err
	}
	if err := c.Send(nil); err != nil {
		return err
	}
	return st.memoryFiles(i.ID).Serve(c.Stream())
}

// frames is a byte stream carried in a call's frames. An empty frame marks EOF.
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
