package snapshot

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
)

func TestHostileSourceIsRefused(t *testing.T) {
	entries := func(positions ...uint16) (all []byte) {
		for _, p := range positions {
			all = append(binary.BigEndian.AppendUint16(all, p), make([]byte, hashSize)...)
		}
		return all
	}
	for name, l := range map[string]listing{
		"valid": {1, entries(0, 9)}, "repeated": {0, entries(1, 1)}, "beyond the disk": {1, entries(10)},
		"beyond the segment": {0, entries(uint16(segmentBlocks))}, "negative": {-1, entries(1)},
		"overflow": {1 << 50, entries(1)}, "cut": {0, entries(1)[:9]},
	} {
		if indexes, _ := l.decode(segmentBlocks + 10); (indexes != nil) != (name == "valid") {
			t.Errorf("the listing %q has the blocks %v", name, indexes)
		}
	}
	const volume = "vol-0123456789abcdef0"
	for name, o := range map[string]Offer{
		"valid": {SizeGiB: 1, Lineage: volume}, "refund": {SizeGiB: 1, Lineage: volume, Bytes: -chunk.Size},
		"path as hash": {SizeGiB: 1, Lineage: volume, Disk: &File{1, "../x"}}, "no lineage": {SizeGiB: 1},
	} {
		if o.valid() != (name == "valid") {
			t.Errorf("the offer %q is valid: %v", name, o.valid())
		}
	}
	chunks := testutil.MustGet(chunk.New(nil, nil))(t)
	ones := func(n int) []byte { return chunks.Pack(bytes.Repeat([]byte{1}, n)) }
	for name, stream := range map[string][]byte{
		"short": ones(9), "bomb": ones(16 * chunk.Size), "huge": {255, 0, 0, 0},
		"zeros": chunks.Pack(make([]byte, chunk.Size)),
	} {
		var none pageMask
		body := bytes.NewReader(slices.Concat(none[:], ones(chunk.Size), none[:], stream))
		blocks, err := (&transfer{Service: &Service{chunks: chunks}}).readBlocks(t.Context(), body, []int64{0, 1})
		if len(blocks) != 1 || errs.KindOf(err) != errs.Invalid {
			t.Errorf("a good block and a %s one gave %d blocks and %v, want one and a refusal", name, len(blocks), err)
		}
	}
}

func TestCompletedCopyKeepsAComplianceLockThatCoolsOff(t *testing.T) {
	now := time.Now()
	old := records.Lock{Mode: records.ComplianceMode, CoolOff: 2, Start: records.Millis(now.Add(-time.Hour)),
		Expires: records.Millis(now.Add(day))}
	p, want := &records.Snapshot{Lock: old, Remote: &records.RemoteSource{LockDays: 7}}, old
	want.Expires = records.Millis(now.Add(7 * day))
	lockCopy(p, kv.Time{Latest: now})
	if p.Lock != want {
		t.Errorf("the copy has the lock %+v, want %+v", p.Lock, want)
	}
}
