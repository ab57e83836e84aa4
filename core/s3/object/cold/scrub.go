package cold

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

const (
	// sampleBytes is about how much a scrub downloads from each tier, which may charge for every byte.
	sampleBytes = 1 << 30
	// maxFailures is the number of consecutive failures after which a scrub gives a tier up. Each may take a timeout.
	maxFailures = 5
)

// Checker checks tiered blobs during one scrub. It must not be used by several goroutines at once.
type Checker struct {
	*Service
	bytes    map[string]int64 // by target
	failures map[string]int
}

// NewChecker returns a Checker.
func (s *Service) NewChecker() *Checker { return &Checker{s, map[string]int64{}, map[string]int{}} }

// Check asks the remote tier for a blob. It downloads and authenticates the blob if deep is set, or if the blob is in
// the random sample. An error of the kind errs.Corrupt means that the tier has lost the blob.
func (c *Checker) Check(ctx context.Context, of Name, id rows.VersionID, ref blobref.Ref, deep bool) (err error) {
	var p piece
	if _, err := c.get(ctx, c.shardOf(of), rowKey(tagPiece, id[:], ref.ID[:]), &p); err != nil {
		return err
	}
	if c.failures[p.Target] >= maxFailures {
		return unavailable(errors.New("the target " + p.Target + " has failed repeatedly"))
	}
	if c.bytes[p.Target] == 0 {
		if c.bytes[p.Target], err = c.sum(ctx, rowKey(tagBytes, []byte(p.Target))); err != nil {
			return err
		}
	}
	r, err := c.Open(ctx, of, id, ref, ref.Size)
	if err != nil {
		return err
	}
	defer r.Close()
	err = r.checkLength()
	if err == nil && (deep || rand.Int64N(max(c.bytes[p.Target], 1)) < sampleBytes) {
		_, err = r.WriteRange(ctx, io.Discard, 0, ref.Size)
	}
	c.failures[p.Target]++
	if err == nil || errs.KindOf(err) == errs.Corrupt {
		c.failures[p.Target] = 0
	}
	return err
}

// checkLength asks for the last byte. Unlike a listing, that also shows that the tier allows reading.
func (r *Reader) checkLength() error {
	stream, err := r.bucket.Get(r.ctx, r.object, sealedSize(r.end)-1, 1)
	if errors.Is(err, fs.ErrNotExist) {
		return r.damaged(err)
	} else if err != nil {
		return unavailable(err)
	}
	defer stream.Close()
	_, err = io.CopyN(io.Discard, stream, 1)
	return err
}
