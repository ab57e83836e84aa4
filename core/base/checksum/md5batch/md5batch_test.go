package md5batch_test

import (
	"crypto/md5"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/aureole-cloud/aureole/core/base/checksum/md5batch"
)

// compare writes pieces of random sizes to the streams in turn, and compares their sums with those of crypto/md5.
func compare(t *testing.T, q *md5batch.Queue, seed byte, streams int) {
	source := rand.NewChaCha8([32]byte{seed})
	random := rand.New(source)
	digests, written, buffers := make([]*md5batch.Digest, streams), make([][]byte, streams), make([][]byte, streams)
	for i := range digests {
		digests[i], buffers[i] = md5batch.New(), make([]byte, 150_000)
	}
	for range 6 {
		for i, d := range digests {
			d.Wait()
			p := buffers[i][:random.IntN(len(buffers[i]))]
			source.Read(p)
			d.Start(q, p)
			written[i] = append(written[i], p...)
			if random.IntN(10) == 0 {
				d.Reset()
				written[i] = nil
			}
		}
	}
	for i, d := range digests {
		if got, want := [md5.Size]byte(d.Sum(nil)), md5.Sum(written[i]); got != want {
			t.Errorf("seed %d, stream %d of %d, %d bytes: %x, want %x", seed, i, streams, len(written[i]), got, want)
		}
	}
}

func TestBatchesOfEverySize(t *testing.T) {
	for streams := range 20 {
		compare(t, new(md5batch.Queue), byte(streams), streams)
	}
}

func TestConcurrentStreams(t *testing.T) {
	var q md5batch.Queue
	var wg sync.WaitGroup
	for seed := range byte(40) {
		wg.Go(func() { compare(t, &q, seed, 1) })
	}
	wg.Wait()
}

func BenchmarkStreams(b *testing.B) {
	for _, streams := range []int{1, 2, 4, 8} {
		b.Run(fmt.Sprint(streams), func(b *testing.B) {
			const size = 512 << 10
			var q md5batch.Queue
			data := map[*md5batch.Digest][]byte{}
			for range streams {
				data[md5batch.New()] = make([]byte, size)
			}
			b.SetBytes(int64(streams * size))
			for b.Loop() {
				for d, p := range data {
					d.Start(&q, p)
				}
				for d := range data {
					d.Wait()
				}
			}
		})
	}
}
