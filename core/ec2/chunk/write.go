package chunk

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

// Block is a block of a disk.
type Block struct {
	Index int64
	Data  []byte // Size bytes, or nil for zeros
}

// writeAtOnce is how many blocks Import and Copy keep in memory and write with one commit.
const writeAtOnce = 32

// errReleased means that a chunk or an object was deleted between its lookup and the commit.
var errReleased = errors.New("chunk: released during a write")

// maxUploads limits how many times Write uploads its blocks if their chunks are released meanwhile.
const maxUploads = 64

// Write sets blocks of an open map (a snapshot's writable block list) atomically. It uploads the blocks whose content
// is not stored yet or is damaged, which repairs all maps with that content.
func (s *Store) Write(ctx context.Context, id string, k Key, blocks ...Block) (err error) {
	if s.remote != nil {
		return s.remote.Write(ctx, id, blocks)
	}
	hashes, content := map[int64]Hash{}, map[Hash][]byte{}
	for _, b := range slices.Backward(blocks) { // the last block with an index wins
		if b.Index < 0 || b.Data != nil && len(b.Data) != Size {
			return fmt.Errorf("chunk: block %d of %d bytes", b.Index, len(b.Data))
		}
		if _, ok := hashes[b.Index]; !ok {
			h := k.hash(b.Data)
			hashes[b.Index], content[h] = h, b.Data
		}
	}
	// The zero Hash stands for a block of zeros, which is not stored.
	delete(content, Hash{})
	damaged, err := s.verify(ctx, k, content)
	if err != nil {
		return err
	}
	for range maxUploads {
		var objects map[Hash]string
		if objects, err = s.upload(ctx, id, k, content, damaged); err == nil {
			err = s.update(ctx, func(t *tx) { t.link(id, hashes, objects, damaged) })
		}
		if err != nil {
			err = errors.Join(err, s.abandon(ctx, objects))
		}
		if !errors.Is(err, errReleased) {
			break
		}
	}
	return err
}

// upload stores the content that no intact chunk holds, and returns the names of the objects, even after an error. The
// objects are recorded as garbage first, so that a crash leaves no untracked object.
func (s *Store) upload(
	ctx context.Context, id string, k Key, content map[Hash][]byte, damaged map[Hash]string,
) (objects map[Hash]string, err error) {
	err = s.update(ctx, func(t *tx) {
		t.require(id, open)
		objects = map[Hash]string{}
		for h := range content {
			if have := t.object(h); have == "" || have == damaged[h] {
				objects[h] = rand.Text()
				t.set(rowGarbage+objects[h], id)
			}
		}
	})
	if err != nil {
		return nil, err
	}
	var g errgroup.Group
	g.SetLimit(parallel)
	for h, object := range objects {
		g.Go(func() error {
			body, err := s.encode(k, h, content[h])
			if err != nil {
				return err
			}
			return s.objects.Put(ctx, objectPrefix+object, bytes.NewReader(body), int64(len(body)))
		})
	}
	return objects, g.Wait()
}

// link creates chunks from uploaded objects and enters blocks into a map.
func (t *tx) link(id string, hashes map[int64]Hash, objects, damaged map[Hash]string) {
	t.require(id, open)
	for h, object := range objects {
		switch {
		// Garbage collection has claimed the uploaded object.
		case t.get(rowGarbage+object) != id:
			t.fail(errReleased)
		// Swap the new object in for the corrupt one, keeping the reference count.
		case damaged[h] != "" && t.object(h) == damaged[h]:
			n, _ := t.count(chunkRow(h), 0)
			t.set(rowGarbage+damaged[h], noMap)
			t.set(rowGarbage+object, "")
			t.set(chunkRow(h), counted(n, object))
		case t.get(chunkRow(h)) != "": // another write was faster
			t.set(rowGarbage+object, noMap)
		default:
			t.set(rowGarbage+object, "")
			// replacePage adds the references below.
			t.set(chunkRow(h), counted(0, object))
		}
	}
	pages := map[string]*page{}
	for index, h := range hashes {
		if h != (Hash{}) && t.get(chunkRow(h)) == "" {
			t.fail(errReleased)
		}
		row := mapRow(id, index/pageBlocks)
		if pages[row] == nil {
			pages[row] = t.page(t.get(row))
		}
		pages[row][index%pageBlocks] = h
	}
	var released []Hash
	for row, p := range pages {
		released = append(released, t.replacePage(row, p)...)
	}
	t.countChunks(-1, released...)
}

// abandon marks the objects of a failed write as garbage again, because garbage collection may have processed them
// before they were uploaded.
func (s *Store) abandon(ctx context.Context, objects map[Hash]string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	return s.update(ctx, func(t *tx) {
		for h, object := range objects {
			if !strings.HasSuffix(t.get(chunkRow(h)), object) {
				// a commit of unknown outcome may have linked the object
				t.set(rowGarbage+object, noMap)
			}
		}
	})
}

// Progress is called periodically with the percentage of a task that is done. An error ends the task.
type Progress func(percent int) error

// Import writes blocks of a disk to an open map. blocks yields their indexes, each with whether the block has to be
// read; the other blocks are zeros. Import iterates over blocks twice.
func (s *Store) Import(
	ctx context.Context, id string, k Key, disk io.ReaderAt, blocks iter.Seq2[int64, bool], progress Progress,
) error {
	total, done := 0, 0
	for range blocks {
		total++
	}
	buffer := make([]byte, min(total, writeAtOnce)*Size)
	var batch []Block
	for index, read := range blocks {
		b := Block{Index: index}
		if read {
			b.Data = buffer[len(batch)*Size:][:Size]
			n, err := disk.ReadAt(b.Data, index*Size)
			if err != nil && !errors.Is(err, io.EOF) {
				return err
			}
			clear(b.Data[n:])
		}
		batch = append(batch, b)
		if done++; len(batch) < writeAtOnce && done < total {
			continue
		}
		if err := s.Write(ctx, id, k, batch...); err != nil {
			return err
		}
		if err := progress(100 * done / total); err != nil {
			return err
		}
		batch = batch[:0]
	}
	return nil
}

// Copy creates an open map with the blocks of the sealed map from. With the same key it moves no data.
func (s *Store) Copy(ctx context.Context, id string, k Key, from string, fromKey Key) error {
	if k == fromKey {
		return s.Create(ctx, id, from)
	}
	if err := s.Create(ctx, id, ""); err != nil {
		return err
	}
	return s.each(ctx, from, fromKey, func(batch []Block) error { return s.Write(ctx, id, k, batch...) })
}
