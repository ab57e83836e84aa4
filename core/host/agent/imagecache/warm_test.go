package imagecache

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/aureole-cloud/aureole/core/base/diskspace"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// warmRecords has one warm image, which fits every instance and volume that is given no size.
type warmRecords struct {
	Images
	image *records.Image
}

func (r warmRecords) WarmImage(context.Context, string) (*records.Image, *records.Volume, error) {
	return r.image, new(records.Volume), nil
}

func (warmRecords) Volume(context.Context, string, string) (*records.Volume, error) {
	return new(records.Volume), nil
}

func TestOnlyTheOwnerStartsFromSavedMemoryUnlessItIsShared(t *testing.T) {
	r := warmRecords{image: &records.Image{ID: "ami-1", Account: "owner", FastLaunch: new(records.FastLaunch)}}
	dir := t.TempDir()
	plenty := diskspace.Disk{Dir: dir, Measure: func() (free, size int64, err error) { return 1 << 40, 1 << 40, nil }}
	s := &Store{cfg: StoreConfig{Dir: hostfs.Dir(dir), Disk: plenty, Images: r, Volumes: r}}
	s.cfg.CPUOf = func(i *records.Instance) records.CPUOptions { return i.CPU }
	warm := s.warmDirOf(r.image)
	testutil.Must(t, os.MkdirAll(warm, 0o700))
	for _, name := range []string{warmState, warmMemory, warmDisk} {
		testutil.Must(t, os.WriteFile(filepath.Join(warm, name), []byte(name), 0o600))
	}
	testutil.Must(t, s.sealWarm(t.Context(), r.image.ID, warm))

	for _, tc := range []struct {
		account      string
		shared, want bool
	}{{"owner", false, true}, {"other", false, false}, {"other", true, true}} {
		s.cfg.ShareWarm = tc.shared
		i := &records.Instance{Account: tc.account, Image: r.image.ID, Disks: make([]records.Disk, 1)}
		from, err := s.CopyWarmDisk(t.Context(), i, func(*records.Volume) string { return filepath.Join(dir, "root") })
		if got := from == warm; got != tc.want || err != nil {
			t.Errorf("with ShareWarm = %t, an instance of %q starts from the saved memory: %t (%v), want %t",
				tc.shared, tc.account, got, err, tc.want)
		}
	}
}
