package records

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/tinylib/msgp/msgp"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Rows of the control shard. Other packages keep rows there too, hence the common prefix. All account ids have the same
// length, and host ids contain no slash.
const (
	Prefix           = "compute."
	AssignmentPrefix = "compute.b" // <host>/<instance>: assignment
	CounterPrefix    = "compute.c" // <account>/<counter>: how much of a quota the account uses
	SettingsPrefix   = "compute.d" // <account>: Settings
	RecycledPrefix   = "compute.e" // <account><volume, snapshot or image>: Recycled
	ImportPrefix     = "compute.f" // <account><task>
	RulePrefix       = "compute.g" // <account><rule>: Rule
	HostPrefix       = "compute.h" // <host>
	InstancePrefix   = "compute.i" // <account><instance>
	ExportPrefix     = "compute.j" // <account><task, or image that is stored>: Export
	BlockSumPrefix   = "compute.k" // <snapshot><index>: SHA-256 of a block that was put into a pending snapshot
	LeasePrefix      = "compute.l" // <host>
	ImagePrefix      = "compute.m" // <image>
	ImageNamePrefix  = "compute.n" // <account><image name>: image id
	// <time><account><instance>: terminated instances, by termination time
	TerminatedPrefix = "compute.o"
	GroupPrefix      = "compute.p" // <account>i<group>: PlacementGroup; <account>n<name>: its id
	CopyPrefix       = "compute.q" // <snapshot>: assignment of a copy that is to be made
	FreeChunksRow    = "compute.r" // written to wake the work that frees chunks
	SnapshotPrefix   = "compute.s" // <snapshot>
	BundleKeyPrefix  = "compute.t" // <account>: BundleKey
	UsedPrefix       = "compute.u" // <host>/<counter>: how much of the host's capacity is reserved
	VolumePrefix     = "compute.v" // <account><volume>: Volume
	VolumeWorkPrefix = "compute.w" // <host>/<volume>: assignment of a volume that the host has work on
	// <image>: Image; deregistered, its objects are deleted once no instance needs them
	UnusedImagePrefix    = "compute.x"
	FastRestorePrefix    = "compute.y" // <account><snapshot><zone>: FastRestore
	ObsoleteVolumePrefix = "compute.z" // <host>/<volume>: the host has to remove its files

	PoolPrefix        = "compute.P" // <account><host>: the account's launches prefer the host
	ReservationPrefix = "compute.R" // <account><id>: CapacityReservation
	StatePrefix       = "compute.S" // <state>: counter of the region's instances
	VolumeTypesRow    = "compute.T" // VolumeTypes
	UsePrefix         = "compute.U" // <host, image or snapshot>/<account>: the account may use it
)

// families declares which account's metadata budget each of this package's rows is charged to.
func families() []controlstore.Family {
	// The unowned rows belong to hosts, or are small and come with an owned row or with stored bytes.
	all := controlstore.Unowned(AssignmentPrefix, HostPrefix, BlockSumPrefix, LeasePrefix, TerminatedPrefix, CopyPrefix,
		FreeChunksRow, UsedPrefix, VolumeWorkPrefix, ObsoleteVolumePrefix, StatePrefix, HostDigestPrefix,
		VolumeTypesRow)
	all = append(append(all, controlstore.Uncounted(PoolPrefix)...),
		controlstore.Family{Prefix: UsePrefix, Unowned: true, Owner: controlstore.AccountAtEnd})
	for _, prefix := range []string{ImagePrefix, UnusedImagePrefix, SnapshotPrefix} {
		all = append(all, controlstore.Family{
			Prefix: prefix, Weight: controlstore.Indexed, Owner: controlstore.Field("ac"),
			Lists: []string{"sh", "dsh"}, // the accounts that it is shared with
		})
	}
	return all
}

// AccountIDLength is the length of account ids.
const AccountIDLength = 12

// AssignmentRow is the key of the row that tells a host about an instance.
func AssignmentRow(host, instance string) []byte {
	return []byte(AssignmentPrefix + host + "/" + instance)
}

// ImportRow is the key of an import task.
func ImportRow(account, id string) []byte { return []byte(ImportPrefix + account + id) }

// HostRow is the key of a host.
func HostRow(id string) []byte { return []byte(HostPrefix + id) }

// InstanceRow is the key of an instance.
func InstanceRow(account, instance string) []byte { return []byte(InstancePrefix + account + instance) }

// ImageRow is the key of an image.
func ImageRow(id string) []byte { return []byte(ImagePrefix + id) }

// TerminatedRow is the key of the row that schedules the removal of a terminated instance.
func TerminatedRow(at int64, account, instance string) []byte {
	return append(keys.AppendUint64([]byte(TerminatedPrefix), uint64(at)), account+instance...)
}

// ImageNameRow is the key of the row that reserves the name of an image.
func ImageNameRow(account, name string) []byte { return []byte(ImageNamePrefix + account + name) }

// VolumeRow is the key of a volume.
func VolumeRow(account, volume string) []byte { return []byte(VolumePrefix + account + volume) }

// VolumeWorkRow is the key of the row that tells a host about work on a volume.
func VolumeWorkRow(host, volume string) []byte {
	return []byte(VolumeWorkPrefix + host + "/" + volume)
}

// SnapshotRow is the key of a snapshot.
func SnapshotRow(id string) []byte { return []byte(SnapshotPrefix + id) }

// CopyRow is the key of the row that requests the block transfer for a pending snapshot copy.
func CopyRow(id string) []byte { return []byte(CopyPrefix + id) }

// SettingsRow is the key of an account's settings.
func SettingsRow(account string) []byte { return []byte(SettingsPrefix + account) }

// UnusedImageRow is the key of a deregistered image.
func UnusedImageRow(image string) []byte { return []byte(UnusedImagePrefix + image) }

// LeaseRow is the key of a host lease.
func LeaseRow(host string) []byte { return []byte(LeasePrefix + host) }

// GroupRow is the key of a placement group.
func GroupRow(account, id string) []byte { return []byte(GroupPrefix + account + "i" + id) }

// GroupNameRow is the key of the row that reserves the name of a placement group.
func GroupNameRow(account, name string) []byte { return []byte(GroupPrefix + account + "n" + name) }

// GroupCountRow is the key of the counter of an account's placement groups.
func GroupCountRow(account string) []byte { return []byte(CounterPrefix + account + "/groups") }

func instanceCountRow(account string) []byte { return []byte(CounterPrefix + account + "/instances") }

// VolumeCountRow is the key of the counter of an account's volumes.
func VolumeCountRow(account string) []byte { return []byte(CounterPrefix + account + "/volumes") }

// SnapshotCountRow is the key of the counter of an account's snapshots.
func SnapshotCountRow(account string) []byte { return []byte(CounterPrefix + account + "/snapshots") }

// BlockBytesRow is the key of the counter of bytes written to a pending snapshot through the EBS direct APIs.
func BlockBytesRow(account, snapshot string) []byte {
	return []byte(CounterPrefix + account + "/blocks/" + snapshot)
}

func vcpusRow(account string) []byte { return []byte(CounterPrefix + account + "/vcpus") }

// Rows of a host's counters.
func usedVCPUsRow(host string) []byte { return []byte(UsedPrefix + host + "/vcpus") }

func usedMemoryRow(host string) []byte { return []byte(UsedPrefix + host + "/memory") }

// PrefixRange returns the options of a scan over the rows that begin with prefix.
func PrefixRange(prefix string) kv.ScanOptions {
	return kv.ScanOptions{Lower: []byte(prefix), Upper: keys.PrefixEnd([]byte(prefix))}
}

// SplitAssignment parses the key of an assignment.
func SplitAssignment(row []byte) (host, instance string, ok bool) {
	rest, ok := cutPrefix(row, AssignmentPrefix)
	if !ok {
		return "", "", false
	}
	return strings.Cut(rest, "/")
}

// Schema is the version of every record of this package.
const Schema controlstore.Schema = 1

// Reader holds the methods that a view and a store have in common.
type Reader interface {
	Get(key []byte) (kv.Value, error)
}

// Get decodes a row. It returns kv.ErrNotFound if there is none.
func Get(r Reader, row []byte, into msgp.Unmarshaler) (kv.Index, error) {
	v, err := r.Get(row)
	if err != nil {
		return 0, err
	}
	return v.Revision, Schema.Decode(v.Data, into)
}

type readerFunc func(row []byte) (kv.Value, error)

func (f readerFunc) Get(row []byte) (kv.Value, error) { return f(row) }

// Scan decodes all rows that begin with a prefix.
func Scan[T any, P interface {
	*T
	msgp.Unmarshaler
}](v kv.View, prefix string, each func(key []byte, r P) error) error {
	it := v.Scan(PrefixRange(prefix))
	var err error
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		r := P(new(T))
		if err = Schema.Decode(it.Value(), r); err != nil {
			err = fmt.Errorf("row %q: %w", it.Key(), err)
			break
		}
		err = each(it.Key(), r)
	}
	return errors.Join(err, it.Close())
}

// GetCounter reads a counter; a missing row means 0.
func GetCounter(r Reader, row []byte) (int64, error) {
	v, err := r.Get(row)
	if errors.Is(err, kv.ErrNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	return kv.DecodeCounter(v.Data)
}

// BlockAllSharing is the value of Settings.BlockSnapshots that also hides the snapshots which are public already.
const BlockAllSharing = "block-all-sharing"

// ImageOf returns the id of the image that a row holds.
func ImageOf(row []byte) (id string, ok bool) { return cutPrefix(row, ImagePrefix) }

// FastRestoreRow is the key of a snapshot's fast restore in a zone.
func FastRestoreRow(account, snapshot, zone string) []byte {
	return []byte(FastRestorePrefix + account + snapshot + zone)
}

// IsFastRestore reports whether a committed row is one that FastRestores lists.
func IsFastRestore(row []byte) bool { return bytes.HasPrefix(row, []byte(FastRestorePrefix)) }

// IsHost reports whether a row is the record of a host. Renewals of leases do not write it.
func IsHost(row []byte) bool { return bytes.HasPrefix(row, []byte(HostPrefix)) }

// IsInstanceOrVolume reports whether a row is the record of an instance or a volume.
func IsInstanceOrVolume(row []byte) bool {
	return bytes.HasPrefix(row, []byte(InstancePrefix)) || bytes.HasPrefix(row, []byte(VolumePrefix))
}

// AssignmentOn returns the instance that a committed row assigns to host; ok is false for other rows. A host uses it to
// watch its assignments.
func AssignmentOn(host string, row []byte) (instance string, ok bool) {
	h, id, ok := SplitAssignment(row)
	return id, ok && h == host
}

// IgnoreNotFound returns nil for kv.ErrNotFound, and other errors unchanged.
func IgnoreNotFound(err error) error {
	if errors.Is(err, kv.ErrNotFound) {
		return nil
	}
	return err
}

// ExportRow is the key of an export task.
func ExportRow(account, id string) []byte { return []byte(ExportPrefix + account + id) }

// SplitTerminated parses the key of a row with TerminatedPrefix.
func SplitTerminated(row []byte) (account, id string, ok bool) {
	rest := string(row[len(TerminatedPrefix):])
	if len(rest) < 8+AccountIDLength {
		return "", "", false
	}
	return rest[8 : 8+AccountIDLength], rest[8+AccountIDLength:], true
}

// RecycledRow is the key of a resource's Recycle Bin entry.
func RecycledRow(account, id string) []byte { return []byte(RecycledPrefix + account + id) }

// RuleRow is the key of a retention rule.
func RuleRow(account, id string) []byte { return []byte(RulePrefix + account + id) }

// GetSettings reads the settings of an account. Without a row, it returns the defaults and revision 0.
func GetSettings(r Reader, account string) (Settings, kv.Index, error) {
	var all Settings
	v, err := r.Get(SettingsRow(account))
	if err != nil {
		return all, 0, IgnoreNotFound(err)
	}
	err = Schema.Decode(v.Data, &all)
	return all, v.Revision, err
}

// ObsoleteVolumeOn returns the volume whose files a committed row tells host to remove; ok is false for other rows.
func ObsoleteVolumeOn(host string, row []byte) (volume string, ok bool) {
	return cutPrefix(row, ObsoleteVolumePrefix, host, "/")
}

// VolumeWorkOn returns the volume that a committed row tells host to work on; ok is false for other rows. A host
// watches these rows as well as its assignments.
func VolumeWorkOn(host string, row []byte) (volume string, ok bool) {
	return cutPrefix(row, VolumeWorkPrefix, host, "/")
}

// ObsoleteVolumeRow is the key of the row that tells a previous host of a volume to remove the files.
func ObsoleteVolumeRow(host, volume string) []byte {
	return []byte(ObsoleteVolumePrefix + host + "/" + volume)
}

// cutPrefix returns the rest of a key after the given parts. It does not allocate if the key has another prefix.
func cutPrefix(row []byte, parts ...string) (rest string, found bool) {
	for _, part := range parts {
		if row, found = bytes.CutPrefix(row, []byte(part)); !found {
			return "", false
		}
	}
	return string(row), true
}

// Declaration declares the rows of this package. Encrypted fields are declared by the packages that encrypt them.
func Declaration() table.Declaration {
	return table.Join(table.Quotas(reservations.Quota), meters(), cephDeclaration(), table.Declaration{
		Prefixes: []string{Prefix}, Families: families(), Hosts: shares(), Authority: authority(),
		Tagged: []table.Tagged{{Service: "rbin", Each: eachTaggedRule}},
	})
}

func eachTaggedRule(_ context.Context, v kv.View, account string, found func(string, tags.Set)) (err error) {
	it := v.Scan(PrefixRange(RulePrefix + account))
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		var r Rule
		if err = Schema.Decode(it.Value(), &r); err == nil {
			found("rule/"+r.ID, opt.Map(r.Tags, func(t Tag) tags.Tag { return tags.Tag(t) }))
		}
	}
	return errors.Join(err, it.Close())
}
