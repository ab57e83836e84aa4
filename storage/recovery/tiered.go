package recovery

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"

	"github.com/aureole-cloud/aureole/storage/backup"
	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// TieredBlob is a blob whose data is in a remote tier.
type TieredBlob struct {
	Ref     blobref.Ref
	Name    string // identifies the object to which the blob belongs
	Locator []byte // for Options.ReadTiered
}

// ErrTierUnavailable means that a remote tier does not respond, as opposed to having lost a blob.
var ErrTierUnavailable = errors.New("the remote tier is not available")

const (
	// tierReaders is the number of blobs that are downloaded at once.
	tierReaders = 4
	// maxTierFailures is the number of consecutive ErrTierUnavailable after which a backup stops reading from remote
	// tiers. Each may take a timeout.
	maxTierFailures = 3 * tierReaders
	// tieredRows is the prefix of the rows of a tierSource: partition, blob ID -> size, locator.
	tieredRows = "recovery.t"
)

// addTiered adds the tiered blobs to a backup if o asks for that, and records how much the backup lacks. store is the
// snapshot's metadata store, which must have been copied before.
func addTiered(ctx context.Context, store kv.Store, w *backup.Writer, partitions int, o Options, to *missing) error {
	each := func(visit func(TieredBlob) error) error {
		return eachShard(ctx, store, func(view kv.View) error { return o.TieredBlobs(ctx, view, visit) })
	}
	var lost map[blobref.ID]error
	if o.ReadTiered != nil {
		sources, err := newTierSources(ctx, store, each, o.ReadTiered)
		if err != nil {
			return fmt.Errorf("list the data in remote tiers: %w", err)
		}
		if lost, err = w.AddTiered(sources, partitions); err != nil || len(lost) == 0 {
			return err
		}
	}
	var omitted int64
	err := each(func(b TieredBlob) error {
		if lost[b.Ref.ID] != nil {
			to.add(b.Name)
		}
		if lost[b.Ref.ID] != nil || o.ReadTiered == nil {
			omitted += b.Ref.Size
		}
		return nil
	})
	w.SetOmitted(omitted)
	return err
}

// tierSource is the backup.Source for a share of the tiered blobs. A backup needs the blobs in the order of their
// partitions, and they need not fit in memory. So they are sorted in the snapshot's store, which is discarded anyway.
type tierSource struct {
	store    kv.Store
	read     func(context.Context, []byte, io.Writer) error
	share    byte          // below tierReaders
	failures *atomic.Int64 // consecutive ones, of all sources
}

func newTierSources(
	ctx context.Context, store kv.Store, each func(func(TieredBlob) error) error,
	read func(context.Context, []byte, io.Writer) error,
) (sources []backup.Source, _ error) {
	const rowsPerCommit = 8192
	pending := map[string][]byte{} // copies of an object list the same blobs, and a batch may put a key only once
	flush := func() error {
		if len(pending) == 0 {
			return nil
		}
		var b kv.Batch
		for key, value := range pending {
			b.Put([]byte(key), value)
		}
		clear(pending)
		_, err := store.Commit(ctx, kv.Control, &b)
		return err
	}
	err := each(func(b TieredBlob) error {
		pending[string(tieredRow(b.Ref))] = append(binary.BigEndian.AppendUint64(nil, uint64(b.Ref.Size)), b.Locator...)
		if len(pending) < rowsPerCommit {
			return nil
		}
		return flush()
	})
	if err != nil {
		return nil, err
	}
	failures := new(atomic.Int64)
	for share := range byte(tierReaders) {
		sources = append(sources, tierSource{store, read, share, failures})
	}
	return sources, flush()
}

func partitionRows(p blobref.Partition) []byte {
	return binary.BigEndian.AppendUint32([]byte(tieredRows), uint32(p))
}

func tieredRow(ref blobref.Ref) []byte { return append(partitionRows(ref.Partition), ref.ID[:]...) }

// Each implements backup.Source.
func (s tierSource) Each(ctx context.Context, from, to blobref.Partition, fn func(blob.Info) error) error {
	return kv.Read(ctx, s.store, kv.Control, func(view kv.View) (err error) {
		it := view.Scan(kv.ScanOptions{Lower: partitionRows(from), Upper: partitionRows(to)})
		for ok := it.First(); ok && err == nil; ok = it.Next() {
			key := it.Key()[len(tieredRows):]
			ref := blobref.Ref{
				ID: blobref.ID(key[4:]), Partition: blobref.Partition(binary.BigEndian.Uint32(key)),
				Size: int64(binary.BigEndian.Uint64(it.Value())),
			}
			if ref.ID[len(ref.ID)-1]%tierReaders == s.share {
				err = fn(blob.Info{Ref: ref})
			}
		}
		return errors.Join(err, it.Close())
	})
}

// Stat implements backup.Source. A tiered blob has no back reference.
func (tierSource) Stat(_ context.Context, ref blobref.Ref) (blob.Info, error) {
	return blob.Info{Ref: ref}, nil
}

// ReadRange implements backup.Source. A blob has only this source, so a backup asks for all of it.
func (s tierSource) ReadRange(ctx context.Context, ref blobref.Ref, w io.Writer, off, n int64) error {
	if off != 0 || n != ref.Size {
		return errors.ErrUnsupported
	}
	if s.failures.Load() >= maxTierFailures {
		return ErrTierUnavailable
	}
	row, err := s.store.Get(ctx, kv.Control, tieredRow(ref))
	if err != nil {
		return err
	}
	if err = s.read(ctx, row.Data[8:], w); errors.Is(err, ErrTierUnavailable) {
		s.failures.Add(1)
	} else {
		s.failures.Store(0)
	}
	return err
}

// Restored is a restored server that has not started yet, with the blobs of its backup.
type Restored struct {
	Store kv.Store
	Pool  *blobpool.Pool
	Blobs *backup.Selection
}

// recallTiered calls o.RecallTiered for a restored metadata store and its devices.
func recallTiered(
	ctx context.Context, repo *backup.Repository, m *backup.Manifest, store kv.Store, pool *blobpool.Pool,
	o *RestoreOptions,
) error {
	spool, err := os.CreateTemp(o.Data[0], "spool-")
	if err != nil {
		return err
	}
	defer spool.Close()
	if err := os.Remove(spool.Name()); err != nil { // so that an interrupted restore leaves nothing behind
		return err
	}
	left, err := o.RecallTiered(ctx, Restored{store, pool, repo.NewSelection(m, spool)})
	if err == nil && left > 0 && !o.Incomplete {
		err = fmt.Errorf("%w: it lacks the data of %d tiered versions; --incomplete leaves them in their tiers",
			ErrIncomplete, left)
	}
	return err
}
