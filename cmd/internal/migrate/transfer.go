package migrate

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/core/s3/object"
)

const (
	smallBody   = 256 << 10 // objects up to this size are sent in batches
	batchWeight = adminapi.MaxImportBytes / 2
	maxFailures = 100 // see engine.failures
)

// change is the operation to apply to one version in the target. An empty Action means that the version is up to date.
type change struct {
	object.ImportInput
	body          []byte
	notes         []string
	metadataBytes int
}

// weight estimates the change's share of batchWeight, which keeps a batch within the target's size and count limits.
func (ch *change) weight() int {
	const escaped = len(`\u003c`) // worst-case JSON encoding of one byte
	return batchWeight/adminapi.MaxImportVersions + len(ch.body) + 32*len(ch.Parts) + escaped*ch.metadataBytes
}

// copy syncs one version to the target. It uploads large objects directly, and sends other changes to small to be
// batched.
func (c *bucketCopy) copy(ctx context.Context, t *task, small chan<- *change) error {
	var read atomic.Int64
	// Reads advance the progress as they go. Correct it for bytes that were skipped or read twice.
	defer func() { c.run.Advance(1, t.version.Size-read.Load()) }()
	// Retry repeats after source failures, and callTarget after target failures.
	ch, err := Retry(ctx, func() (ch *change, err error) {
		_, unavailable := callTarget(ctx, func() (any, error) {
			if ch, err = c.attempt(ctx, t, &read); errors.Is(err, errUpload) {
				return nil, err
			}
			return nil, nil
		})
		return ch, cmp.Or(unavailable, err)
	})
	if !Transient(err) {
		c.failures.Store(0)
	} else if c.failures.Add(1) >= maxFailures {
		// Abort only if the source itself is down. A series of corrupt objects must not stop the run.
		if _, down := c.from.Buckets(ctx); down != nil {
			return fmt.Errorf("%w: %v", errSourceDown, down)
		}
		c.failures.Store(0)
	}
	if err != nil || ch == nil {
		return c.report(ctx, "object", c.label(t.name), err)
	}
	return push(ctx, small, ch)
}

// errUpload marks an error of the target during an attempt. The next attempt must read the source again.
var errUpload = errors.New("storing the version")

// attempt tries once to sync a version. It returns the change if it still has to be sent in a batch, and otherwise nil.
// It adds the number of data bytes read to read.
func (c *bucketCopy) attempt(ctx context.Context, t *task, read *atomic.Int64) (*change, error) {
	switch {
	// An earlier run copied this version. Compare hashes without reading its data.
	case t.have.Source == c.run.source:
		ch, _, err := c.open(ctx, t, false)
		if err != nil {
			return nil, err
		}
		if ch.Content == t.have.Content {
			ch.Action, ch.Verified = object.ImportUpdate, t.have.Verified
			if ch.Metadata != t.have.Metadata {
				return ch, nil
			}
			ch.Action = ""
			c.record(ch, adminapi.ImportResult{Verified: ch.Verified})
			return nil, nil
		}
	// A nonzero Order means that the target has this version.
	case t.have.Order != 0 && !c.Overwrite:
		return nil, errors.New("the target has an object that is not from this source; --overwrite replaces it")
	}
	ch, stream, err := c.open(ctx, t, !c.run.DryRun)
	if stream != nil {
		defer stream.Close()
	}
	// Delete markers and dry runs have no data to read.
	if err != nil || stream == nil {
		return ch, err
	}
	body := &sizedBody{from: c.run.Reader(ctx, stream), left: ch.Size, read: read}
	if ch.Size <= smallBody {
		ch.body = make([]byte, ch.Size+1) // read to EOF, where the source may report corruption
		n, _ := io.ReadFull(body, ch.body)
		ch.body = ch.body[:n]
		return ch, body.end()
	}
	results, err := c.to.Admin.ImportVersions(ctx, c.bucket.Name, []*object.ImportInput{&ch.ImportInput}, body)
	if failure := body.end(); failure != nil {
		return nil, failure
	} else if err != nil {
		return nil, fmt.Errorf("%w: %w", errUpload, err)
	}
	c.record(ch, results[0])
	return nil, nil
}

// open returns the change that puts a version. The caller closes the body, even after an error.
func (c *bucketCopy) open(ctx context.Context, t *task, body bool) (_ *change, _ io.ReadCloser, err error) {
	o := &Object{}
	if !t.version.Marker {
		if o, err = t.version.Open(ctx, body); err != nil {
			return nil, nil, err
		}
	}
	ch := &change{ImportInput: object.ImportInput{
		VersionName: t.name, Action: object.ImportPut, Overwrite: c.Overwrite, Order: t.order,
		Modified: t.version.Modified.UTC(), Marker: t.version.Marker, OpaqueETag: c.OpaqueETags || o.OpaqueETag,
	}}
	ch.Source, ch.Account = c.run.source, c.to.Account
	return ch, o.Body, ch.describe(o)
}

// sizedBody fails unless a body has its declared size, and distinguishes source errors from target errors.
type sizedBody struct {
	from io.Reader
	read *atomic.Int64

	mu    sync.Mutex // net/http may still be reading when a request has failed
	left  int64
	err   error
	ended bool
}

func (b *sizedBody) Read(p []byte) (n int, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ended {
		return 0, io.ErrClosedPipe
	}
	n, err = b.from.Read(p)
	b.read.Add(int64(n))
	if b.left -= int64(n); b.left < 0 || b.left > 0 && err == io.EOF {
		err = errors.New("the object data does not have the size that the source declared")
	}
	if err != nil && err != io.EOF {
		n, b.err, b.ended = 0, err, true
	}
	return n, err
}

// end prevents further reads and returns the source's read error, if any.
func (b *sizedBody) end() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.ended = true
	return b.err
}

// store sends a batch to the target.
func (c *bucketCopy) store(ctx context.Context, batch []*change) error {
	inputs, bodies := make([]*object.ImportInput, len(batch)), make([][]byte, len(batch))
	for i, ch := range batch {
		inputs[i], bodies[i] = &ch.ImportInput, ch.body
	}
	results, err := callTarget(ctx, func() ([]adminapi.ImportResult, error) {
		if c.run.DryRun {
			return make([]adminapi.ImportResult, len(batch)), nil
		}
		return c.to.Admin.ImportVersions(ctx, c.bucket.Name, inputs, bytes.NewReader(bytes.Join(bodies, nil)))
	})
	for i, result := range results {
		c.record(batch[i], result)
	}
	return err
}

// record adds the outcome of a change to the report.
func (c *bucketCopy) record(ch *change, result adminapi.ImportResult) {
	run := c.run
	switch {
	case result.Refused != "" && ch.Action == object.ImportDelete:
		run.Skip("deletion", c.label(ch.VersionName), result.Refused)
		return
	case result.Refused != "":
		run.Skip("object", c.label(ch.VersionName), result.Refused)
		return
	case ch.Action == object.ImportDelete:
		run.Work("versions deleted", 1)
		return
	case ch.Action == object.ImportUpdate:
		run.Work("versions updated", 1)
	case ch.Action == object.ImportPut && ch.Marker:
		run.Work("delete markers copied", 1)
	case ch.Action == object.ImportPut:
		run.Work("versions copied", 1)
		run.Work("bytes copied", ch.Size)
	}
	if ch.Marker {
		run.Count("delete markers", 1)
		return
	}
	run.Count("versions", 1)
	run.Count("bytes", ch.Size)
	if result.Verified && !run.DryRun {
		run.Count("versions verified by checksum", 1)
	} else if !run.DryRun {
		run.Count("versions verified by size only", 1)
		ch.notes = append(ch.notes, "verified by size only: the source has no checksum of the content")
	}
	for _, note := range ch.notes {
		run.Note("object", c.label(ch.VersionName), note)
	}
}
