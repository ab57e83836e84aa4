package collector

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

func TestMoreOrphansThanCandidatesAreAllConfirmed(t *testing.T) {
	left := make(map[blobref.ID]bool)
	for i := range uint32(maxOrphanCandidates + 1000) {
		var id blobref.ID
		binary.BigEndian.PutUint32(id[:], i)
		left[id] = true
	}
	var candidates orphanCandidates
	for search := range 4 {
		now := time.Unix(0, 0).Add(time.Duration(search) * time.Hour)
		for id := range left {
			if candidates.confirmed(id, now, now, time.Minute) {
				delete(left, id)
			}
		}
	}
	if len(left) > 0 {
		t.Errorf("after four searches %d orphans are not confirmed, want none", len(left))
	}
}
