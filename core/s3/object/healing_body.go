package object

import (
	"context"
	"io"

	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/s3/object/collector"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
)

// healingBody reads a range of a version that is stored in blobs. If data is lost, it waits for the repair, and
// continues at the same offset. It does that once, because a repair covers the whole version. It must not be used by
// several goroutines at once.
type healingBody struct {
	Body
	reader *reader
	ctx    context.Context
	bucket *bucket
	item   collector.Item
	key    *kms.DataKey // nil if the version is not encrypted

	offset, end int64 // of the plaintext that remains to be returned
	healed      bool
}

// openHealing is like dataStore.openBody, and returns a healingBody.
func (rd *reader) openHealing(
	ctx context.Context, b *bucket, key string, f found, m *rows.Manifest, data *kms.DataKey, offset, length int64,
) (_ Body, err error) {
	h := &healingBody{
		reader: rd, ctx: ctx, bucket: b, item: collector.Item{BucketID: b.ID, Key: key, ID: f.ID}, key: data,
		offset: offset, end: offset + length,
	}
	h.Body, err = rd.bodies.openBody(ctx, b, key, f.record, m, data, offset, length)
	if err != nil && !h.heal(err) {
		return nil, err
	}
	h.ctx = context.WithoutCancel(ctx) // a body remains readable after ctx is done
	return h, nil
}

// heal reports whether the read can continue after err. If it cannot, err is still the best explanation.
func (h *healingBody) heal(err error) bool {
	rd := h.reader
	if h.healed || !rd.bodies.repairs.await(h.ctx, h.item, err) {
		return false
	}
	h.healed = true
	// The repair of a tiered version gives it new blobs.
	f, err := rd.index.findID(h.ctx, h.bucket, h.item.Key, h.item.ID.String(), h.item.ID)
	if err != nil {
		return false
	}
	var m *rows.Manifest
	if f.Is(rows.FlagManifest) {
		if m, err = rd.index.manifestOf(h.ctx, h.bucket, h.item.Key, f.ID); err != nil {
			return false
		}
	}
	rest, err := rd.bodies.openBody(h.ctx, h.bucket, h.item.Key, f.record, m, h.key, h.offset, h.end-h.offset)
	if err != nil {
		return false
	}
	if h.Body != nil {
		h.Body.Close() // it has already failed
	}
	h.Body = rest
	return true
}

// Read implements Body.
func (h *healingBody) Read(p []byte) (int, error) {
	n, err := h.Body.Read(p)
	h.offset += int64(n)
	if err != nil && h.heal(err) {
		if n > 0 {
			return n, nil
		}
		return h.Read(p)
	}
	return n, err
}

// WriteTo implements Body.
func (h *healingBody) WriteTo(w io.Writer) (int64, error) {
	n, err := h.Body.WriteTo(w)
	h.offset += n
	if err != nil && h.heal(err) {
		more, err := h.WriteTo(w)
		return n + more, err
	}
	return n, err
}
