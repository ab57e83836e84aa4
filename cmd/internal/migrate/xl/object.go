package xl

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	dare "github.com/minio/sio"
)

var errLegacy = errors.New("stored in the format from before mid 2020 (xl.json); migrate from the running server")

// Object is a key with its versions.
type Object struct {
	Key      string
	Versions []*Version // newest first
	Err      error      // why some or all versions are missing
	Memory   int        // an estimate of the bytes that the Object takes

	variants []*Version // all versions seen on any drive, including those without a quorum
}

// Summary is the part of a version's xl.meta record that can be read without an encryption key.
type Summary struct {
	ID           string // a UUID, or "null"
	Modified     time.Time
	DeleteMarker bool
	Parts        []Part // a single part unless the upload was multipart
}

// Part is a part of an object.
type Part struct {
	Number int
	Size   int64 // bytes as uploaded

	stored int64 // bytes after compression and encryption
}

// Size returns the bytes of the object as it was uploaded.
func (s *Summary) Size() (size int64) {
	for _, p := range s.Parts {
		size += p.Size
	}
	return size
}

// Version is a version of an object, or a delete marker.
type Version struct {
	Summary
	identity

	deployment       *Deployment
	bucket, key, dir string
	meta             map[string]string
	shards           []shard // sorted by index
	votes            int     // drives that have exactly this metadata
}

// ParseJournal returns the versions in the content of one drive's xl.meta, newest first, or an error if the content is
// damaged. It omits versions in the format from before mid 2020, and those whose deletion is being replicated.
func ParseJournal(content []byte) ([]Summary, error) {
	entries, err := readJournal(bytes.NewReader(content), int64(len(content)))
	var all []Summary
	for _, e := range entries {
		if e.kind != kindLegacy && !purged(e.meta) {
			all = append(all, e.summary())
		}
	}
	slices.SortStableFunc(all, func(a, b Summary) int { return b.Modified.Compare(a.Modified) })
	return all, err
}

// purged reports whether a version is deleted, and is kept only until that deletion has been replicated.
func purged(meta map[string]string) bool {
	return meta[internal+"purgestatus"] != "" || meta["purgestatus"] != ""
}

func (e *entry) summary() Summary {
	s := Summary{ID: "null", Modified: time.Unix(0, e.time).UTC(), DeleteMarker: e.kind == kindMarker, Parts: e.parts}
	if e.id != uuid.Nil {
		s.ID = e.id.String()
	}
	for i, p := range s.Parts { // the size of an upload of unknown length is not recorded
		switch {
		case e.meta[internal+"compression"] != "":
			s.Parts[i].Size = max(0, p.Size)
		case e.meta[sse+"iv"] != "":
			size, _ := dare.DecryptedSize(uint64(p.stored)) // an impossible size fails when the part is read
			s.Parts[i].Size = int64(size)
		default:
			s.Parts[i].Size = p.stored
		}
	}
	return s
}

// write identifies one write of a version to one erasure set. Only shards from the same write can be decoded together.
type write struct {
	identity
	set *set
}

// readObject reads the xl.meta in a key's directory, dir, on each drive, and merges them into one Object.
func (d *Deployment) readObject(at []location, bucket, dir string, damaged func(string, error)) *Object {
	o := &Object{Key: dir}
	if name, ok := strings.CutSuffix(dir, slashSuffix); ok {
		o.Key = name + "/"
	}
	template := Version{deployment: d, bucket: bucket, key: o.Key, dir: bucket + "/" + dir}
	writes, locked := map[write][]*Version{}, false
	var failure error
	for _, l := range at {
		f, info, err := openFile(l.dir, journalFile)
		if err == nil {
			// Process one large xl.meta at a time, to bound memory.
			if info.Size() > 256<<10 && !locked {
				locked = true
				d.large.Lock()
				defer d.large.Unlock()
			}
			var entries []entry
			entries, err = readJournal(f, info.Size())
			f.Close()
			if err == nil {
				err = o.add(writes, &template, l.drive, entries)
			}
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			damaged(l.dir.Name()+"/"+journalFile, err)
			failure = fmt.Errorf("%s/%s: %v", l.dir.Name(), journalFile, err)
		}
	}
	o.elect(writes)
	// A drive's failure matters only if no drive had a version, or the memory limit cut the list short.
	if len(o.variants) == 0 || o.Memory > maxKeyMemory {
		o.Err = failure
	}
	return o
}

// add records one drive's entries as votes in writes. A write has several metadata variants if a drive missed an update
// to its tags or Object Lock. All shards are collected in the first variant.
func (o *Object) add(writes map[write][]*Version, template *Version, dr *drive, entries []entry) error {
	for _, e := range entries {
		w, s := write{e.identity, dr.set}, e.summary()
		variants := writes[w]
		if len(variants) > 0 && variants[0].shards[len(variants[0].shards)-1].drive == dr {
			continue // a drive has one vote
		}
		i := slices.IndexFunc(variants, func(v *Version) bool {
			return maps.Equal(v.meta, e.meta) && slices.Equal(v.Parts, s.Parts)
		})
		if i < 0 {
			v := *template
			v.Summary, v.identity, v.meta = s, e.identity, e.meta
			i, variants, o.variants = len(variants), append(variants, &v), append(o.variants, &v)
			writes[w] = variants
			o.Memory += e.memory()
		}
		variants[i].votes++
		variants[0].shards = append(variants[0].shards, shard{dr, int(e.index) - 1, e.inline})
		if o.Memory += 64 + len(e.inline.content); o.Memory > maxKeyMemory {
			return errTooManyVersions
		}
	}
	return nil
}

// elect sets Versions to the newest write of each version ID that is on a quorum of drives, using the metadata variant
// with the most votes.
func (o *Object) elect(writes map[write][]*Version) {
	// Only the first variant of each write has shards, so this leaves one entry per write.
	firsts := slices.DeleteFunc(slices.Clone(o.variants), func(v *Version) bool { return v.shards == nil })
	slices.SortStableFunc(firsts, func(a, b *Version) int {
		return cmp.Or(cmp.Compare(b.time, a.time), cmp.Compare(len(b.shards), len(a.shards)))
	})
	elected := map[uuid.UUID]bool{}
	for _, first := range firsts {
		set := first.shards[0].drive.set
		v := slices.MaxFunc(writes[write{first.identity, set}], func(a, b *Version) int { return a.votes - b.votes })
		v.shards = first.shards
		slices.SortStableFunc(v.shards, func(a, b shard) int { return a.index - b.index })
		// The quorum is at least half of the erasure set, even for delete markers and regardless of the parity that a
		// drive claims.
		switch need := max(int(v.data), (len(set.ids)+1)/2); {
		case elected[v.id], purged(v.meta):
		case v.kind == kindLegacy:
			o.Err = cmp.Or(o.Err, errLegacy)
		case len(v.shards) < need:
			o.Err = cmp.Or(o.Err, fmt.Errorf("%w: version %s of %s is on %d drives and needs %d; it is damaged, or "+
				"was deleted while a drive was offline", ErrUnreadable, v.ID, v.Modified.Format(time.RFC3339),
				len(v.shards), need))
		default:
			elected[v.id], o.Versions = true, append(o.Versions, v)
		}
	}
}

// dataDirs returns the names of the directories with the key's shards. Any other name may be a part of another key.
func (o *Object) dataDirs() (names map[string]bool) {
	for _, v := range o.variants {
		if v.dataDir != uuid.Nil && len(v.shards) > 0 && v.shards[0].inline.offset == 0 {
			if names == nil {
				names = map[string]bool{}
			}
			names[v.dataDir.String()] = true
		}
	}
	return names
}
