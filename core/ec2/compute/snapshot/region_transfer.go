package snapshot

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/diskfile"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Cross-region snapshot copies are incremental. The two regions hash blocks with different keys, so each copy stores
// the source's block hashes in a second chunk store map, called its manifest. The next copy of the volume inherits each
// block whose hash at the source is still the same, and fetches the others. The source need not keep the older snapshot
// for that.
//
// The source's hashes never identify a local chunk. Every block that arrives is hashed again, so a hostile source can
// affect only the content of its own copies.

// manifestSuffix is appended to a copy's ID to form its manifest's ID. Block n of a manifest has the hashes of segment
// n.
const manifestSuffix = ".manifest"

const (
	parallelCalls  = 4
	blocksPerWrite = 8
)

// transfer is one attempt to fill a copy from the paired region.
type transfer struct {
	*Service
	target *records.Snapshot
	key    chunk.Key
	claim  Claim
	base   *records.Snapshot // the copy to inherit from; may be nil

	mu       sync.Mutex
	stored   int64 // bytes
	progress func(percent int) error
}

// fetch downloads a pending copy's content from the paired region.
func (s *Service) fetch(ctx context.Context, p *records.Snapshot, key chunk.Key) error {
	// Use the slow worker slots, so that local copies do not queue behind cross-region ones.
	if _, err := controller.AcquireSlow(ctx); err != nil {
		return err
	}
	if peer, err := s.PeerOf(ctx, p.Account); err != nil {
		return err
	} else if peer != p.Remote.Region {
		return records.InvalidValuef("The account is no longer shared with the region %s.", p.Remote.Region)
	}
	t := &transfer{Service: s, target: p, key: key, progress: s.UploadProgress(ctx, p.ID)}
	if err := json.Unmarshal([]byte(p.Remote.Claim), &t.claim); err != nil {
		return fmt.Errorf("decode the claim of %s: %w", p.ID, err)
	}
	if err := t.fetchBootFiles(ctx); err != nil {
		return err
	}
	// The source is an imported image's disk, which is sent as one file.
	if p.Remote.Disk.SHA256 != "" {
		return t.withFile(ctx, "disk", p.Remote.Disk, t.importDisk)
	}
	err := s.store.View(ctx, func(v kv.View) (err error) {
		t.base, err = s.newestRelative(v, p.Account, p, func(other *records.Snapshot) bool {
			// Blocks can be inherited only under the same data key, which Key.For identifies.
			return other.State == records.SnapshotCompleted && other.Key.For == p.Key.For
		})
		return err
	})
	if err != nil {
		return err
	}
	return t.fetchSegments(ctx)
}

func (t *transfer) fetchSegments(ctx context.Context) error {
	p, manifest := t.target, t.target.ID+manifestSuffix
	for _, id := range []string{p.ID, manifest} { // chunk.ErrSealed means that an earlier attempt has got all blocks
		if err := t.chunks.Create(ctx, id, ""); err != nil {
			return err
		}
	}
	for next, left := int64(0), p.Bytes/chunk.Size; left > 0; {
		l, err := listCall.Call(ctx, t.regions, p.Account, &listRequest{t.claim, next}, nil)
		if err != nil {
			return SourceError(err)
		}
		indexes, hashes := l.decode(blocksOf(p))
		if left -= int64(len(indexes)); len(indexes) == 0 || left < 0 || l.Segment < next {
			return MalformedError()
		}
		if err := t.inherit(ctx, l.Segment, indexes, hashes); err != nil {
			return err
		}
		if err := t.fetchMissing(ctx, indexes); err != nil {
			return err
		}
		if err := t.chunks.Write(ctx, manifest, t.key, chunk.Block{Index: l.Segment, Data: hashes}); err != nil {
			return err
		}
		next = l.Segment + 1
	}
	_, err := t.chunks.Seal(ctx, manifest)
	return err
}

// decode returns the ascending indexes of a listing and its block of the manifest, or nothing if the listing is not
// valid for a disk with that many blocks.
func (l *listing) decode(blocks int64) (indexes []int64, hashes []byte) {
	if l.Segment < 0 || l.Segment > blocks/segmentBlocks || len(l.Entries)%entrySize != 0 {
		return nil, nil
	}
	hashes = make([]byte, chunk.Size)
	last := int64(-1)
	for entry := range slices.Chunk(l.Entries, entrySize) {
		position := int64(binary.BigEndian.Uint16(entry))
		index := l.Segment*segmentBlocks + position
		if position >= segmentBlocks || index <= last || index >= blocks {
			return nil, nil
		}
		copy(hashAt(hashes, index), entry[2:])
		indexes, last = append(indexes, index), index
	}
	return indexes, hashes
}

func hashAt(hashes []byte, index int64) []byte {
	return hashes[int(index%segmentBlocks)*hashSize:][:hashSize]
}

// inherit takes the unchanged blocks of a segment from the base.
func (t *transfer) inherit(ctx context.Context, segment int64, indexes []int64, hashes []byte) error {
	if t.base == nil {
		return nil
	}
	before, err := t.chunks.Read(ctx, t.base.ID+manifestSuffix, t.key, segment)
	if err == nil {
		changed := func(index int64) bool { return !bytes.Equal(hashAt(before, index), hashAt(hashes, index)) }
		err = t.chunks.Inherit(ctx, t.target.ID, t.base.ID, slices.DeleteFunc(slices.Clone(indexes), changed))
	}
	if errors.Is(err, chunk.ErrNoMap) || errors.Is(err, chunk.ErrDamaged) { // the blocks are fetched instead
		return nil
	}
	return err
}

func (t *transfer) fetchMissing(ctx context.Context, indexes []int64) error {
	missing, err := t.chunks.Unwritten(ctx, t.target.ID, indexes)
	if err != nil {
		return err
	}
	if err := t.count(len(indexes) - len(missing)); err != nil {
		return err
	}
	calls, ctx := errgroup.WithContext(ctx)
	calls.SetLimit(parallelCalls)
	for some := range slices.Chunk(missing, blocksPerCall) {
		calls.Go(func() error { return t.fetchBlocks(ctx, some) })
	}
	return calls.Wait()
}

// count adds blocks to the progress.
func (t *transfer) count(blocks int) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stored += int64(blocks) * chunk.Size
	return t.progress(max(t.target.Progress, int(100*t.stored/t.target.Bytes)))
}

// fetchBlocks makes one call, and stores all blocks that arrive, even if the call then fails.
func (t *transfer) fetchBlocks(ctx context.Context, indexes []int64) error {
	request := &blocksRequest{Claim: t.claim, Indexes: indexes, Known: map[int64][]byte{}}
	_, _ = rand.Read(request.Salt[:]) // never returns an error
	for _, index := range indexes {
		if older := t.olderBlock(ctx, index); !isZeros(older) {
			request.Known[index] = pageSums(request.Salt, older)
		}
	}
	_, body, err := blocksCall.Open(ctx, t.regions, t.target.Account, request)
	if err != nil {
		return SourceError(err)
	}
	defer body.Close()
	for some := range slices.Chunk(indexes, blocksPerWrite) {
		blocks, unread := t.readBlocks(ctx, body, some)
		if err := t.chunks.Write(ctx, t.target.ID, t.key, blocks...); err != nil {
			return err
		}
		if unread != nil {
			return unread
		}
		if err := t.count(len(blocks)); err != nil {
			return err
		}
	}
	return nil
}

// olderBlock returns a block of the base, or nil if it cannot be read. The base is only an optimization, so errors are
// ignored.
func (t *transfer) olderBlock(ctx context.Context, index int64) []byte {
	if t.base == nil || ctx.Err() != nil {
		return nil
	}
	block, _ := t.chunks.Read(ctx, t.base.ID, t.key, index)
	return block
}

func (t *transfer) readBlocks(ctx context.Context, body io.Reader, indexes []int64) (blocks []chunk.Block, _ error) {
	for _, index := range indexes {
		var omitted pageMask
		if _, err := io.ReadFull(body, omitted[:]); err != nil {
			return blocks, SourceError(err)
		}
		data, err := t.chunks.Unpack(body)
		if errors.Is(err, chunk.ErrMalformed) {
			return blocks, MalformedError()
		} else if err != nil {
			return blocks, SourceError(err)
		}
		if omitted != (pageMask{}) {
			older := t.olderBlock(ctx, index)
			if older == nil { // the next attempt asks for the whole block
				return blocks, errors.New("the older version of a block cannot be read any more")
			}
			omitted.restore(data, older)
		}
		if isZeros(data) { // such blocks are not listed
			return blocks, MalformedError()
		}
		blocks = append(blocks, chunk.Block{Index: index, Data: data})
	}
	return blocks, nil
}

// fetchBootFiles stores the kernel and the initrd of the image whose root disk the copy is.
func (t *transfer) fetchBootFiles(ctx context.Context) error {
	img, _, err := records.GetImage(t.store.Latest(ctx), t.target.Image)
	if err != nil || img.Snapshot != t.target.ID {
		return records.IgnoreNotFound(err)
	}
	for name, object := range img.Source.BootFiles() {
		if body, _, err := t.objects.Get(ctx, object.Key); err == nil { // from an earlier attempt or an earlier image
			_ = body.Close()
			continue
		}
		err := t.withFile(ctx, name, *object, func(ctx context.Context, path string) error {
			f, err := os.Open(path)
			if err != nil {
				return err
			}
			defer f.Close()
			return t.objects.Put(ctx, object.Key, f, object.Size)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// withFile fetches a file of an image, and calls use only if the file has the announced size and hash. Hosts share
// the files of all accounts by that hash.
func (t *transfer) withFile(
	ctx context.Context, name string, want records.Blob, use func(ctx context.Context, path string) error,
) error {
	return t.scratch.Use(ctx, t.target.Account, func(ctx context.Context, files *diskfile.Workspace) error {
		_, body, err := fileCall.Open(ctx, t.regions, t.target.Account, &fileRequest{t.claim, name})
		if err != nil {
			return SourceError(err)
		}
		defer body.Close()
		sum, rest := sha256.New(), &io.LimitedReader{R: body, N: want.Size}
		switch path, err := files.WriteTemp(ctx, name, io.TeeReader(rest, sum)); {
		case err != nil:
			return err
		case rest.N > 0:
			return SourceError(io.ErrUnexpectedEOF)
		case hex.EncodeToString(sum.Sum(nil)) != want.SHA256:
			return MalformedError()
		default:
			return use(ctx, path)
		}
	})
}

// importDisk stores the blocks of a disk image, which is examined like any upload.
func (t *transfer) importDisk(ctx context.Context, path string) error {
	switch format, size, err := t.inspector.Inspect(ctx, path); {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		return diskfile.BadDiskError("used", err)
	case format != "qcow2" && format != "raw", size > int64(t.target.SizeGiB)<<30:
		return MalformedError()
	}
	return t.ImportFile(ctx, t.target.ID, t.key, path)
}
