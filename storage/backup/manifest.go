package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"
)

// formatVersion is the format that this binary writes. It grows by one with every change that older releases could not
// read.
const formatVersion = 13

// timeFormat begins the name of a manifest, so that names sort by time.
const timeFormat = "20060102T150405.000Z"

// Manifest describes one backup.
type Manifest struct {
	Format  int       `json:"format"`
	Created time.Time `json:"created"` // when the snapshot was taken
	// Number orders the backups of a repository, even if the clock has jumped. It is 0 in backups of older releases.
	Number        int64  `json:"number,omitempty"`
	BinaryVersion string `json:"program,omitempty"`
	// Scheduled indicates that the server has made the backup by its schedule, and may remove it by that schedule.
	Scheduled bool `json:"scheduled,omitempty"`
	// Epoch is the number under which the server retains the external (tiered) data that the backup refers to.
	Epoch int64 `json:"epoch,omitempty"`

	Settings []string `json:"settings,omitempty"` // of the server, for the operator to review

	Server json.RawMessage `json:"server"` // the server's identity, in a format that the caller chooses
	// identifies the metadata store; names of files are unique only within one store
	Source  string   `json:"source"`
	Files   []File   `json:"files"`             // files of the metadata store
	Index   []Hash   `json:"index"`             // chunks of the index of blobs, in order
	Tiered  []Hash   `json:"tiered,omitempty"`  // likewise, for the blobs that are in remote tiers
	Keys    Keys     `json:"keys"`              // the keys of the server
	Missing []string `json:"missing,omitempty"` // objects whose data could not be read

	Blobs    int64 `json:"blobs"`
	Bytes    int64 `json:"bytes"`    // total size of the metadata store's files and the blobs
	NewBytes int64 `json:"newBytes"` // the part of Bytes that no earlier backup had

	TieredBytes  int64 `json:"tieredBytes,omitempty"`  // the part of Bytes that is from remote tiers
	OmittedBytes int64 `json:"omittedBytes,omitempty"` // data in remote tiers that the backup refers to, but lacks

	id         string
	signed     []byte // see signedPrefix
	signatures map[string]Hash
}

// File is a file of the metadata store.
type File struct {
	Name     string    `json:"name"`
	Size     int64     `json:"size"`
	Modified time.Time `json:"modified"`
	Pieces   []Hash    `json:"pieces"`
}

// ID returns the ID of the backup: its time and the beginning of its hash.
func (m *Manifest) ID() string { return m.id }

// allChunks returns the chunks of both indexes.
func (m *Manifest) allChunks() []Hash { return slices.Concat(m.Index, m.Tiered) }

// Complete reports whether the backup has every blob that it was meant to include.
func (m *Manifest) Complete() bool { return len(m.Missing) == 0 }

// manifestName returns the file name for a manifest with the given content.
func manifestName(created time.Time, data []byte) string {
	return manifestDir + "/" + created.UTC().Format(timeFormat) + "-" + Hash(sha256.Sum256(data)).String() + ".json"
}

// idLen is the length of an ID: enough of the hash that two backups of one millisecond differ.
const idLen = len(timeFormat) + 1 + 8

func idOf(name string) string {
	name = strings.TrimSuffix(strings.TrimPrefix(name, manifestDir+"/"), ".json")
	return name[:min(len(name), idLen)]
}

// Listed is a backup, or a manifest that cannot be read.
type Listed struct {
	ID       string
	Manifest *Manifest // nil if Err is set
	Err      error     // ErrDamaged or ErrNewerFormat

	name string
}

// List lists the backups, oldest first.
func (r *Repository) List(ctx context.Context) ([]Listed, error) {
	var all []Listed
	err := r.target.List(ctx, manifestDir, func(name string, _ int64) error {
		if strings.HasSuffix(name, ".json") {
			all = append(all, Listed{ID: idOf(name), name: name})
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("backup: list %s: %w", r.target, err)
	}
	slices.SortFunc(all, func(a, b Listed) int { return cmp.Compare(a.name, b.name) })
	numbers, last := make(map[string]int64), int64(0)
	for i := range all {
		l := &all[i]
		l.Manifest, l.Err = r.manifest(ctx, l.name)
		if l.Err != nil && !errors.Is(l.Err, ErrDamaged) && !errors.Is(l.Err, ErrNewerFormat) {
			return nil, l.Err
		}
		if l.Err == nil { // an unreadable backup sorts right after its predecessor in time
			last = l.Manifest.Number
		}
		numbers[l.name] = last
	}
	slices.SortStableFunc(all, func(a, b Listed) int { return cmp.Compare(numbers[a.name], numbers[b.name]) })
	return all, nil
}

func (r *Repository) manifest(ctx context.Context, name string) (*Manifest, error) {
	data, err := r.target.Get(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, damaged(name, "it is missing")
	}
	if err != nil {
		return nil, fmt.Errorf("backup: read %s: %w", name, err)
	}
	hash := Hash(sha256.Sum256(data))
	if !strings.HasSuffix(name, "-"+hash.String()+".json") {
		return nil, damaged(name, "its content is not what was written")
	}
	var f struct {
		Format int `json:"format"` // decoded first, because the other fields of a newer format may have another meaning
	}
	if err := json.Unmarshal(data, &f); err != nil {
		return nil, damaged(name, "%v", err)
	}
	if f.Format > formatVersion {
		return nil, fmt.Errorf("%w: %s has format %d, this binary supports up to %d", ErrNewerFormat, name, f.Format,
			formatVersion)
	}
	m := &Manifest{id: idOf(name)}
	if err := m.decode(data); err != nil || m.Format < 1 {
		return nil, damaged(name, "it is not a manifest: %v", err)
	}
	if manifestName(m.Created, data) != name {
		return nil, damaged(name, "its name does not match its timestamp")
	}
	return m, nil
}

// Find returns the backup whose ID begins with id, or the newest backup if id is empty. It never silently skips a
// damaged backup.
func (r *Repository) Find(ctx context.Context, id string) (*Manifest, error) {
	all, err := r.List(ctx)
	if err != nil {
		return nil, err
	}
	found := slices.DeleteFunc(all, func(l Listed) bool { return !strings.HasPrefix(l.ID, id) })
	switch {
	case len(found) == 0 && id == "":
		return nil, fmt.Errorf("%w: %s holds none", ErrNoBackup, r.target)
	case len(found) == 0:
		return nil, fmt.Errorf("%w: %s", ErrNoBackup, id)
	case id != "" && len(found) > 1:
		return nil, fmt.Errorf("%w: %d backups begin with %s", ErrNoBackup, len(found), id)
	}
	last := found[len(found)-1]
	return last.Manifest, last.Err
}
