package compute

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/tinylib/msgp/msgp"

	"github.com/aureole-cloud/aureole/core/controlstore"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Rows of the control shard. Other packages keep rows there too, hence the common prefix. All account ids have the same
// length, and host ids contain no slash.
const (
	rowPrefix      = "compute."
	rowBinding     = "compute.b" // <host>/<instance>: assignment
	rowCounter     = "compute.c" // <account>/<counter>: how much of a quota the account uses
	rowSettings    = "compute.d" // <account>: Settings
	rowRecycled    = "compute.e" // <account><volume, snapshot or image>: Recycled
	rowImport      = "compute.f" // <account><task>
	rowRule        = "compute.g" // <account><rule>: Rule
	rowHost        = "compute.h" // <host>
	rowInstance    = "compute.i" // <account><instance>
	rowExport      = "compute.j" // <account><task, or image that is stored>: Export
	rowBlockSum    = "compute.k" // <snapshot><index>: SHA-256 of a block that was put into a pending snapshot
	rowLease       = "compute.l" // <host>
	rowImage       = "compute.m" // <image>
	rowName        = "compute.n" // <account><image name>: image id
	rowGone        = "compute.o" // <time><account><instance>: terminated instances, by the time when they are to be removed
	rowGroup       = "compute.p" // <account>i<group>: PlacementGroup; <account>n<name>: its id
	rowCopy        = "compute.q" // <snapshot>: assignment of a copy that is to be made
	rowFree        = "compute.r" // written to wake the work that frees chunks
	rowSnapshot    = "compute.s" // <snapshot>
	rowUsed        = "compute.u" // <host>/<counter>: how much of the host's capacity is reserved
	rowVolume      = "compute.v" // <account><volume>: Volume
	rowVolumeWork  = "compute.w" // <host>/<volume>: assignment of a volume that the host has work on
	rowUnusedImage = "compute.x" // <image>: Image; deregistered, its objects are deleted once no instance needs them
	rowFastRestore = "compute.y" // <account><snapshot><zone>: FastRestore
	rowLeft        = "compute.z" // <host>/<volume>: the host has to remove its files
)

// accountLen is the length of account ids.
const accountLen = 12

func assignmentRow(host, instance string) []byte  { return []byte(rowBinding + host + "/" + instance) }
func importRow(account, id string) []byte         { return []byte(rowImport + account + id) }
func hostRow(id string) []byte                    { return []byte(rowHost + id) }
func instanceRow(account, instance string) []byte { return []byte(rowInstance + account + instance) }
func imageRow(id string) []byte                   { return []byte(rowImage + id) }

func terminatedRow(at int64, account, instance string) []byte {
	return append(keys.AppendUint64([]byte(rowGone), uint64(at)), account+instance...)
}

func nameRow(account, name string) []byte     { return []byte(rowName + account + name) }
func volumeRow(account, volume string) []byte { return []byte(rowVolume + account + volume) }
func volumeWorkRow(host, volume string) []byte {
	return []byte(rowVolumeWork + host + "/" + volume)
}
func snapshotRow(id string) []byte       { return []byte(rowSnapshot + id) }
func copyRow(id string) []byte           { return []byte(rowCopy + id) }
func settingsRow(account string) []byte  { return []byte(rowSettings + account) }
func unusedImageRow(image string) []byte { return []byte(rowUnusedImage + image) }

func leaseRow(host string) []byte              { return []byte(rowLease + host) }
func groupRow(account, id string) []byte       { return []byte(rowGroup + account + "i" + id) }
func groupNameRow(account, name string) []byte { return []byte(rowGroup + account + "n" + name) }

// Rows of an account's counters.
func groupsRow(account string) []byte    { return []byte(rowCounter + account + "/groups") }
func instancesRow(account string) []byte { return []byte(rowCounter + account + "/instances") }
func volumesRow(account string) []byte   { return []byte(rowCounter + account + "/volumes") }
func snapshotsRow(account string) []byte { return []byte(rowCounter + account + "/snapshots") }
func vcpusRow(account string) []byte     { return []byte(rowCounter + account + "/vcpus") }

// Rows of a host's counters.
func usedVCPUsRow(host string) []byte  { return []byte(rowUsed + host + "/vcpus") }
func usedMemoryRow(host string) []byte { return []byte(rowUsed + host + "/memory") }

// span returns the options of a scan over the rows that begin with prefix.
func span(prefix string) kv.ScanOptions {
	return kv.ScanOptions{Lower: []byte(prefix), Upper: keys.PrefixEnd([]byte(prefix))}
}

// splitAssignment parses the key of an assignment.
func splitAssignment(row []byte) (host, instance string, ok bool) {
	rest, ok := strings.CutPrefix(string(row), rowBinding)
	if !ok {
		return "", "", false
	}
	return strings.Cut(rest, "/")
}

// schema is the version of every record of this package.
const schema controlstore.Schema = 1

// reader has the methods that a view and a store have in common.
type reader interface {
	Get(key []byte) (kv.Value, error)
}

// getRecord decodes a row. It returns kv.ErrNotFound if there is none.
func getRecord(r reader, row []byte, into msgp.Unmarshaler) (kv.Index, error) {
	v, err := r.Get(row)
	if err != nil {
		return 0, err
	}
	return v.Revision, schema.Decode(v.Data, into)
}

// latest returns a reader without a snapshot. On a compute-only member a snapshot costs two more calls.
func (s *Service) latest(ctx context.Context) reader {
	return readerFunc(func(row []byte) (kv.Value, error) { return s.kv.Get(ctx, kv.Control, row) })
}

type readerFunc func(row []byte) (kv.Value, error)

func (f readerFunc) Get(row []byte) (kv.Value, error) { return f(row) }

// getInstance reads an instance of an account. It returns kv.ErrNotFound if there is none.
func getInstance(r reader, account, id string) (*Instance, kv.Index, error) {
	v, err := r.Get(instanceRow(account, id))
	if err != nil {
		return nil, 0, err
	}
	i := new(Instance)
	if err := schema.Decode(v.Data, i); err != nil {
		return nil, 0, fmt.Errorf("instance %s: %w", id, err)
	}
	return i, v.Revision, nil
}

// scan decodes all rows that begin with a prefix.
func scan[T any, P interface {
	*T
	msgp.Unmarshaler
}](v kv.View, prefix string, each func(key []byte, r P) error) error {
	it := v.Scan(span(prefix))
	var err error
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		r := P(new(T))
		if err = schema.Decode(it.Value(), r); err != nil {
			err = fmt.Errorf("row %q: %w", it.Key(), err)
			break
		}
		err = each(it.Key(), r)
	}
	return errors.Join(err, it.Close())
}

// counter reads a counter; a missing row means 0.
func counter(r reader, row []byte) (int64, error) {
	v, err := r.Get(row)
	if errors.Is(err, kv.ErrNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	return kv.DecodeCounter(v.Data)
}
