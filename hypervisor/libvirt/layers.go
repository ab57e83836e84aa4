package libvirt

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	lv "github.com/digitalocean/go-libvirt"
	lx "libvirt.org/go/libvirtxml"

	"github.com/aureole-cloud/aureole/hypervisor"
)

// jobPoll is the interval at which a block job is checked.
const jobPoll = 100 * time.Millisecond

// Disks returns the files of a VM's disks; see hypervisor.Driver.
func (d *Driver) Disks(ctx context.Context, name string) (map[string][]string, error) {
	all := map[string][]string{}
	err := d.withDomain(ctx, "list disks of", name, func(l *lv.Libvirt, dom lv.Domain) error {
		x, err := liveXML(l, dom)
		if err != nil || x.ID == nil || *x.ID < 0 || x.Devices == nil { // only a running VM has an id
			return err
		}
		for i := range x.Devices.Disks {
			all[x.Devices.Disks[i].Serial] = filesOf(&x.Devices.Disks[i])
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return all, nil
}

// DiskRequests counts the reads and writes of a guest; see hypervisor.Driver.
func (d *Driver) DiskRequests(ctx context.Context, name string) (int64, error) {
	var n int64
	err := d.withDomain(ctx, "count disk requests of", name, func(l *lv.Libvirt, dom lv.Domain) error {
		// An empty device name sums over all disks.
		reads, _, writes, _, _, err := l.DomainBlockStats(dom, "")
		n = reads + writes
		return err
	})
	if err != nil {
		return 0, err
	}
	return n, nil
}

// filesOf returns a disk's backing chain, from the top down.
func filesOf(x *lx.DomainDisk) (files []string) {
	if path := pathOf(x.Source); path != "" {
		files = append(files, path)
	}
	for b := x.BackingStore; b != nil && b.Source != nil; b = b.BackingStore {
		if path := pathOf(b.Source); path != "" {
			files = append(files, path)
		} else if n := b.Source.Network; n != nil && len(n.Hosts) > 0 {
			files = append(files, n.Hosts[0].Socket)
		}
	}
	return files
}

// pathOf returns the file of a source, even if it is opened through an NBD server, or an empty string. An RBD
// image counts as a file.
func pathOf(s *lx.DomainDiskSource) string {
	switch {
	case s == nil:
	case s.File != nil:
		return s.File.File
	case s.Network != nil && s.Network.Protocol == "rbd":
		return "rbd:" + s.Network.Name
	case s.Network != nil && strings.HasPrefix(s.Network.Name, "/"):
		return s.Network.Name
	}
	return ""
}

// FreezeDisks snapshots disks by redirecting their writes to new qcow2 overlays (layers); see hypervisor.Driver.
func (d *Driver) FreezeDisks(ctx context.Context, name string, disks []hypervisor.Disk) error {
	return d.freezeDisks(ctx, name, disks, 0)
}

func (d *Driver) freezeDisks(
	ctx context.Context, name string, disks []hypervisor.Disk, quiesce lv.DomainSnapshotCreateFlags,
) error {
	if slices.ContainsFunc(disks, isRBD) {
		return d.freezeWithRBD(ctx, name, disks, quiesce != 0)
	}
	return d.withDomain(ctx, "freeze disks of", name, func(l *lv.Libvirt, dom lv.Domain) error {
		v, err := readViews(l, dom)
		if err != nil {
			return err
		}
		if v.now == nil {
			return fmt.Errorf("%w: the VM is off", hypervisor.ErrState)
		}
		layers := map[string]*lx.DomainDiskSource{}
		for i := range disks {
			disk := &disks[i]
			have := findDisk(v.now, disk.Serial)
			switch {
			case have == nil:
				return fmt.Errorf("%w: disk %s", hypervisor.ErrNotFound, disk.Serial)
			// An earlier call has already added this overlay.
			case slices.Contains(filesOf(have), disk.Path):
				continue
			case len(disk.Layers) == 0 || slices.Index(filesOf(have), disk.Layers[0]) != 0:
				return fmt.Errorf("%w: %s is not a layer on the top of disk %s", hypervisor.ErrInvalid, disk.Path,
					disk.Serial)
			}
			if err := errors.Join(abortJob(l, dom, have.Target.Dev), defineKey(l, disk)); err != nil {
				return err
			}
			layers[disk.Serial] = layerXML(disk, disk.Path)
		}
		// A disk that was skipped above would miss the moment at which the guest is quiesced.
		if quiesce != 0 && len(layers) < len(disks) {
			return fmt.Errorf("%w: a disk is frozen already", hypervisor.ErrState)
		}
		if len(layers) == 0 {
			return nil
		}
		x := lx.DomainSnapshot{Disks: &lx.DomainSnapshotDisks{}}
		for _, have := range v.now.Devices.Disks { // libvirt would freeze a disk that is not named
			disk := lx.DomainSnapshotDisk{Name: have.Target.Dev, Snapshot: "no"}
			if source := layers[have.Serial]; source != nil {
				disk.Snapshot, disk.Source, disk.Driver =
					"external", source, &lx.DomainDiskDriver{Type: string(hypervisor.QCOW2)}
			}
			x.Disks.Disks = append(x.Disks.Disks, disk)
		}
		text, err := x.Marshal()
		if err != nil {
			return err
		}
		const flags = lv.DomainSnapshotCreateDiskOnly | lv.DomainSnapshotCreateNoMetadata |
			lv.DomainSnapshotCreateReuseExt | lv.DomainSnapshotCreateAtomic
		_, err = l.DomainSnapshotCreateXML(dom, text, uint32(flags|quiesce))
		return err
	})
}

// MergeLayer merges a frozen layer into the one below; see hypervisor.Driver.
func (d *Driver) MergeLayer(ctx context.Context, name, serial, layer string) error {
	// Under AppArmor, only one of a VM's disks can be merged at a time.
	end, err := d.lockMerge(ctx, name)
	if err != nil {
		return err
	}
	defer end()
	err = d.runJob(ctx, "merge layer of", name, serial, job{
		done: func(files []string) bool { return !slices.Contains(files, layer) },
		start: func(l *lv.Libvirt, dom lv.Domain, target string, files []string) error {
			at := slices.Index(files, layer)
			if at == 0 || at == len(files)-1 {
				return fmt.Errorf("%w: %s is not between two layers", hypervisor.ErrInvalid, layer)
			}
			// The layer above must be writable too: the commit rewrites the backing file name in its header.
			if err := d.unfreeze(dom, files[at-1], files[at+1]); err != nil {
				return err
			}
			return l.DomainBlockCommit(dom, target, lv.OptString{files[at+1]}, lv.OptString{layer}, 0, 0)
		},
		progress: func(int) {},
	})
	if err != nil {
		return err
	}
	return d.closeLayers(ctx, name, serial)
}

// PullDisk makes the top layer of a disk its only file; see hypervisor.Driver.
func (d *Driver) PullDisk(ctx context.Context, name, serial string, rate int, progress func(percent int)) error {
	return d.runJob(ctx, "pull disk of", name, serial, job{
		done: func(files []string) bool { return len(files) == 1 },
		start: func(l *lv.Libvirt, dom lv.Domain, target string, _ []string) error {
			return l.DomainBlockPull(dom, target, uint64(rate), 0)
		},
		progress: progress,
	})
}

// job is a block job that changes the files of a disk.
type job struct {
	done     func(files []string) bool
	start    func(l *lv.Libvirt, dom lv.Domain, target string, files []string) error
	progress func(percent int)
}

// runJob starts a job, unless it runs already, and waits until it is done.
func (d *Driver) runJob(ctx context.Context, op, name, serial string, j job) error {
	// A job disappears a moment before the description shows its result, so a single check cannot tell that the job
	// failed.
	const looks = 20
	for idle := 0; ; {
		done, percent := false, 0
		err := d.onDisk(ctx, op, name, serial, func(l *lv.Libvirt, dom lv.Domain, v views, target string) error {
			disk := findDisk(v.now, serial)
			if disk == nil {
				return fmt.Errorf("%w: the disk is not in use", hypervisor.ErrState)
			}
			if done = j.done(filesOf(disk)); done {
				return nil
			}
			if found, _, _, at, end, err := l.DomainGetBlockJobInfo(dom, target, 0); found != 0 || err != nil {
				percent = int(100 * at / max(end, 1))
				return err
			}
			// idle counts the polls that found no job. The first one starts it.
			switch idle++; idle {
			case 1:
				return j.start(l, dom, target, filesOf(disk))
			case looks:
				return errors.New("the block job ended before it was complete")
			}
			return nil
		})
		if err != nil || done {
			return err
		}
		j.progress(percent)
		select {
		case <-time.After(jobPoll):
		case <-ctx.Done():
			return fmt.Errorf("%s %s: %w", op, name, ctx.Err())
		}
	}
}

func hasJob(l *lv.Libvirt, dom lv.Domain, target string) (bool, error) {
	found, _, _, _, _, err := l.DomainGetBlockJobInfo(dom, target, 0)
	return found != 0, err
}

// abortJob ends a merge or a pull that is under way, because it blocks other changes of the disk. The disk reads the
// same afterwards: the layer still covers all that was copied from it.
func abortJob(l *lv.Libvirt, dom lv.Domain, target string) error {
	if running, err := hasJob(l, dom, target); !running || err != nil {
		return err
	}
	if err := l.DomainBlockJobAbort(dom, target, 0); !isCode(err, lv.ErrInvalidArg) {
		// ErrInvalidArg: the job has ended meanwhile
		return err
	}
	return nil
}

// layerXML returns the source for one of a disk's own files.
func layerXML(d *hypervisor.Disk, path string) *lx.DomainDiskSource {
	source := &lx.DomainDiskSource{File: &lx.DomainDiskSourceFile{File: path}}
	if d.Through != "" {
		source = exportXML(d.Through, path)
	}
	if d.Key != "" {
		source.Encryption = &lx.DomainDiskEncryption{
			Format: "luks", Secrets: []lx.DomainDiskSecret{{Type: "passphrase", UUID: keyUUID(d.Serial)}},
		}
	}
	return source
}

func keyUUID(serial string) string { return hypervisor.UUIDFor("", "key of "+serial) }

// defineKey hands the keys of a disk to the daemon, which keeps them in memory and shows them to no client.
func defineKey(l *lv.Libvirt, d *hypervisor.Disk) error {
	if d.RBD != nil {
		key, err := base64.StdEncoding.DecodeString(string(d.RBD.Key))
		if err != nil {
			return fmt.Errorf("%w: the Ceph key is not in base64", hypervisor.ErrInvalid)
		}
		if err := defineSecret(l, cephKeyUUID(d.Serial), d.Serial, key); err != nil {
			return err
		}
	}
	if d.Key == "" {
		return nil
	}
	return defineSecret(l, keyUUID(d.Serial), d.Serial, []byte(d.Key))
}

func defineSecret(l *lv.Libvirt, uuid, serial string, value []byte) error {
	text, err := (&lx.Secret{Ephemeral: "yes", Private: "yes", UUID: uuid, Description: serial}).Marshal()
	if err != nil {
		return err
	}
	secret, err := l.SecretDefineXML(text, 0)
	if err != nil {
		return err
	}
	return l.SecretSetValue(secret, value, 0)
}

// ForgetKey removes the keys of a disk from the daemon; see hypervisor.Driver.
func (d *Driver) ForgetKey(ctx context.Context, serial string) error {
	return d.call(ctx, "forget key of", serial, func(l *lv.Libvirt) error {
		return errors.Join(undefineSecret(l, keyUUID(serial)), undefineSecret(l, cephKeyUUID(serial)))
	})
}

func undefineSecret(l *lv.Libvirt, uuid string) error {
	var id lv.UUID
	if _, err := hex.Decode(id[:], []byte(strings.ReplaceAll(uuid, "-", ""))); err != nil {
		return err
	}
	secret, err := l.SecretLookupByUUID(id)
	if err == nil {
		err = l.SecretUndefine(secret)
	}
	if isCode(err, lv.ErrNoSecret) {
		return nil
	}
	return err
}
