package libvirt

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	lv "github.com/digitalocean/go-libvirt"
	lx "libvirt.org/go/libvirtxml"

	"github.com/aureole-cloud/aureole/hypervisor"
)

// A saved state is the XML of the running VM, a zero byte, and the emulator's migration stream. The daemon's own save
// files cannot be encrypted, cannot share memory, and are tied to one domain name.

const maxSavedXML = 1 << 20

const savedMemory = "memory-backend=saved"

// Save writes the state of a VM to w; see hypervisor.Driver.
func (d *Driver) Save(ctx context.Context, name string, w io.Writer) error {
	if err := d.pauseForSave(ctx, name); err != nil {
		return err
	}
	return d.Migrate(ctx, name, w)
}

// Migrate writes the state of a VM to w while it runs; see hypervisor.Driver.
func (d *Driver) Migrate(ctx context.Context, name string, w io.Writer) error {
	uncached, err := d.uncachedDisks(ctx, name)
	if err != nil {
		return err
	}
	var text string
	err = d.withDomain(ctx, "save", name, func(l *lv.Libvirt, dom lv.Domain) error {
		x, err := liveXML(l, dom)
		if err != nil {
			return err
		}
		for _, disk := range x.Devices.Disks {
			if err := abortJob(l, dom, disk.Target.Dev); err != nil {
				return err
			}
			setWriteCache(&disk, disk.Alias == nil || !slices.Contains(uncached, disk.Alias.Name))
		}
		text, err = x.Marshal()
		return err
	})
	if err != nil {
		return err
	}
	if _, err := io.WriteString(w, text+"\x00"); err != nil {
		return err
	}
	// Older QEMU without KVM misses some memory writes during a live migration, so pause the guest.
	if !d.host.tracksWrites() {
		if err := d.Pause(ctx, name); err != nil {
			return err
		}
	}
	copied := d.migrateTo(ctx, name, w)
	// Wait even if ctx is done, or the migration might pause the VM later.
	status, err := d.awaitMigration(context.WithoutCancel(ctx), name)
	if err = cmp.Or(copied, err); err == nil && status != "completed" {
		err = fmt.Errorf("save %s: the migration has %s", name, status)
	}
	if err != nil {
		return err
	}
	return d.checkUncachedDisks(ctx, name, uncached)
}

// pauseForSave pauses a VM. After an interrupted Save, the emulator allows another Save only once the guest has run
// again.
func (d *Driver) pauseForSave(ctx context.Context, name string) error {
	earlier, err := d.awaitMigration(ctx, name)
	if err == nil && earlier != "" {
		err = d.Resume(ctx, name)
	}
	if err != nil {
		return err
	}
	return d.Pause(ctx, name)
}

func (d *Driver) migrateTo(ctx context.Context, name string, w io.Writer) error {
	socket, err := d.prepareMigration(ctx, name, false)
	if err != nil {
		return err
	}
	if err := os.Remove(socket.Name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	listener, err := net.ListenUnix("unix", socket)
	if err != nil {
		return err
	}
	defer listener.Close()
	defer context.AfterFunc(ctx, func() { listener.Close() })()
	err = errors.Join(chownToEmulator(socket.Name), listener.SetDeadline(time.Now().Add(d.cfg.CallLimit)),
		d.monitor(ctx, name, "migrate-set-parameters", object{"max-bandwidth": int64(1 << 40)}, nil))
	if err != nil {
		return err
	}
	if err := d.monitor(ctx, name, "migrate", object{"uri": "unix:" + socket.Name}, nil); err != nil {
		return err
	}
	conn, err := listener.Accept()
	if err != nil {
		return err
	}
	return d.transfer(ctx, conn, w, conn)
}

// Restore starts a VM from a saved state; see hypervisor.Driver.
func (d *Driver) Restore(ctx context.Context, s *hypervisor.Spec, r io.Reader) error {
	if err := s.Validate(); err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	x, err := d.domainXML(s)
	if err != nil {
		return err
	}
	state := bufio.NewReaderSize(r, maxSavedXML)
	saved, err := readSaved(state)
	if err == nil && s.MemoryFile != "" && !d.sameHardware(x, saved) {
		err = errors.New("the shared state has different hardware from new VMs")
	}
	if err == nil {
		err = arrangeAsSaved(x, saved)
	}
	if err != nil {
		return fmt.Errorf("restore %s: %w: %w", s.Name, hypervisor.ErrInvalid, err)
	}
	if err := d.define(ctx, s, x); err != nil {
		return err
	}
	// "off" maps the memory file copy-on-write, so that many VMs can share it.
	memory := memoryArguments(s, "off")
	if had := saved.QEMUCommandline; memory == nil && had != nil &&
		slices.Contains(had.Args, lx.DomainQEMUCommandlineArg{Value: savedMemory}) {
		// The VM was first started with a memory file. The stream holds all of its memory under the backend ID "saved".
		memory = []string{
			"-object", fmt.Sprintf("memory-backend-ram,id=saved,size=%d", s.Memory), "-machine", savedMemory,
		}
	}
	x.QEMUCommandline = commandLine(append(memory, "-incoming", "defer")...) // for this run only
	tracePower(x)
	if s.MemoryFile != "" {
		// libvirt 9.0 asks the emulator for each feature of the CPU singly, which takes a fifth of a warm launch.
		// Without this capability it asks for all at once.
		x.QEMUCapabilities = &lx.DomainQEMUCapabilities{
			Del: []lx.DomainQEMUCapabilitiesEntry{{Name: "cpu-unavailable-features"}},
		}
	}
	text, err := x.Marshal()
	if err != nil {
		return err
	}
	err = d.call(ctx, "restore", s.Name, func(l *lv.Libvirt) error {
		return d.launch(x, s.MemoryFile, func() error {
			_, err := l.DomainCreateXML(text, lv.DomainStartPaused)
			return err
		})
	})
	if err == nil {
		err = d.checkFeatures(ctx, x)
	}
	if err == nil {
		err = d.migrateFrom(ctx, s.Name, s.LateDisks, state)
	}
	// Hot-plug the interfaces that the saved VM lacked. For the others, AttachNIC does nothing.
	for i := 0; i < len(s.NICs) && err == nil; i++ {
		err = d.AttachNIC(ctx, s.Name, &s.NICs[i])
	}
	return err
}

func (d *Driver) migrateFrom(ctx context.Context, name string, lateDisks bool, r io.Reader) error {
	socket, err := d.prepareMigration(ctx, name, lateDisks)
	if err != nil {
		return err
	}
	if err := d.monitor(ctx, name, "migrate-incoming", object{"uri": "unix:" + socket.Name}, nil); err != nil {
		return err
	}
	conn, err := net.DialUnix("unix", nil, socket)
	if err != nil {
		return err
	}
	if err = d.transfer(ctx, conn, conn, r); err == nil {
		_, err = d.awaitStatus(ctx, name, "query-status", "inmigrate")
	}
	if err != nil && ctx.Err() == nil && !errors.Is(err, hypervisor.ErrUnavailable) {
		// the emulator ends if it cannot load the state
		return fmt.Errorf("restore %s: %w: %w", name, hypervisor.ErrInvalid, err)
	}
	return err
}

// readSaved reads the XML of a saved state.
func readSaved(state *bufio.Reader) (*lx.Domain, error) {
	text, err := state.ReadSlice(0)
	if err != nil {
		return nil, err
	}
	saved := new(lx.Domain)
	return saved, saved.Unmarshal(string(text[:len(text)-1]))
}

// arrangeAsSaved gives x the devices of a saved VM, at the same addresses.
func arrangeAsSaved(x, saved *lx.Domain) error {
	have, had := x.Devices, saved.Devices
	if saved.OS == nil || had == nil || len(have.Disks) != len(had.Disks) {
		return errors.New("the VM had other disks")
	}
	x.OS.Type, x.CPU = saved.OS.Type, saved.CPU // includes the machine type's version
	if x.CPU != nil {
		x.CPU.Check = "none" // see checkFeatures
	}
	have.Controllers, have.RNGs, have.MemBalloon, have.Videos = had.Controllers, had.RNGs, had.MemBalloon, had.Videos
	have.Channels = nil
	if len(had.Channels) > 0 { // without the path of the old socket
		have.Channels = agentChannels()
	}
	for i, old := range had.Disks {
		// The root disk is matched by position, because its serial may differ from the saved one.
		disk := &have.Disks[0]
		if i > 0 {
			disk = findDisk(x, old.Serial)
		}
		if disk == nil {
			return fmt.Errorf("the disk %s is missing", old.Serial)
		}
		disk.Address, disk.Target = old.Address, old.Target
		setWriteCache(disk, hasWriteCache(&old))
	}
	var nics []lx.DomainInterface
	for _, nic := range have.Interfaces {
		if old := findNIC(saved, nic.MAC.Address); old != nil {
			nic.Address = old.Address
			nics = append(nics, nic)
		}
	}
	have.Interfaces = nics
	return nil
}

// memoryArguments returns the emulator's arguments for a memory file, if there is one. They override the daemon's
// arguments.
func memoryArguments(s *hypervisor.Spec, share string) []string {
	if s.MemoryFile == "" {
		return nil
	}
	backend := fmt.Sprintf("memory-backend-file,id=saved,size=%d,share=%s,mem-path=%s", s.Memory, share,
		// QEMU escapes a comma in an option by doubling it.
		strings.ReplaceAll(s.MemoryFile, ",", ",,"))
	return []string{"-object", backend, "-machine", savedMemory}
}

func commandLine(arguments ...string) *lx.DomainQEMUCommandline {
	line := new(lx.DomainQEMUCommandline)
	for _, a := range arguments {
		line.Args = append(line.Args, lx.DomainQEMUCommandlineArg{Value: a})
	}
	return line
}
