package hostapi

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"strings"

	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// Client makes the calls of a compute-only host. It is safe for concurrent use.
type Client struct {
	Host  string
	Store *cluster.Store
	// Call calls the nodes that have the metadata store until one responds. Bulk does the same for large and slow
	// calls.
	Call, Bulk peer.Transport
}

// report sends a report with the current revision of its subject's row, and retries if that revision turns out to be
// outdated.
func (c *Client) report(ctx context.Context, of subject, r *Report) (out Outcome, err error) {
	row := of.row(c.Host, r)
	r.Text = clip(r.Text)
	r.Observation.Text = clip(r.Observation.Text)
	for range controlstore.MaxAttempts {
		// Some kinds of report depend on no single row.
		if row != nil {
			v, err := c.Store.Get(kv.AllowStale(ctx, true), kv.Control, row)
			if records.IgnoreNotFound(err) != nil {
				return out, controlstore.Failed("hostapi.report", err)
			}
			r.Revision = v.Revision
		}
		out, err = result(reportCall().Call(ctx, c.Call, r))
		// Make this host's later reads include the report's commit.
		c.Store.Delegated(out.Index, true)
		if !errors.Is(err, cluster.ErrOutdated) {
			break
		}
	}
	return out, err
}

// notify is like report, but discards the result and succeeds if the subject has left the host.
func (c *Client) notify(ctx context.Context, of subject, r *Report) error {
	if _, err := c.report(ctx, of, r); !errors.Is(err, errNotOwn) {
		return err
	}
	return nil
}

func clip(text string) string {
	if len(text) <= maxText/4 { // leaves room for JSON to expand each invalid UTF-8 byte to three
		return text
	}
	return strings.ToValidUTF8(text[:maxText/4], "")
}

func (c *Client) read(ctx context.Context, kind, id string, number int64) (Outcome, error) {
	return result(readCall().Call(ctx, c.Bulk, &Transfer{Kind: kind, ID: id, Number: number}))
}

func (c *Client) upload(ctx context.Context, r *Transfer) (Outcome, error) {
	return result(uploadCall().Call(ctx, c.Bulk, r))
}

// Get implements imagecache.Objects.
// The first response has the size of the file in Number.
func (c *Client) Get(ctx context.Context, key string) (body io.ReadCloser, size int64, err error) {
	first, err := c.read(ctx, readFile, key, 0)
	if err != nil {
		return nil, 0, err
	}
	return io.NopCloser(&file{size: first.Number, chunk: first.Data, next: func(offset int64) ([]byte, error) {
		out, err := c.read(ctx, readFile, key, offset)
		return out.Data, err
	}}), first.Number, nil
}

// file reads a file piece by piece.
type file struct {
	offset, size int64
	chunk        []byte // begins at offset
	next         func(offset int64) ([]byte, error)
}

func (f *file) Read(p []byte) (n int, err error) {
	if f.offset >= f.size {
		return 0, io.EOF
	}
	if len(f.chunk) == 0 {
		if f.chunk, err = f.next(f.offset); len(f.chunk) == 0 {
			return 0, cmp.Or(err, io.ErrUnexpectedEOF)
		}
	}
	n = copy(p, f.chunk)
	f.chunk, f.offset = f.chunk[n:], f.offset+int64(n)
	return n, nil
}

// Chunks implements chunk.Remote.
type Chunks struct{ Client *Client }

// Stored implements chunk.Remote.
func (c Chunks) Stored(ctx context.Context, id string, index int64) (chunk.Hash, []byte, error) {
	out, err := c.Client.read(ctx, readStored, id, index)
	return out.Hash, out.Data, err
}

// Read implements chunk.Remote.
func (c Chunks) Read(ctx context.Context, id string, index int64) ([]byte, error) {
	out, err := c.Client.read(ctx, readBlock, id, index)
	return out.Data, err
}

// Blocks implements chunk.Remote.
func (c Chunks) Blocks(ctx context.Context, id string, from int64) ([]int64, error) {
	out, err := c.Client.read(ctx, readList, id, from)
	return out.Blocks, err
}

// Start implements chunk.Remote.
func (c Chunks) Start(ctx context.Context, id, parent string) (hasParent bool, err error) {
	out, err := c.Client.upload(ctx, &Transfer{Kind: uploadStart, ID: id, Text: parent})
	return out.Flag, err
}

// Damaged implements chunk.Remote.
func (c Chunks) Damaged(ctx context.Context, id string) ([]int64, error) {
	out, err := c.Client.upload(ctx, &Transfer{Kind: uploadDamaged, ID: id})
	return out.Blocks, err
}

// Write implements chunk.Remote. It is not atomic, and the indexes of the blocks must differ.
func (c Chunks) Write(ctx context.Context, id string, blocks []chunk.Block) error {
	r := Transfer{Kind: uploadWrite, ID: id}
	for n, b := range blocks {
		if bytes.Count(b.Data, []byte{0}) == len(b.Data) {
			r.Zeros = append(r.Zeros, b.Index)
		} else {
			r.Blocks, r.Data = append(r.Blocks, b.Index), append(r.Data, b.Data...)
		}
		if len(r.Blocks) < blocksPerCall && len(r.Blocks)+len(r.Zeros) < indexesPerCall && n+1 < len(blocks) {
			continue
		}
		if _, err := c.Client.upload(ctx, &r); err != nil {
			return err
		}
		r.Blocks, r.Zeros, r.Data = nil, nil, r.Data[:0]
	}
	return nil
}
