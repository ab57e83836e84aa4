// Package datadir manages the data directories of a server: their files, the locks that reserve them for one process,
// and their schema.
//
//	DATA/aureole.json   identity and schema number of the directory
//	DATA/NAME.copy      copies of aureole.json, aureole-device.json and *.key, which restore a damaged one
//	DATA/LOCK           locked by the process that uses the directory
//	DATA/store/         the transactional store (Pebble)
//	DATA/store-log/     its replicated logs, on a node of a cluster
//	DATA/store.damaged/, DATA/store-log.damaged/  what a node has set aside, until it has fetched its store again
//	DATA/roster.json    the nodes of the cluster, for a node whose store is damaged
//	DATA/original       distinguishes the directory of a node from its copies
//	DATA/blobs/         the device of this directory
//	DATA/aureole-device.json  which device that is
//	DATA/aureole-store  marks a directory that is only for the store
//	DATA/store.epoch, DATA/store.alone  which copy of the store is the newest
//	DATA/node.key       the master key, which encrypts stored secrets (mode 0600)
//	DATA/identity.key   the key by which the other nodes of a cluster recognize this node (0600)
//	DATA/credentials    the root account's keys, an AWS shared credentials file (0600)
//	DATA/admin.sock     socket of the running server's admin API (0600)
//	DATA/instance-identity.pem  signs identity documents of instances: key and certificate (0600)
//	DATA/tls/           the self-signed certificate and its CA
//	DATA/crashes.json   the background work that was running during crashes
//	DATA/server.json    addresses of the running server
//	DATA/snapshots/     data of running backups; removed with them
//	DATA/aureole-restore.json  a restore to the directory is running, or was interrupted
//
// With a key command, all files with keys are encrypted; see [RunKeyCommand].
//
// Every directory has the manifest, the keys and the socket, and up to three have the metadata store. Directories are
// identified by their content, not their path. One that fails or hangs is omitted until it works again, and no call
// waits for it while others work.
//
// Only one process at a time can use a directory. The lock belongs to the kernel, so a killed process leaves none
// behind. A directory with a newer schema is refused and not changed. A directory with an older one is migrated in
// steps, which can be repeated after a crash. Files are written durably and atomically.
//
// [OpenStore] and [OpenDevices] open the metadata store and the devices in the data directories of a server. Once the
// server has started, neither treats an empty directory as a new store or device, because its disk may only be
// unmounted.
//
// The package needs a local file system with flock. It does not know what the rows and the blobs mean.
package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// Errors of this package. Returned errors wrap them.
var (
	// ErrInUse means that another process has locked the directory.
	ErrInUse = errors.New("data directory is in use by another process")
	// ErrNewerSchema means that a newer release wrote the directory.
	ErrNewerSchema = errors.New("data directory was written by a newer version")
	// ErrForeign means that the directory contains other files.
	ErrForeign = errors.New("not a data directory of aureole")
	// ErrNoServer means that no server runs on the directory.
	ErrNoServer = errors.New("no server runs")
)

// Manifest is the content of aureole.json.
type Manifest struct {
	Schema  int       `json:"schema"`
	ID      string    `json:"id"` // id of this server, chosen on the first start
	Created time.Time `json:"created"`
	Started bool      `json:"started"` // a server has started successfully at least once

	// Initialized indicates that the operator has asked for a new region in this directory; see Init.
	Initialized bool `json:"initialized,omitempty"`

	// KeepOrphans means that a repair has lost object records, so orphaned blobs must not be deleted.
	KeepOrphans bool `json:"keepOrphans,omitempty"`

	// Starts is the number of starts of the server, which its store counts as well. 0 means unknown.
	Starts int64 `json:"starts,omitempty"`

	// Hypervisor and InstanceDir are the settings with which instances last ran; see UseHypervisor.
	Hypervisor  string `json:"hypervisor,omitempty"`
	InstanceDir string `json:"instanceDir,omitempty"`

	// GuestsOutside records that real VMs have run here under a release that blocks their access to private networks.
	GuestsOutside bool `json:"guestsOutside,omitempty"`

	// InstanceDevice is the device that holds the instance directory, or 0 for none; see Devices.PrepareInstances.
	InstanceDevice blobref.DeviceID `json:"instanceDevice,omitempty"`

	// Served records how the server was last started; see Remember.
	Served *Served `json:"served,omitempty"`

	// Wrapping is set if the files with keys are encrypted; see RunKeyCommand.
	Wrapping *Wrapping `json:"wrapping,omitempty"`

	// Membership is set if the server is a cluster node.
	Membership *Membership `json:"member,omitempty"`

	// Disks are the directories of the server, if it has several.
	Disks []string `json:"spares,omitempty"`

	// StoreCopies is the number of copies of the metadata store that the operator has chosen; 0 means as many as are
	// useful.
	StoreCopies int `json:"storeCopies,omitempty"`

	// Revision grows with each change, so that a directory that has missed a change is recognized.
	Revision int64 `json:"revision,omitempty"`
}

// Dir represents all of a server's data directories, locked by this process.
type Dir struct {
	path      string // where it was opened
	storePath string // the directory with the newest metadata store copy when Dir was opened
	lock      *os.File
	manifest  Manifest
	fresh     bool

	instanceDisk atomic.Pointer[string] // the data directory that PrepareInstances has chosen

	secrets atomic.Pointer[Secrets] // nil until they are first needed

	checking sync.Mutex // serializes CheckDisks
	saving   sync.Mutex // serializes writes to the files copied to every directory, such as the manifest and keys

	mu    sync.Mutex // never held during a call to a disk
	disks []*disk
	admin *adminListener // nil before ListenAdmin
}

// OpenExisting is like Open, but fails if path is not a data directory.
func OpenExisting(path string, others ...string) (*Dir, error) {
	d := Dir{path: path}
	if err := d.readManifest(current()); err != nil {
		return nil, err
	}
	if d.fresh {
		return nil, fmt.Errorf("%s: %w: it has no aureole.json", path, ErrForeign)
	}
	if err := CheckOwner(path); err != nil {
		return nil, err
	}
	return Open(append([]string{path}, others...)...)
}

// CheckOwner returns an error if root runs a command on the directory of a server that runs as another user. That
// server could not use files that root creates there: the kernel does not allow hard links to files of other users, so
// later backups would lack them. And root would follow symbolic links that the other user has created.
func CheckOwner(path string) error {
	fi, err := os.Stat(DeviceDir(path))
	if err != nil {
		return nil // there are no files of another user
	}
	if st, ok := fi.Sys().(*syscall.Stat_t); ok && os.Geteuid() == 0 && st.Uid != 0 {
		return fmt.Errorf("%s belongs to user %d: %w", path, st.Uid, fs.ErrPermission)
	}
	return nil
}

// open is like Open with the given layout. Tests use it for older and newer schemas.
func open(path string, l layout) (_ *Dir, err error) {
	if err := RefuseMinIO(path); err != nil {
		return nil, err
	}
	if err := makeDataDir(path); err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	d := &Dir{path: path, storePath: path, disks: []*disk{{contents: contents{path: path}, current: true}}}
	// Read the manifest before creating the lock file, so that foreign and newer directories are not changed.
	if err := d.readManifest(l); err != nil {
		return nil, err
	}
	if d.lock, err = lockFile(filepath.Join(path, "LOCK")); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	d.disks[0].hold(d.lock)
	defer func() {
		if err != nil {
			d.Close()
		}
	}()
	// Read the manifest again under the lock, because another process may have created or migrated the directory
	// meanwhile.
	if err := d.readManifest(l); err != nil {
		return nil, err
	}
	if d.fresh {
		d.manifest = Manifest{Schema: l.schema, ID: uuid.NewString(), Created: time.Now().UTC().Truncate(time.Second)}
		if err := d.writeManifest(); err != nil {
			return nil, err
		}
		return d, nil
	}
	if err := errors.Join(d.migrate(l), d.removeAdminToken()); err != nil {
		return nil, err
	}
	return d, nil
}

// Path returns the first of Paths. It changes when that disk fails.
func (d *Dir) Path() string { return append(d.Paths(), d.path)[0] }

// ID returns the id of the server, which is chosen on the first start.
func (d *Dir) ID() string { return d.manifest.ID }

// Fresh reports whether Open has created the data directory.
func (d *Dir) Fresh() bool { return d.fresh }

// Store returns the directory with the copy of the metadata store that was the newest when d was opened.
func (d *Dir) Store() string { return StoreDir(d.storePath) }

// Snapshots returns the directory for snapshots of the metadata store. They are removed when the process that took them
// ends, or on the next start.
func (d *Dir) Snapshots() string { return filepath.Join(d.storePath, "snapshots") }

// RemoveSnapshots removes the snapshots that a killed process has left.
func (d *Dir) RemoveSnapshots() error {
	return d.save(func(path string) error { return os.RemoveAll(filepath.Join(path, "snapshots")) })
}

// TLS returns the directory of the self-signed certificate.
func (d *Dir) TLS() string { return TLSDir(d.path) }

// InstanceIdentity returns the file with the key and the certificate for identity documents of instances.
func (d *Dir) InstanceIdentity() string { return filepath.Join(d.Path(), "instance-identity.pem") }

// Credentials returns the file with the root account's keys.
func (d *Dir) Credentials() string { return CredentialsFile(d.Path()) }

// CredentialsFile returns the file with the root account's keys in the data directory path.
func CredentialsFile(path string) string { return filepath.Join(path, "credentials") }

// TLSDir returns the directory of the self-signed certificate in the data directory path.
func TLSDir(path string) string { return filepath.Join(path, "tls") }

// DeviceDir returns the directory of the device in a data directory, which may be the first or any other.
func DeviceDir(path string) string { return filepath.Join(path, "blobs") }

// hasStore reports whether there may be encrypted secrets. If so, a missing key must not be replaced with a new one.
func (d *Dir) hasStore() bool {
	_, err := os.Stat(filepath.Join(d.Store(), "CURRENT"))
	if err == nil {
		return true
	}
	entries, err := os.ReadDir(d.Store())
	return err == nil && len(entries) > 0
}

// removeAdminToken removes the file with which older versions authenticated commands.
func (d *Dir) removeAdminToken() error {
	err := os.Remove(filepath.Join(d.path, "admin.token"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// Close unlocks the directories.
func (d *Dir) Close() error {
	closeDisks(d.all())
	return nil
}

func (d *Dir) readManifest(l layout) error {
	if _, err := os.Stat(filepath.Join(d.path, restoreFile)); err == nil {
		return fmt.Errorf("%s: %w: a restore into it was not finished; run aureole restore again", d.path, ErrForeign)
	}
	name := filepath.Join(d.path, "aureole.json")
	// A damaged manifest is repaired from its copy only once the lock is held.
	data, err := readWithCopy(name, d.lock != nil)
	if errors.Is(err, fs.ErrNotExist) {
		d.fresh = true
		return d.checkEmpty()
	}
	if err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	var m Manifest
	if err := json.Unmarshal(data, &m); err != nil || m.Schema < 1 {
		return fmt.Errorf("%s: %w: aureole.json is damaged; restore it from a backup", d.path, ErrForeign)
	}
	if m.Schema > l.schema {
		return fmt.Errorf("%s: %w: its schema is %d, this binary supports up to %d", d.path, ErrNewerSchema, m.Schema,
			l.schema)
	}
	d.manifest, d.fresh = m, false
	return nil
}

// checkEmpty returns an error if the directory has other content, for example because --data is mistyped. Files that a
// first start creates before the manifest are allowed.
func (d *Dir) checkEmpty() error {
	entries, err := os.ReadDir(d.path)
	if err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	if slices.ContainsFunc(entries,
		func(e fs.DirEntry) bool { return strings.TrimSuffix(e.Name(), ".copy") == deviceFile }) {
		return fmt.Errorf("%s: %w: it holds a device, but aureole.json is missing; restore that file from a backup, "+
			"or name the server's other directories too", d.path, ErrForeign)
	}
	for _, e := range entries {
		switch e.Name() {
		case "LOCK", "lost+found", "aureole.json.tmp", "aureole.json.copy", "aureole.json.copy.tmp":
		default:
			return fmt.Errorf("%s: %w: it holds %q but no aureole.json; give an empty directory", d.path, ErrForeign,
				e.Name())
		}
	}
	return nil
}

func (d *Dir) writeManifest() error { return d.update(func(*Manifest) {}) }

// update changes the manifest and writes it.
func (d *Dir) update(change func(*Manifest)) error {
	d.saving.Lock()
	defer d.saving.Unlock()
	change(&d.manifest)
	d.manifest.Revision++
	data, err := json.MarshalIndent(d.manifest, "", "  ")
	if err != nil {
		return err
	}
	data = append(data, '\n')
	return d.saveLocked(func(path string) error {
		return writeWithCopy(filepath.Join(path, "aureole.json"), data, 0o600)
	})
}

// lockFile locks a file. It returns ErrInUse if another process has the lock.
func lockFile(name string) (*os.File, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		f.Close()
		if errors.Is(err, unix.EWOULDBLOCK) {
			return nil, ErrInUse
		}
		return nil, fmt.Errorf("lock: %w", err)
	}
	return f, nil
}
