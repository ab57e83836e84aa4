package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/aureole-cloud/aureole/storage/pebbledb/mirrorfs"
)

// storeLabel is the file that marks a directory for a copy of the metadata store, which is not a device.
const storeLabel = "aureole-store"

// contents describes a directory's contents. Disks are identified by their contents, not by path or order.
type contents struct {
	path      string
	err       error    // why the directory cannot be read
	manifest  Manifest // the zero value if there is none that can be read
	label     Device   // the zero value if the directory is not a device
	storeOnly bool
	epoch     uint64 // epoch of its copy of the metadata store
	alone     uint64 // see aloneFile
	hasStore  bool
	hasGuests bool     // it holds instances or their volumes
	diverged  []string // see Dir.Diverged
}

// owner returns the id of the server to which the directory belongs, or "".
func (c contents) owner() string { return cmp.Or(c.manifest.ID, c.label.Region) }

// inspect reads the identifying files of the directory at path, without changing anything.
func inspect(path string) contents {
	c := contents{path: path}
	if c.err = RefuseMinIO(path); c.err != nil {
		return c
	}
	var errs [2]error
	c.manifest, errs[0] = ReadManifest(path)
	c.label, errs[1] = readDevice(path, false)
	for _, err := range errs {
		if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, ErrForeign) {
			c.err = cmp.Or(c.err, err)
		}
	}
	alone, _ := os.ReadFile(filepath.Join(path, aloneFile))
	c.alone, _ = strconv.ParseUint(string(alone), 10, 64)
	files, _ := os.ReadDir(StoreDir(path))
	guests, _ := fs.Glob(os.DirFS(path), "machines/*/*")
	c.storeOnly, c.epoch = exists(filepath.Join(path, storeLabel)), mirrorfs.Epoch(StoreDir(path))
	c.hasStore, c.hasGuests = len(files) > 1 || exists(StoreDir(path)+damagedSuffix), len(guests) > 0
	c.diverged = findDiverged(path)
	return c
}

// inspectAll inspects directories concurrently. It waits for a disk that hangs only until another has shown a manifest.
func inspectAll(paths []string) []contents {
	running, found := make([]contents, len(paths)), make([]contents, len(paths))
	for i, err := range mirrorfs.Race(len(paths), 1, func(i int) error {
		if running[i] = inspect(paths[i]); running[i].manifest.ID == "" {
			return ErrForeign
		}
		return nil
	}) {
		// A hung call may still write running[i], so that element must not be read.
		found[i] = (contents{path: paths[i], err: err})
		if !errors.Is(err, mirrorfs.ErrHangs) {
			found[i] = running[i]
		}
	}
	return found
}

// survey inspects the named directories, and the others that their manifest lists. newest has the manifest that the
// server wrote last, and is the zero value if no directory has one.
func survey(named []string) (found []contents, newest contents) {
	var paths []string
	for _, path := range named {
		if abs, _ := filepath.Abs(path); !slices.Contains(paths, abs) {
			paths = append(paths, cmp.Or(abs, path))
		}
	}
	for found = inspectAll(paths); ; {
		for _, c := range found {
			if c.err == nil && c.manifest.supersedes(&newest.manifest) {
				newest = c
			}
		}
		// A directory that the manifest does not list may be a copy, and the others belong to the original.
		known := newest.manifest.Disks
		listed := slices.ContainsFunc(found, func(c contents) bool {
			return c.owner() == newest.owner() && slices.Contains(known, c.path)
		})
		more := slices.DeleteFunc(slices.Clone(known), func(path string) bool { return slices.Contains(paths, path) })
		if !listed || len(more) == 0 {
			return found, newest
		}
		// newest.path is inspected again only so that inspectAll sees a manifest and stops waiting for hung disks.
		paths, found = append(paths, more...), append(found, inspectAll(append(more, newest.path))[:len(more)]...)
	}
}

// supersedes reports whether m is a later manifest of the same server than old, or old is the zero value.
func (m *Manifest) supersedes(old *Manifest) bool {
	if m.ID != old.ID {
		return old.ID == ""
	}
	// Older releases counted no revisions.
	return cmp.Or(cmp.Compare(m.Revision, old.Revision), prefer(old.Membership != nil, m.Membership != nil),
		cmp.Compare(m.Starts, old.Starts)) > 0
}

// prefer sorts true before false.
func prefer(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// byHome orders directories by their suitability as the home directory, which holds the unreplicated files: those with
// instances first, then by device ID.
func byHome(a, b contents) int {
	// Directories without a device (ID 0) sort last.
	return cmp.Or(prefer(a.hasGuests, b.hasGuests),
		cmp.Compare(cmp.Or(a.label.ID, math.MaxUint16), cmp.Or(b.label.ID, math.MaxUint16)))
}

// Home returns a directory that works and has the current manifest of the server to which paths belong, or else
// paths[0].
func Home(paths []string) string {
	if path := findRunning(paths); path != "" {
		return path
	}
	found, newest := survey(paths)
	slices.SortStableFunc(found, byHome)
	for _, c := range found {
		if c.err == nil && c.manifest.ID != "" && c.owner() == newest.owner() &&
			!newest.manifest.supersedes(&c.manifest) {
			return c.path
		}
	}
	return paths[0]
}

// Open locks the directories of a server: those of paths that belong to it, in any order, and those that its manifest
// lists. A directory that fails, hangs or is empty is omitted. If no directory belongs to a server, paths[0] must be
// missing or empty, and becomes that of a new server. An older schema is migrated. The caller must call Close.
func Open(paths ...string) (*Dir, error) {
	found, newest := survey(paths)
	if err := checkFound(found, newest); err != nil {
		return nil, err
	}
	// The server is new, or has a single directory.
	if newest.path == "" || len(found) == 1 {
		d, err := open(found[0].path, current())
		if err == nil {
			d.disks[0].contents = found[0]
		}
		return d, err
	}
	// own holds the server's readable directories. disks also has the missing and unreadable ones.
	var disks, own []*disk
	for _, c := range found {
		k := &disk{contents: c, fault: cmp.Or(c.err, ErrDeviceMissing)}
		if c.err == nil && c.owner() == newest.owner() {
			disks, own = append(disks, k), append(own, k)
		} else if slices.Contains(newest.manifest.Disks, c.path) || c.err != nil {
			disks = append(disks, k)
		}
	}
	d, err := openHome(own, newest)
	if err != nil {
		closeDisks(own)
		return nil, err
	}
	d.disks = append(d.disks, slices.DeleteFunc(disks, func(k *disk) bool { return k.path == d.path })...)
	// Use the newest copy of the metadata store, the one with the highest epoch.
	d.storePath = slices.MinFunc(d.working(), func(a, b *disk) int {
		return cmp.Or(cmp.Compare(b.epoch, a.epoch), prefer(a.hasStore, b.hasStore), prefer(!a.full, !b.full))
	}).path
	d.replicate()
	return d, nil
}

// checkFound rejects directories before any of them is written to.
func checkFound(found []contents, newest contents) error {
	var minio []string
	for _, c := range found {
		if errors.Is(c.err, ErrForeign) {
			minio = append(minio, c.path)
		}
	}
	if err := RefuseMinIO(minio...); err != nil {
		return err
	}
	for i, c := range found {
		switch {
		case errors.Is(c.err, ErrNewerSchema):
			return c.err
		case newest.path != "" || i == 0 || found[0].err != nil || found[0].owner() != "":
			// Open will accept or reject the directory that it is given.
		case c.err != nil:
			return c.err
		case c.owner() != "":
			return fmt.Errorf("%s: %w: it holds a device, but no directory has the aureole.json of its server; "+
				"mount the other disks, or restore a backup", c.path, ErrForeign)
		}
	}
	return nil
}

// openHome locks a server's disks, picks the best one as the home directory, updates its manifest and keys to the
// newest versions, and opens it.
func openHome(own []*disk, newest contents) (*Dir, error) {
	var homes []*disk
	var failure error
	for i, err := range onEach(own, 1, (*disk).claim) {
		own[i].fault, failure = err, cmp.Or(failure, err)
		if errors.Is(err, ErrInUse) {
			return nil, err
		} else if err == nil {
			homes = append(homes, own[i])
		}
	}
	slices.SortStableFunc(homes, func(a, b *disk) int {
		return cmp.Or(prefer(a.hasGuests, b.hasGuests), prefer(!a.full, !b.full), byHome(a.contents, b.contents))
	})
	files, err := readSmallFiles(newest.path)
	var keys [][]byte
	for _, k := range homes { // a disk may have missed a rotation, or lost the file
		text, _ := readWithCopy(filepath.Join(k.path, masterKeyFile), false) // the disk may have failed
		keys = appendNew(keys, linesOfMasterKeys(text)...)
	}
	if err != nil {
		return nil, err
	} else if len(keys) > 0 {
		files[masterKeyFile] = slices.Concat(keys...)
	}
	for _, k := range homes {
		if failure = files.writeTo(k.path); failure == nil {
			// Release the lock, which open takes again.
			k.close()
			d, err := open(k.path, current())
			if err == nil {
				d.disks[0].contents, d.disks[0].full = k.contents, k.full
			}
			return d, err
		}
	}
	return nil, failure
}
