package volume

import (
	"context"
	"errors"
	"testing"

	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/hypervisor"
)

// noSources has neither snapshots nor images.
type noSources struct{ Snapshots }

func (noSources) OpenContent(context.Context, *records.Content) (*chunk.Reader, error) {
	return nil, errors.New("the snapshot is gone")
}

func (noSources) Backing(context.Context, *records.Volume) (*hypervisor.Backing, error) {
	return nil, nil
}

func TestStaleRecordDoesNotFillAVolumeAgain(t *testing.T) {
	st := storeWith(t, Services{Hosting: &emptyHost{}, Snapshots: noSources{}}, "vol.qcow2")
	st.cfg.Images = noSources{}
	stale := &records.Volume{ID: "vol"}
	stale.Filling = true
	if err := st.copyMissingBlocks(t.Context(), stale); err != nil {
		t.Errorf("filling a volume that is full: %v, want no work", err)
	}
}
