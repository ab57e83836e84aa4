package mirrorfs

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// record is the content of the file that marks a directory as a replica.
type record struct {
	// Generation number, raised when the set of live replicas changes; 0 until the replica is first complete.
	Epoch   uint64   `json:"epoch"`
	ID      uint64   `json:"id"`      // 0 if an older release has written the record
	Members []uint64 `json:"members"` // IDs of all replicas, including those out of service
}

// recordSize is one sector, so that a record can be overwritten atomically, also on a full disk.
const recordSize = 512

// takeover is added to the epoch of a replica that is accepted without a quorum. The missing replicas are then older.
const takeover = 1 << 32

func newID() uint64 { return rand.Uint64() | 1 }

// quorum returns how many of a number of replicas a write needs.
func quorum(members int) int { return min(2, (members+1)/2) }

// EpochFile returns the name of the file that marks dir as a replica.
func EpochFile(dir string) string { return dir + ".epoch" }

// Epoch returns the epoch of the replica in dir; 0 if there is none, or it cannot be read.
func Epoch(dir string) uint64 {
	r, _ := readRecord(vfs.Default, dir)
	return r.Epoch
}

// Newest returns the directories that have all that was synced; none if too few replicas are left to tell.
func Newest(dirs []string) (found []string) {
	records := make([]record, len(dirs))
	for i, dir := range dirs {
		records[i], _ = readRecord(vfs.Default, dir)
	}
	last, certain := newest(records)
	for i, r := range records {
		if certain && r.Epoch == last.Epoch {
			found = append(found, dirs[i])
		}
	}
	return found
}

// newest returns the record with the highest epoch. certain is true if the missing replicas are too few to form a
// quorum, so that they cannot have newer data.
func newest(records []record) (last record, certain bool) {
	var found []uint64
	for _, r := range records {
		if r.Epoch > last.Epoch {
			last = r
		}
		if r.Epoch > 0 || r.ID != 0 {
			found = append(found, r.ID)
		}
	}
	if last.ID == 0 { // older releases had three replicas, and wrote nothing before epoch 2
		return last, last.Epoch > 0 && len(found) >= 2 || last.Epoch == 1
	}
	missing := slices.DeleteFunc(slices.Clone(last.Members), func(id uint64) bool { return slices.Contains(found, id) })
	// A crash during the first start after an upgrade leaves members without an ID.
	unnamed := len(slices.DeleteFunc(found, func(id uint64) bool { return id != 0 }))
	return last, len(missing)-unnamed < quorum(len(last.Members))
}

// Isolate makes the closed replica in dir the only one, so that its files may be changed without a mirror.
func Isolate(dir string) error {
	epoch, id := Epoch(dir), newID()
	if epoch == 0 {
		return nil
	}
	return writeRecord(vfs.Default, dir, record{epoch + takeover, id, []uint64{id}})
}

// Supersede makes a closed store that was created from scratch the only replica. Its epoch is derived from the time, so
// that it is newer than any replica on a disk that returns.
func Supersede(dir string) error {
	id := newID()
	return writeRecord(vfs.Default, dir, record{uint64(time.Now().UnixNano()), id, []uint64{id}})
}

func readRecord(fsys vfs.FS, dir string) (r record, err error) {
	f, err := fsys.Open(EpochFile(dir))
	if err != nil {
		return r, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, recordSize))
	if err != nil {
		return r, err
	}
	var check uint64
	// written by an older release
	if _, err := fmt.Sscan(string(text), &r.Epoch, &check); err == nil && check == ^r.Epoch {
		return r, nil
	}
	body, sum, _ := bytes.Cut(bytes.TrimSpace(text), []byte(" "))
	if string(sum) != fmt.Sprint(crc32.ChecksumIEEE(body)) || json.Unmarshal(body, &r) != nil {
		return record{}, fmt.Errorf("%s is damaged", EpochFile(dir))
	}
	return r, nil
}

func writeRecord(fsys vfs.FS, dir string, r record) error {
	body, _ := json.Marshal(r) // cannot fail
	name := EpochFile(dir)
	// A full-size record is overwritten in place. Otherwise write a temporary file and rename it.
	if info, err := fsys.Stat(name); err != nil || info.Size() != recordSize {
		name += ".tmp"
	}
	f, err := fsys.OpenReadWrite(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	// The format is JSON, a space and the CRC, padded with spaces to recordSize.
	_, err = f.WriteAt(fmt.Appendf(nil, "%s %-*d\n", body, recordSize-len(body)-2, crc32.ChecksumIEEE(body)), 0)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil || name == EpochFile(dir) {
		return err
	}
	return errors.Join(fsys.Rename(name, EpochFile(dir)), syncDir(fsys, fsys.PathDir(dir)))
}

func syncDir(fsys vfs.FS, dir string) error {
	f, err := fsys.OpenDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
