package blob

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

// The decoders read data from disks, which may be damaged. They must not panic, and must only accept data that the
// encoders can write. Decoding and encoding again must return the same data.

func FuzzDecodeHeader(f *testing.F) {
	var p [headerSize + 8]byte
	h := header{
		kind: kindBlob, nonce: 5, id: blobref.ID{1, 2}, partition: 9, size: 70_000, created: 12,
		owner: blobref.BackRef("an owner"),
	}
	h.encode(p[:])
	f.Add(p[:])
	f.Add(p[:headerSize])
	p[36] = 1
	f.Add(p[:])
	f.Fuzz(func(t *testing.T, p []byte) {
		if len(p) > headerSize && p[36] == 1 { // so that the fuzzer gets past the magic number and the checksum
			p = bytes.Clone(p)
			binary.LittleEndian.PutUint32(p, regionMagic)
			n := min(int(binary.LittleEndian.Uint16(p[6:])), len(p)-headerSize)
			binary.LittleEndian.PutUint32(p[56:],
				crc32.Update(checksum(p[:56]), castagnoli, p[headerSize:headerSize+n]))
		}
		h, err := decodeHeader(p)
		if err != nil {
			return
		}
		q := make([]byte, h.len())
		h.encode(q)
		p = bytes.Clone(p[:h.len()])
		for _, b := range [][]byte{p, q} { // reserved fields are not preserved, which changes the checksum
			clear(b[36:40])
			clear(b[56:60])
		}
		if !bytes.Equal(q, p) || h.region() < h.len()+h.size || h.region()%pageSize != 0 {
			t.Errorf("%x became %x", p, q)
		}
	})
}

func FuzzDecodeTrailer(f *testing.F) {
	var p [trailerSize]byte
	trailer{nonce: 5, id: blobref.ID{1, 2}, size: 70_000, sum: 77}.encode(p[:])
	f.Add(p[:])
	f.Fuzz(func(t *testing.T, p []byte) {
		tr, err := decodeTrailer(p)
		if err != nil {
			return
		}
		var q [trailerSize]byte
		tr.encode(q[:])
		if !bytes.Equal(q[:], p[:trailerSize]) {
			t.Errorf("%x became %x", p, q)
		}
	})
}

func FuzzDecodeSegmentHeader(f *testing.F) {
	var p [segmentHeaderSize]byte
	segmentHeader{class: large, device: 3, number: 4, nonce: 5, created: 6}.encode(p[:])
	f.Add(p[:])
	f.Fuzz(func(t *testing.T, p []byte) {
		h, err := decodeSegmentHeader(p)
		if err == nil && h.class >= classes {
			t.Errorf("class %d", h.class)
		}
	})
}

func FuzzDecodeIndex(f *testing.F) {
	pl := place{segment: 1, off: pageSize, size: 100, ownerLen: 5, created: 77}
	f.Add(pl.append(nil))
	f.Add(region{name{part: 1, id: blobref.ID{7}}, pl}.append(nil))
	f.Add(segmentRecord{
		state: stateSealed, class: large, nonce: 9, watermark: 8192, end: 8192, live: 4096, blobs: 1,
	}.append(nil))
	f.Add(pageKey(keyTombstone, 3, 8192))
	k := name{3, blobref.ID{4}, blobref.Fragment{Code: blobref.Code{Data: 2, Parity: 1}}}.key()
	f.Add(k[:])
	f.Fuzz(func(t *testing.T, p []byte) {
		if v, err := decodePlace(p); err == nil &&
			(!bytes.Equal(v.append(nil), p) || v.region() <= 0 || v.body() <= 0) {
			t.Errorf("place %x became %x", p, v.append(nil))
		}
		if v, err := decodeRegion(p); err == nil && !bytes.Equal(v.append(nil), p) {
			t.Errorf("region %x became %x", p, v.append(nil))
		}
		if v, err := decodeSegmentRecord(p); err == nil && !bytes.Equal(v.append(nil), p) {
			t.Errorf("segment record %x became %x", p, v.append(nil))
		}
		if n, off, err := decodePageKey(keyTombstone, p); err == nil && !bytes.Equal(pageKey(keyTombstone, n, off), p) {
			t.Errorf("page key %x", p)
		}
		if n, err := decodeBlobKey(p); err == nil {
			if k := n.key(); !bytes.Equal(k[:], p) {
				t.Errorf("blob key %x", p)
			}
		}
	})
}

func FuzzDecodeDevice(f *testing.F) {
	f.Add([]byte(`{"format": 1, "device": 7, "created": "2026-01-01T00:00:00Z"}`))
	f.Add([]byte(`{"format": 3}`))
	f.Fuzz(func(t *testing.T, p []byte) {
		if j, err := decodeDevice(p); err == nil && (j.Device == 0 || j.Format > dirFormat) {
			t.Errorf("%s accepted as %+v", p, j)
		} else if err != nil && !errors.Is(err, errFormat) && !errors.Is(err, ErrNewerFormat) {
			t.Errorf("decodeDevice(%q): %v, want errFormat or ErrNewerFormat", p, err)
		}
	})
}

func garbageSegments() [][]byte {
	seg := make([]byte, 3*pageSize)
	segmentHeader{device: 1, number: 1, nonce: 5}.encode(seg)
	h := header{kind: kindBlob, nonce: 5, id: blobref.ID{1}, size: 0}
	h.encode(seg[pageSize:])
	trailer{nonce: 5, id: h.id}.encode(seg[pageSize+headerSize:])
	huge := bytes.Clone(seg)
	h.size = maxBody
	h.encode(huge[2*pageSize:])
	return [][]byte{
		seg, huge, seg[:pageSize+headerSize+3], seg[:100], nil, huge[pageSize:], bytes.Repeat([]byte{0xff}, 3*pageSize),
	}
}

// FuzzScan searches arbitrary bytes for regions.
func FuzzScan(f *testing.F) {
	for _, p := range garbageSegments() {
		f.Add(p)
	}
	f.Fuzz(func(t *testing.T, p []byte) {
		file := vfs.NewMemFile(p)
		s := scanner{file: file, nonce: 5, buf: make([]byte, 4*pageSize)}
		buf := make([]byte, fourBlocks)
		prev := int64(0)
		err := s.each(t.Context(), pageSize, func(off int64, h *header) error {
			if off < prev || off%pageSize != 0 {
				t.Errorf("region at %d after %d", off, prev)
			}
			prev = off + h.region()
			fl, err := check(file, off, h, buf, true, nil)
			if fl == nil && off+regionLen(len(h.owner), h.size) > int64(len(p)) {
				t.Errorf("a region behind the end verifies")
			}
			return err
		})
		if err != nil {
			t.Error(err)
		}
	})
}

// TestOpenToleratesInvalidSegments opens devices with invalid segment files.
func TestOpenToleratesInvalidSegments(t *testing.T) {
	for i, p := range garbageSegments() {
		fs := vfs.NewMem()
		testutil.Must(t, fs.MkdirAll("d/segments", 0o700))
		testutil.Must(t, writeSynced(fs, "d/segments/00000001.seg", bytes.Clone(p)))
		d, err := Open(t.Context(), Options{FS: fs, Dir: "d", Device: 1, Reserve: -1, SegmentSize: 64 << 10})
		testutil.Must(t, err)
		n := 0
		err = d.Each(t.Context(), 0, 0, func(i Info) error { n++; return d.Verify(t.Context(), i.Ref, nil) })
		if want := map[bool]int{true: 1}[i < 2]; err != nil || n != want {
			t.Errorf("%d: %d blobs, want %d, %v", i, n, want, err)
		}
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	}
}

func TestParseSegmentName(t *testing.T) {
	for name, want := range map[string]uint32{
		"00000001.seg": 1, "4294967295.seg": math.MaxUint32, "123456789.seg": 123456789,
		"00000000.seg": 0, "1.seg": 0, "00000001": 0, "4294967296.seg": 0, "0000000x.seg": 0, "+0000001.seg": 0,
		".seg": 0,
	} {
		if n, ok := parseSegmentName(name); n != want || ok != (want != 0) {
			t.Errorf("parseSegmentName(%q) = %d, %v; want %d", name, n, ok, want)
		}
	}
}

// TestOpenFilesAreLimited checks that the number of open files is limited except for files in use, and that each file
// is closed once.
func TestOpenFilesAreLimited(t *testing.T) {
	open, closed := 0, 0
	c := newHandles(3, func(n uint32) (vfs.File, error) {
		if n == 99 {
			return nil, errors.New("no such file")
		}
		open++
		return countingFile{vfs.NewMemFile(nil), &closed}, nil
	})
	get := func(n uint32) *handle {
		h := testutil.MustGet(c.acquire(n))(t)
		return h
	}
	for n := range uint32(10) {
		c.put(get(n))
	}
	if open != 10 || closed != 7 {
		t.Fatalf("%d opened, %d closed", open, closed)
	}
	c.put(get(9)) // in the cache
	if open != 10 {
		t.Fatal("opened again")
	}
	var held []*handle
	for n := range uint32(6) {
		held = append(held, get(100+n))
	}
	if open-closed != 6 { // above the limit, because all are in use
		t.Fatalf("%d open", open-closed)
	}
	again := get(100)
	c.remove(100)
	c.put(again)
	if held[0].file.(countingFile).done() {
		t.Fatal("closed in use")
	}
	for _, h := range held {
		c.put(h)
	}
	if open-closed != 3 {
		t.Fatalf("%d open", open-closed)
	}
	if _, err := c.acquire(99); err == nil {
		t.Fatal("no error")
	}
	last := get(105)
	c.close()
	if _, err := c.acquire(1); !errors.Is(err, ErrClosed) {
		t.Fatalf("acquire after close: %v, want ErrClosed", err)
	}
	c.put(last)
	if open != closed {
		t.Fatalf("%d left open", open-closed)
	}
}

type countingFile struct {
	vfs.File
	closed *int
}

func (f countingFile) Close() error { *f.closed++; return f.File.Close() }
func (f countingFile) done() bool   { _, err := f.File.Stat(); return err != nil }

func TestIndexOfVersion1GetsItsRegions(t *testing.T) {
	o := Options{Dir: t.TempDir(), Device: 1, Reserve: -1}
	d := testutil.MustGet(Open(t.Context(), o))(t)
	kept, deleted := blobref.Ref{ID: blobref.NewID()}, blobref.Ref{ID: blobref.NewID()}
	for _, ref := range []blobref.Ref{deleted, kept} {
		testutil.Must(t, testutil.MustGet(d.Create(t.Context(), ref, nil))(t).Commit(t.Context()))
	}
	testutil.Must(t, d.Delete(t.Context(), deleted))
	testutil.Must(t, indexOf(d).db.DeleteRange([]byte{keyRegion}, []byte{keyRegion + 1}, nil))
	testutil.Must(t, indexOf(d).db.Set([]byte{keyMeta}, []byte{1}, nil))
	testutil.Must(t, d.Close())

	d = testutil.MustGet(Open(t.Context(), o))(t)
	defer d.Close()
	if freed, err := d.Reclaim(t.Context()); freed != pageSize || err != nil {
		t.Errorf("Reclaim = %d, %v; want one page", freed, err)
	}
	// An index that lacks a region must not make Reclaim destroy its blob.
	testutil.Must(t, testutil.MustGet(d.Create(t.Context(), deleted, nil))(t).Commit(t.Context()))
	testutil.Must(t, d.Delete(t.Context(), deleted))
	testutil.Must(t, indexOf(d).db.DeleteRange([]byte{keyRegion}, []byte{keyRegion + 1}, nil))
	if _, err := d.Reclaim(t.Context()); !errors.Is(err, ErrFailed) {
		t.Errorf("Reclaim with an incomplete index: %v, want ErrFailed", err)
	}
	testutil.Must(t, d.Verify(t.Context(), kept, nil))
}
