// Package xl reads the drives of MinIO without its server: buckets, versions, object data and its configuration.
//
// The drives are not trusted. They are opened only for reading, no symbolic link in them is followed, and every size
// that they claim has a limit. A version counts only if enough drives agree on it, and every block of an erasure-coded
// object is verified. The package needs drives that no server writes to. It does not know where the data goes.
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
	"sync"
	"sync/atomic"
	"unicode/utf8"

	"github.com/tinylib/msgp/msgp"
)

// ErrUnreadable means that too few drives have an intact shard of a version.
var ErrUnreadable = errors.New("too few intact drives")

// Config describes how to read a deployment.
type Config struct {
	Drives []string // directories, in any order
	KMSKey string   // the value of MINIO_KMS_SECRET_KEY, or ""
	// Damaged is called, concurrently, for each unreadable or corrupt file. Its data may still be recoverable from
	// other drives.
	Damaged func(path string, err error)
}

// Deployment is the drives of one MinIO server or cluster. It is safe for concurrent use.
type Deployment struct {
	ID      string
	Missing []string // descriptions of the absent or unusable drives

	plain   bool // the format "fs", in which objects are plain files
	drives  []*drive
	key     masterKey
	damaged func(string, error)
	codes   sync.Map   // from the numbers of data and parity shards to a reedsolomon.Encoder
	large   sync.Mutex // held while a large xl.meta is read
}

// Open opens the drives. It fails if they belong to several deployments, or if a pool or more than half of an erasure
// set is missing, because keys would then be missing unnoticed. The caller must call Close.
func Open(c Config) (*Deployment, error) {
	key, err := parseMasterKey(c.KMSKey)
	if err != nil {
		return nil, err
	}
	d := &Deployment{key: key, damaged: c.Damaged}
	if err := d.open(c.Drives); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

func (d *Deployment) open(names []string) error {
	sets, pools, seen := map[string]*set{}, map[string]bool{}, map[string]string{}
	for _, name := range names {
		dr, f, err := openDrive(name)
		if err != nil {
			d.Missing = append(d.Missing, err.Error())
			continue
		}
		if d.drives = append(d.drives, dr); len(d.drives) == 1 {
			d.ID, d.plain = f.ID, f.Format == "fs"
		} else if f.ID != d.ID || d.plain {
			return fmt.Errorf("%s and %s are drives of different deployments", d.drives[0].name, name)
		}
		if other, ok := seen[f.XL.This]; ok {
			return fmt.Errorf("%s and %s are the same drive", other, name)
		}
		// Pools and erasure sets are identified by the ID of their first drive.
		seen[f.XL.This], pools[f.XL.Sets[0][0]] = name, true
		for _, ids := range f.XL.Sets {
			sets[ids[0]] = cmp.Or(sets[ids[0]], &set{ids: ids})
			if slices.Contains(ids, f.XL.This) {
				dr.set = sets[ids[0]]
			}
		}
		dr.set.drives = append(dr.set.drives, dr)
	}
	if len(d.drives) == 0 {
		return fmt.Errorf("not a MinIO drive: %s; for a running MinIO, give http://HOST:PORT",
			strings.Join(d.Missing, "; "))
	}
	for _, first := range slices.Sorted(maps.Keys(sets)) {
		s := sets[first]
		if len(s.drives) < len(s.ids) {
			d.Missing = append(d.Missing, fmt.Sprintf("the erasure set of drive %.36q has %d of its %d drives", first,
				len(s.drives), len(s.ids)))
		}
		if 2*len(s.drives) < len(s.ids) {
			return fmt.Errorf("%w: %s; name the drives of all hosts", ErrUnreadable, strings.Join(d.Missing, "; "))
		}
	}
	// Each pool has the list of all pools. Servers before 2022 wrote none.
	if data, err := d.read("pool.bin"); err == nil && countPools(data) > len(pools) {
		return fmt.Errorf("%w: these are the drives of %d of %d pools", ErrUnreadable, len(pools), countPools(data))
	}
	return nil
}

// Close closes the drives.
func (d *Deployment) Close() (err error) {
	for _, dr := range d.drives {
		err = errors.Join(err, dr.root.Close())
	}
	return err
}

// Buckets returns the sorted names of the buckets on any drive. More than 500,000 are an error.
func (d *Deployment) Buckets() ([]string, error) {
	const maxBuckets = 500_000
	names := map[string]bool{}
	for _, dr := range d.drives {
		dir, err := openDir(dr.root, ".")
		if err != nil {
			return nil, fmt.Errorf("%s: %w", dr.name, err)
		}
		err = eachEntry(dir, func(e fs.DirEntry) bool {
			if !e.Type().IsRegular() && e.Name()[0] != '.' && e.Name() != "lost+found" {
				names[e.Name()] = true
			}
			return len(names) <= maxBuckets
		})
		if err = errors.Join(err, dir.Close()); err != nil {
			return nil, err
		}
	}
	if len(names) > maxBuckets {
		return nil, fmt.Errorf("more than %d buckets", maxBuckets)
	}
	return slices.Sorted(maps.Keys(names)), nil
}

// read returns a file below .minio.sys, or fs.ErrNotExist.
func (d *Deployment) read(name string) ([]byte, error) { return d.Lookup(systemDir, name).content() }

func (o *Object) content() ([]byte, error) {
	if len(o.Versions) == 0 || o.Versions[0].DeleteMarker {
		return nil, cmp.Or(o.Err, fs.ErrNotExist)
	}
	c, err := o.Versions[0].Content()
	if err != nil {
		return nil, err
	}
	return readDocument(c.Body())
}

// WalkIAM calls visit, concurrently, for each file of MinIO's IAM with its name, such as users/NAME/identity.json, and
// its decrypted JSON or the reason why the file cannot be read. Errors are as for Walk.
func (d *Deployment) WalkIAM(visit func(name string, document []byte, err error) error) error {
	const prefix = "config/iam"
	return d.walk(d.drives, systemDir, prefix, d.damaged, func(o *Object) error {
		data, err := o.content()
		// A file that is not text is encrypted.
		if err == nil && !utf8.Valid(data) {
			data, err = d.key.decryptDocument(systemDir+"/"+o.Key, data)
		}
		return visit(strings.TrimPrefix(o.Key, prefix+"/"), data, err)
	})
}

// Uploads returns the number of multipart uploads that are not completed. The drives have only hashes of their keys.
func (d *Deployment) Uploads() (int64, error) {
	var n atomic.Int64
	err := d.walk(d.drives, systemDir, "multipart", ignoreDamage, func(o *Object) error {
		if len(o.Versions) > 0 && (!d.plain || strings.HasSuffix(o.Key, "/fs.json")) {
			n.Add(1)
		}
		return nil
	})
	return n.Load(), err
}

// settingFiles maps the fields of .metadata.bin to the names that MinIO exports them by.
func settingFiles() map[string]string {
	return map[string]string{
		"PolicyConfigJSON": "policy.json", "QuotaConfigJSON": "quota.json", "LifecycleConfigXML": "lifecycle.xml",
		"NotificationConfigXML": "notification.xml", "ObjectLockConfigXML": "object-lock.xml",
		"VersioningConfigXML": "versioning.xml", "EncryptionConfigXML": "bucket-encryption.xml",
		"TaggingConfigXML": "tagging.xml", "ReplicationConfigXML": "replication.xml",
	}
}

// Settings returns the documents of a bucket by the names that MinIO exports them by, such as policy.json.
func (d *Deployment) Settings(bucket string) (files map[string][]byte, err error) {
	dir := "buckets/" + bucket + "/"
	data, err := d.read(dir + ".metadata.bin")
	if err == nil {
		files, err = parseSettings(data)
	}
	if err == nil {
		return files, nil
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s/%s.metadata.bin: %w", systemDir, dir, err)
	}
	files = map[string][]byte{} // until 2020, each setting had a file
	for _, name := range settingFiles() {
		if data, err := d.read(dir + name); err == nil {
			files[name] = data
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("%s/%s%s: %w", systemDir, dir, name, err)
		}
	}
	return files, nil
}

// binDecoder returns a decoder for a file whose name ends with .bin.
func binDecoder(data []byte) *decoder {
	// The header is format 1 and version 1, as little-endian uint16s.
	rest, ok := bytes.CutPrefix(data, []byte{1, 0, 1, 0})
	if !ok {
		return &decoder{err: errors.New("unknown format")}
	}
	return &decoder{rest: rest}
}

func parseSettings(data []byte) (map[string][]byte, error) {
	d, names, files := binDecoder(data), settingFiles(), map[string][]byte{}
	for field := range d.fields() {
		if name := names[string(field)]; name == "" {
			d.skip()
		} else if document := d.bytes(); len(document) > 0 {
			files[name] = document
		}
	}
	return files, d.err
}

// countPools returns the number of pools in pool.bin, or 0 if the file is damaged.
func countPools(data []byte) int {
	d := binDecoder(data)
	for field := range d.fields() {
		if string(field) == "pls" {
			return d.count(msgp.ReadArrayHeaderBytes, 1024)
		}
		d.skip()
	}
	return 0
}
