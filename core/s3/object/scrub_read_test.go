package object_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// slowPeer counts its downloads, each of which takes a while.
type slowPeer struct {
	forgingPeer
	mu      sync.Mutex
	delay   time.Duration
	fetches atomic.Int64
}

func (p *slowPeer) Fetch(ctx context.Context, account string, in *object.FetchInput) (io.ReadCloser, error) {
	p.fetches.Add(1)
	time.Sleep(p.delay)
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.forgingPeer.Fetch(ctx, account, in)
}

// healingWorld runs test in virtual time. The object "bkt/k" has three blobs, and peer is the paired region.
func healingWorld(t *testing.T, method object.EncryptionMethod, peer *slowPeer, test func(*testing.T, *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, smallBlobs, func(c *object.Config) { c.DefaultEncryption, c.BlobSize = method, 1<<20 })
		w.bucket("bkt")
		peer.data = body(1, 5<<19)
		w.put("bkt", "k", peer.data)
		testutil.Must(t, w.Scrubber.Connect(ctx, object.ScrubConfig{Peer: peer, Report: func(object.LossCounts) {}}))
		var running sync.WaitGroup
		defer running.Wait()
		scrubbing, stop := context.WithCancel(ctx)
		defer stop()
		running.Go(func() { w.Scrubber.Run(scrubbing) })
		synctest.Wait()
		test(t, w)
	})
}

func (w *world) loseAllBlobs() {
	testutil.Must(w.t, w.pool.Delete(ctx, slices.Collect(maps.Keys(w.saveBlobs()))...))
}

func (w *world) download(key string) ([]byte, error) {
	res, err := w.Get(ctx, alice, &object.GetInput{Bucket: "bkt", Key: key})
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(res.Body)
	return data, errors.Join(err, res.Body.Close())
}

func TestReadContinuesAfterTheRepairOfAnyBlob(t *testing.T) {
	for _, method := range []object.EncryptionMethod{object.EncryptNone, object.EncryptS3} {
		peer := &slowPeer{forgingPeer: forgingPeer{honest: 1000}, delay: time.Second}
		healingWorld(t, method, peer, func(t *testing.T, w *world) {
			testutil.Must(t, w.rename("k", "renamed"))
			const first, last = 1001, 5<<19 - 1001
			for ref := range w.saveBlobs() {
				for _, wrap := range []func(object.Body) io.Reader{
					func(b object.Body) io.Reader { return b }, // io.Copy uses WriteTo
					func(b object.Body) io.Reader { return struct{ io.Reader }{b} },
				} {
					testutil.Must(t, w.pool.Delete(ctx, ref))
					res := testutil.MustGet(w.Get(ctx, alice, &object.GetInput{Bucket: "bkt", Key: "renamed",
						Range: object.Range{Kind: object.RangeFromTo, First: first, Last: last}}))(t)
					var got bytes.Buffer
					n, err := io.Copy(&got, wrap(res.Body))
					testutil.Must(t, errors.Join(err, res.Body.Close()))
					if n != last+1-first || !bytes.Equal(got.Bytes(), peer.data[first:last+1]) {
						t.Fatalf("method %d: the read returned %d bytes, or wrong ones", method, n)
					}
				}
			}
			w.loseAllBlobs()
			testutil.MustGet(w.Copy(ctx, alice, copyOf("renamed", "copy")))(t)
			if !bytes.Equal(testutil.MustGet(w.download("copy"))(t), peer.data) {
				t.Errorf("method %d: the copy of a repaired object has other data", method)
			}
		})
	}
}

func TestFailedRepairIsNotRepeatedForReads(t *testing.T) {
	peer := &slowPeer{delay: time.Second} // forges everything
	healingWorld(t, object.EncryptNone, peer, func(t *testing.T, w *world) {
		w.loseAllBlobs()
		for _, wantWait := range []time.Duration{time.Second, 0} {
			began := time.Now()
			var readers sync.WaitGroup
			for range 100 {
				readers.Go(func() {
					if data, err := w.download("k"); err == nil || len(data) > 0 {
						t.Errorf("a read returned %d forged bytes, and the error %v", len(data), err)
					}
				})
			}
			readers.Wait()
			if waited := time.Since(began).Truncate(time.Second); waited != wantWait || peer.fetches.Load() != 1 {
				t.Fatalf("after %d downloads in all, reads have waited %v; want one download and %v",
					peer.fetches.Load(), waited, wantWait)
			}
		}
	})
}

func TestReadDoesNotOutwaitASlowRepair(t *testing.T) {
	peer := &slowPeer{forgingPeer: forgingPeer{honest: 1000}, delay: 15 * time.Second}
	healingWorld(t, object.EncryptNone, peer, func(t *testing.T, w *world) {
		w.loseAllBlobs()
		began := time.Now()
		if _, err := w.download("k"); err == nil || time.Since(began).Truncate(time.Second) != 20*time.Second {
			t.Fatalf("the read ended after %v with %v, want an error after 20s", time.Since(began), err)
		}
		time.Sleep(30 * time.Second)
		if !bytes.Equal(testutil.MustGet(w.download("k"))(t), peer.data) || peer.fetches.Load() != 3 {
			t.Errorf("after %d downloads for three blobs, the object has other data", peer.fetches.Load())
		}
	})
}
