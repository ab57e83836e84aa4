// Package devicetest contains the tests that every implementation of [blobpool.Device] must pass. They show what the
// pool and the repairer rely on. They need only a function that puts the implementation in front of a local device.
package devicetest

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

// Run runs all tests. connect returns the implementation under test for a new local device, which Run closes.
func Run(t *testing.T, connect func(*testing.T, blobpool.Device) blobpool.Device) {
	for name, test := range map[string]func(*fixture){
		"read": testRead, "write": testWrite, "list and delete": testList, "damage": testDamage,
		"fragments": testFragments,
	} {
		t.Run(name, func(t *testing.T) {
			f := &fixture{T: t, ctx: t.Context(), dir: t.TempDir()}
			// A negative Reserve keeps no disk space free.
			local, err := blobpool.OpenLocal(f.ctx, blob.Options{Dir: f.dir, Device: 7, Reserve: -1})
			f.want("OpenLocal", err, nil)
			t.Cleanup(func() { _ = local.Close() })
			f.dev = connect(t, local)
			test(f)
		})
	}
}

type fixture struct {
	*testing.T
	ctx context.Context
	dir string
	dev blobpool.Device
}

func (f *fixture) want(call string, got, want error) {
	f.Helper()
	if !errors.Is(got, want) {
		f.Fatalf("%s: got error %v, want %v", call, got, want)
	}
}

// write returns the first error of Create, Write and Commit. An implementation may report a refusal at any of them.
func (f *fixture) write(ref blobref.Ref, body []byte) error {
	ctx, cancel := context.WithCancel(f.ctx)
	w, err := f.dev.Create(ctx, ref, blobref.BackRef("row"))
	// The writer must outlive the context of Create.
	cancel()
	if err != nil {
		return err
	}
	defer w.Abort()
	if _, err := w.Write(body); err != nil {
		return err
	}
	return w.Commit(f.ctx)
}

func (f *fixture) put(p blobref.Partition, size int64) (blobref.Ref, []byte) {
	ref, body := blobref.Ref{ID: blobref.NewID(), Partition: p, Size: size}, make([]byte, size)
	rand.Read(body)
	f.want("write", f.write(ref, body), nil)
	return ref, body
}

func (f *fixture) open(ref blobref.Ref) blobpool.DeviceReader {
	ctx, cancel := context.WithCancel(f.ctx)
	defer cancel()
	r, err := f.dev.Open(ctx, ref)
	f.want("Open", err, nil)
	f.Cleanup(func() { _ = r.Close() })
	return r
}

func (f *fixture) wantAbsent(ref blobref.Ref) {
	f.Helper()
	_, err := f.dev.Open(f.ctx, ref)
	f.want("Open", err, blob.ErrNotFound)
	_, err = f.dev.Stat(f.ctx, ref)
	f.want("Stat", err, blob.ErrNotFound)
	f.want("Verify", f.dev.Verify(f.ctx, ref, nil), blob.ErrNotFound)
}

func testRead(f *fixture) {
	for _, size := range []int64{0, 1, 64 << 10, 3<<20 + 1} {
		ref, body := f.put(1, size)
		if in, err := f.dev.Stat(f.ctx, ref); err != nil || in.Ref != ref || string(in.Owner) != "row" ||
			in.Created.IsZero() {
			f.Errorf("Stat = %+v, %v; want %v with its back reference and time", in, err, ref)
		}
		r := f.open(ref)
		for _, off := range []int64{0, size / 3, size} {
			var got bytes.Buffer
			if n, err := r.WriteRange(f.ctx, &got, off, size-off); err != nil || n != size-off ||
				!bytes.Equal(got.Bytes(), body[off:]) {
				f.Errorf("WriteRange from %d of %d = %d, %v; want the rest of the body", off, size, n, err)
			}
			p := make([]byte, size+1)
			if n, err := r.ReadAt(p, off); err != io.EOF || !bytes.Equal(p[:n], body[off:]) {
				f.Errorf("ReadAt %d of %d = %d, %v; want the rest of the body and EOF", off, size, n, err)
			}
		}
	}
}

func testWrite(f *fixture) {
	ref, body := f.put(1, 1<<20)
	f.want("second write", f.write(ref, body), blob.ErrExists)
	for _, wrong := range [][]byte{body[1:], append(body, 0)} {
		ref.ID = blobref.NewID()
		f.want("write of another size", f.write(ref, wrong), blob.ErrSize)
		f.wantAbsent(ref)
	}
	ref.ID = blobref.NewID()
	w, err := f.dev.Create(f.ctx, ref, nil)
	f.want("Create", err, nil)
	_, err = w.Write(body)
	f.want("Write", err, nil)
	f.wantAbsent(ref)
	w.Abort()
	f.want("Commit after Abort", w.Commit(f.ctx), blob.ErrClosed)
	f.wantAbsent(ref)
}

func testList(f *fixture) {
	var refs [4]blobref.Ref
	for p := range refs {
		refs[p], _ = f.put(blobref.Partition(p), 10)
	}
	list := func(from, to blobref.Partition, want []blobref.Ref) {
		var got []blobref.Ref
		err := f.dev.Each(f.ctx, from, to, func(in blob.Info) error { got = append(got, in.Ref); return nil })
		if err != nil || !slices.Equal(got, want) {
			f.Errorf("Each(%d, %d) = %v, %v; want %v", from, to, got, err, want)
		}
	}
	list(1, 3, refs[1:3])
	for _, count := range []uint32{1, 2, 7} {
		var got []blobref.Ref
		for i := range count {
			s := blob.Slice{Partition: refs[1].Partition, Index: i, Count: count}
			err := f.dev.EachOf(f.ctx, s, func(in blob.Info) error { got = append(got, in.Ref); return nil })
			f.want("EachOf", err, nil)
		}
		if !slices.Equal(got, refs[1:2]) {
			f.Errorf("the %d slices of a partition have %v, want %v", count, got, refs[1:2])
		}
	}
	f.want("Each that is stopped", f.dev.Each(f.ctx, 0, 0, func(blob.Info) error { return io.ErrNoProgress }),
		io.ErrNoProgress)
	for range 2 {
		f.want("Delete", f.dev.Delete(f.ctx, refs[:2]...), nil)
	}
	f.wantAbsent(refs[0])
	list(0, 0, refs[2:])
}

func testDamage(f *fixture) {
	const at = 700 << 10
	ref, body := f.put(1, 1<<20)
	segments, _ := filepath.Glob(filepath.Join(f.dir, "segments", "*"))
	data, err := os.ReadFile(segments[0])
	f.want("reading the segment", err, nil)
	data[bytes.Index(data, body[at:at+32])] ^= 1
	f.want("damaging the segment", os.WriteFile(segments[0], data, 0o600), nil)

	var got bytes.Buffer
	n, err := f.open(ref).WriteRange(f.ctx, &got, 0, ref.Size)
	if n > at || !bytes.Equal(got.Bytes(), body[:n]) {
		f.Errorf("WriteRange = %d and wrote %d bytes; want only bytes before the damage at %d", n, got.Len(), at)
	}
	for call, err := range map[string]error{"WriteRange": err, "Verify": f.dev.Verify(f.ctx, ref, nil)} {
		if ce, ok := errors.AsType[*blob.CorruptError](err); !ok || ce.Device != f.dev.ID() || ce.Ref != ref {
			f.Errorf("%s: got error %v, want a CorruptError that names the blob and the device", call, err)
		}
	}
	f.want("Quarantine", f.dev.Quarantine(f.ctx, ref), nil)
	f.wantAbsent(ref)
	f.want("write after Quarantine", f.write(ref, body), nil)
	f.want("Verify of the new replica", f.dev.Verify(f.ctx, ref, nil), nil)
}

// testFragments stores a replica and two fragments of a blob side by side, as a conversion does.
func testFragments(f *fixture) {
	whole := blobref.Ref{ID: blobref.NewID(), Partition: 3, Size: blobref.MinCoded + 1}
	code := blobref.Code{Data: 4, Parity: 2}
	refs := []blobref.Ref{whole, whole.FragmentRef(code, 0), whole.FragmentRef(code, 5)}
	has := func(want ...blobref.Ref) {
		f.Helper()
		found, err := f.dev.Find(f.ctx, whole)
		f.want("Find", err, nil)
		// Digests also fences the device at ring version 5.
		digests, err := f.dev.Digests(f.ctx, 5)
		f.want("Digests", err, nil)
		if len(found) != len(want) || len(digests) != len(want) {
			f.Fatalf("found %v with the digests %v, want %v", found, digests, want)
		}
		for i, ref := range want {
			g := blob.Group{Partition: 3, Large: true, Fragment: ref.Fragment}
			g.Fragment.Padding = 0
			var last bytes.Buffer
			f.want("ReadRange", blobpool.ReadRange(f.ctx, f.dev, ref, &last, ref.Size-1, 1), nil)
			if found[i].Ref != ref || digests[g] != (blob.Digest{IDs: whole.ID, Blobs: 1, Bytes: whole.Size}) ||
				int(last.Bytes()[0]) != slices.Index(refs, ref) {
				f.Fatalf("found %v with the digest %v and the byte %v, want %v", found[i].Ref, digests[g], &last, ref)
			}
		}
	}
	for i, ref := range refs {
		f.want("write", f.write(ref, bytes.Repeat([]byte{byte(i)}, int(ref.Size))), nil)
		has(refs[:i+1]...)
	}
	f.want("DeleteSurplus with an older ring", f.dev.DeleteSurplus(f.ctx, 4, whole), blob.ErrFenced)
	has(refs...)
	f.want("DeleteSurplus", f.dev.DeleteSurplus(f.ctx, 5, whole), nil)
	has(refs[1:]...)
	f.want("Delete", f.dev.Delete(f.ctx, whole), nil)
	has()
}
