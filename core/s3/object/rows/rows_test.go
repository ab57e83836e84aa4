package rows

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
)

func someRecord(r *rand.Rand) *Version {
	rec := &Version{
		Flags: r.Uint64N(flagsKnown+1) &^ (flagOwner | flagNullBelow), Size: r.Int64N(1 << 50),
		Modified: r.Int64N(1 << 45), Class: uint8(r.IntN(9)),
		Sums: []checksum.Value{
			{Algorithm: checksum.CRC32, Type: checksum.Composite, Sum: []byte("abcd")}, {
				Algorithm: checksum.SHA256, Type: checksum.FullObject, Sum: bytes.Repeat([]byte{7}, 32),
			},
		}[:r.IntN(3)],
	}
	rec.ID[0], rec.ID[15] = byte(r.IntN(256)), 1
	if !rec.Is(FlagMarker) {
		rec.MD5[3] = byte(r.IntN(256))
	}
	if rec.Is(FlagMultipart) {
		rec.Parts = r.IntN(checksum.MaxParts + 1)
		rec.Upload[5] = 9
	}
	if r.IntN(2) == 0 {
		rec.Flags |= flagOwner
		rec.Owner = "123456789012"
	}
	if r.IntN(2) == 0 {
		rec.Flags |= flagNullBelow
		rec.NullBelow[1] = 8
	}
	if r.IntN(2) == 0 {
		rec.Detail = Detail{
			Headers: Headers{ContentType: "text/plain", Expires: "x"}, Meta: []string{"a", "b"},
			Tags: []string{"k", ""}, Blobs: []byte{1, 2, 3},
		}
	}
	if rec.Is(flagCold) {
		rec.Cold[2] = 7
	}
	if rec.Is(flagShared) {
		rec.Shared = NewSharedBody(1, "key", rec.ID)
	}
	if rec.Is(flagImported) {
		rec.Import = &Import{"an-id", "an-etag"[:r.IntN(8)], Stamp{r.Uint64(), r.Uint64(), r.Uint64(), r.IntN(2) == 0}}
	}
	if len(rec.Sums) == 0 {
		rec.Sums = nil
	}
	return rec
}

func TestRecordRoundTrip(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for range 2000 {
		want := someRecord(r)
		data := want.Encode()
		var got Version
		if err := got.Decode(data); err != nil || !reflect.DeepEqual(&got, want) {
			t.Fatalf("%+v came back as %+v: %v", want, got, err)
		}
		for n := range data {
			var cut Version
			if err := cut.Decode(data[:n]); err == nil {
				t.Fatalf("%x cut to %d bytes decodes", data, n)
			}
		}
		if err := got.Decode(append(bytes.Clone(data), 0)); err == nil {
			t.Fatal("a record with a trailing byte was accepted")
		}
		data[0]++
		if err := got.Decode(data); !errors.Is(err, ErrSchema) {
			t.Fatalf("Decode of a newer schema = %v, want ErrSchema", err)
		}
	}
}

func FuzzRecord(f *testing.F) {
	r := rand.New(rand.NewPCG(2, 2))
	for range 20 {
		f.Add(someRecord(r).Encode())
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var one, two Version
		if one.Decode(data) != nil {
			return
		}
		again := one.Encode()
		if err := two.Decode(again); err != nil || !reflect.DeepEqual(normal(one), normal(two)) {
			t.Fatalf("%+v came back as %+v: %v", one, two, err)
		}
	})
}

// normal returns a string that is equal for records that only differ in empty and nil fields.
func normal(r Version) string {
	if imported := r.Import; imported != nil { // would be printed as an address
		r.Import = nil
		return normal(r) + fmt.Sprintf("%+v", *imported)
	}
	r.Flags &^= flagOwner | flagNullBelow | flagImported | flagShared | flagCold // derived from other fields
	annotations := r.Detail.Annotations
	r.Detail.Annotations = nil // it would be printed as an address
	return fmt.Sprintf("%+v %+v", r, annotations)
}

func FuzzStoredForms(f *testing.F) {
	p := UploadedPart{
		Part: Part{
			Number: 3, Size: 5, Pieces: []blobref.Ref{{Size: 5, Partition: 9}}, Sums: []checksum.Value{
				{Algorithm: checksum.CRC32, Type: checksum.FullObject, Sum: []byte("abcd")},
			},
		}, Modified: 7,
	}
	f.Add(p.Encode())
	for _, c := range EncodeManifest([]Part{p.Part, p.Part}) {
		f.Add(c)
	}
	g := Garbage{Kind: GarbageRefs, Refs: p.Pieces}
	f.Add(g.Encode())
	g = Garbage{Kind: GarbageManifest, Key: "k", Bucket: 7}
	f.Add(g.Encode())
	f.Add([]byte((&BackRef{Bucket: 1, Key: "key", WriteID: VersionID{1}, Number: 3}).Encode()))
	f.Add(Encode(&Bucket{ID: 1, Account: "a", Tags: []string{"a", "b"}}))
	f.Add(Encode(&Upload{Algorithm: 3, Detail: Detail{Meta: []string{"a", "b"}}}))
	f.Add(Encode(NewShardMap(16)))
	f.Fuzz(func(t *testing.T, data []byte) {
		var p UploadedPart
		if p.Decode(data) == nil {
			var q UploadedPart
			if err := q.Decode(p.Encode()); err != nil || !reflect.DeepEqual(p, q) {
				t.Fatalf("%+v came back as %+v: %v", p, q, err)
			}
		}
		_, _ = decodeTable(data)
		_, _ = decodeChunk(data)
		_, _ = DecodeRefs(data)
		if g, err := DecodeGarbage(data); err == nil {
			h, err := DecodeGarbage(g.Encode())
			if err != nil || !reflect.DeepEqual(g, h) {
				t.Fatalf("%+v came back as %+v: %v", g, h, err)
			}
		}
		if n, err := DecodeBackRef(data); err == nil && !bytes.Equal(n.Encode()[1:], data[1:]) {
			t.Fatalf("back reference %x changed in a round trip", data)
		}
		_, _, _, _, _ = DecodeKeyed(data)
		_ = Decode(data, &Bucket{})
		_ = Decode(data, &BucketState{})
		_ = Decode(data, &Intent{})
		_ = Decode(data, &Upload{})
		_ = Decode(data, &CompletedUpload{})
		m := &ShardMap{}
		if Decode(data, m) == nil && m.Validate(16) == nil {
			if s := m.Bucket(0).Of(""); s == kv.Control {
				t.Fatal("an index row in the control shard")
			}
		}
	})
}

func TestManifestOfManyParts(t *testing.T) {
	var parts []Part
	offset := int64(0)
	offsets := map[int]int64{}
	for i := range checksum.MaxParts {
		p := Part{Number: i + 1, Size: int64(i%7) * 10}
		if i%3 == 0 {
			p.Number = i + 1
		}
		if p.Size > 0 {
			p.Pieces = []blobref.Ref{{Size: p.Size - 1, Partition: blobref.Partition(i)}, {Size: 1}}
		}
		p.Sums = []checksum.Value{{Algorithm: checksum.CRC64NVME, Type: checksum.FullObject, Sum: make([]byte, 8)}}
		offsets[p.Number] = offset
		offset += p.Size
		parts = append(parts, p)
	}
	chunks := EncodeManifest(parts)
	if len(chunks) < 10 {
		t.Fatalf("the manifest has %d chunks, want at least 10", len(chunks))
	}
	reads := 0
	m, err := OpenManifest(func(i uint32) ([]byte, error) { reads++; return chunks[i], nil })
	testutil.Must(t, err)
	n := 0
	err = m.Each(0, func(ordinal int, at int64, p *Part) bool {
		if ordinal != n || p.Number != n+1 || at != offsets[p.Number] {
			t.Fatalf("entry %d has ordinal %d, number %d and offset %d, want the parts in order at their offsets", n,
				ordinal, p.Number, at)
		}
		n++
		return true
	})
	if err != nil || n != checksum.MaxParts {
		t.Fatalf("Each visited %d parts, %v, want all parts", n, err)
	}
	for _, number := range []int{1, 2, 500, 5000, 9999, 10000} {
		reads = 0
		p, at, ok, err := m.Find(number)
		if err != nil || !ok || p.Number != number || at != offsets[number] || reads > 1 {
			t.Errorf("part %d: %+v at %d, %d reads, %v, want its number and offset after at most 1 read", number, p, at,
				reads, err)
		}
		if o := m.OrdinalAt(at); o > number-1 {
			t.Errorf("part %d lies before ordinal %d", number, o)
		}
	}
	if _, _, ok, err := m.Find(10001); ok || err != nil {
		t.Error("found a part that is not there")
	}
}

func TestShardMapSpreads(t *testing.T) {
	m := NewShardMap(16)
	testutil.Must(t, m.Validate(16))
	count := map[kv.Shard]int{}
	r := rand.New(rand.NewPCG(1, 1))
	for range 15000 {
		count[m.Bucket(BucketID(r.Uint64())).Of("k")]++
	}
	for s := kv.Shard(1); s <= 15; s++ {
		if count[s] < 800 || count[s] > 1200 {
			t.Errorf("shard %d has %d of 15000 buckets", s, count[s])
		}
	}
	if m.Bucket(0).Of("") != 1 || m.Bucket(^BucketID(0)).Of("") != 15 {
		t.Error("the lowest or highest bucket ID maps to the wrong shard")
	}
}
