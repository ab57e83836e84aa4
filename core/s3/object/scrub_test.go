package object_test

import (
	"bytes"
	"context"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

// forgingPeer has the same data for every version. It forges all responses after the first honest ones.
type forgingPeer struct {
	object.RepairPeer
	data   []byte
	honest int
}

func (*forgingPeer) PeerOf(context.Context, string) (string, error) { return "peer", nil }

func (p *forgingPeer) Fetch(_ context.Context, _ string, in *object.FetchInput) (io.ReadCloser, error) {
	data := bytes.Clone(p.data[in.Offset:][:in.Length])
	p.honest--
	// Adding its generator polynomial to the data leaves the default checksum, CRC-64/NVME, unchanged.
	const polynomial = "\x6b\x93\x97\x58\x53\x26\xd9\x34\x01"
	for i := 0; p.honest < 0 && i < len(data)/len(polynomial)*len(polynomial); i++ {
		data[i] ^= polynomial[i%len(polynomial)]
	}
	return io.NopCloser(bytes.NewReader(data)), nil
}

// blobBackup is a backup.
type blobBackup map[blobref.Ref][]byte

func (blobBackup) Select(context.Context, []blobref.Ref) error { return nil }

func (s blobBackup) Open(_ context.Context, ref blobref.Ref) (io.Reader, error) {
	return bytes.NewReader(s[ref]), nil
}

func (w *world) saveBlobs() blobBackup {
	all := blobBackup{}
	testutil.Must(w.t, w.dev.Each(ctx, 0, 0, func(i blob.Info) error { all[i.Ref] = nil; return nil }))
	for ref := range all {
		r := testutil.MustGet(w.pool.Open(ctx, ref))(w.t)
		all[ref] = testutil.MustGet(io.ReadAll(io.NewSectionReader(r, 0, ref.Size)))(w.t)
		testutil.Must(w.t, r.Close())
	}
	return all
}

// loseAndScrub deletes all blobs, and checks that the scrub writes only blobs that are exact and not orphaned.
func (w *world) loseAndScrub(original blobBackup, cfg object.ScrubConfig, wantLost int64) {
	w.t.Helper()
	cfg.Report = func(object.LossCounts) {}
	testutil.Must(w.t, w.Scrubber.Connect(ctx, cfg))
	testutil.Must(w.t, w.pool.Delete(ctx, slices.Collect(maps.Keys(original))...))
	res, now := testutil.MustGet(w.Scrubber.Scrub(ctx))(w.t), w.saveBlobs()
	if res.Lost != wantLost || wantLost == 0 && len(now) != len(original) {
		w.t.Fatalf("the scrub restored %d of %d blobs, want %d losses: %+v", len(now), len(original), wantLost, res)
	}
	for ref, data := range now {
		if !bytes.Equal(data, original[ref]) {
			w.t.Fatalf("the scrub wrote other bytes to the blob %v", ref.ID)
		}
		owner := testutil.MustGet(w.dev.Stat(ctx, ref))(w.t).Owner
		if !testutil.MustGet(w.Collector.Referenced(ctx, owner, ref))(w.t) {
			w.t.Fatalf("garbage collection would delete the repaired blob of %q", owner)
		}
	}
}

func TestScrubWritesNothingThatThePeerHasForged(t *testing.T) {
	for _, method := range []object.EncryptionMethod{object.EncryptNone, object.EncryptS3} {
		for _, size := range []int{3000, 2 * (rows.EncryptedBlock - rows.TagSize), 500_000} {
			w := newWorld(t, smallBlobs, func(c *object.Config) {
				c.DefaultEncryption, c.BlobSize = method, int64(min(size/2, rows.EncryptedBlock))
			})
			w.bucket("bkt")
			data := body(1, size)
			w.put("bkt", "whole", data)
			w.putInParts("parts", data)
			original := w.saveBlobs()
			w.loseAndScrub(original, object.ScrubConfig{Peer: &forgingPeer{data: data}}, 2)
			w.loseAndScrub(original, object.ScrubConfig{Peer: &forgingPeer{data: data, honest: 1}}, 2)
			w.loseAndScrub(original, object.ScrubConfig{Peer: &forgingPeer{data: data, honest: 1000}}, 0)
		}
	}
}

func TestRepairedBlobsBelongToTheirRecords(t *testing.T) {
	w := newWorld(t, smallBlobs)
	w.bucket("bkt")
	w.put("bkt", "small", body(1, 2*blobSize))
	w.put("bkt", "large", body(2, 20*blobSize))
	w.putInParts("parts", body(3, 5*blobSize))
	for _, key := range []string{"small", "large", "parts"} {
		w.annotate("bkt", key, "", "note", strings.Repeat("x", 2*blobSize))
		testutil.Must(t, w.rename(key, key+"-renamed"))
	}
	w.putInParts("source", body(4, 5*blobSize))
	testutil.MustGet(w.Copy(ctx, alice, copyOf("source", "copy")))(t)
	w.deleteKey("source", "")
	testutil.MustGet(w.part("open", w.begin("open", nil), 3, body(5, 2*blobSize)))(t)

	original := w.saveBlobs()
	backups := func(_ context.Context, use func(object.SavedBlobs) bool) error {
		if use(blobBackup{}) { // the newest backup lacks the blobs
			use(original)
		}
		return nil
	}
	w.loseAndScrub(original, object.ScrubConfig{Backups: backups}, 0)
	w.loseAndScrub(original, object.ScrubConfig{}, 8)
	w.deleteKey("copy", "")
	w.loseAndScrub(original, object.ScrubConfig{}, 7)
}
