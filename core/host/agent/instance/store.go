package instance

import (
	"context"
	"log/slog"

	"github.com/aureole-cloud/aureole/core/base/diskspace"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/imagecache"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/keylock"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/vm"
	"github.com/aureole-cloud/aureole/core/host/agent/volume"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// StoreConfig holds the dependencies and settings of a Store.
type StoreConfig struct {
	Host        string
	Dir         hostfs.Dir
	Disk        diskspace.Disk
	Directories Directories
	Hosting     Hosting
	Hypervisor  hypervisor.Driver
	Network     Network
	Volumes     Volumes
	VolumeFiles *volume.Store
	Images      *imagecache.Store
	CPUOf       vm.CPUOf
	// Call begins a call on another host.
	Call   func(ctx context.Context, host string, m peer.Method, request []byte) (*peer.Conn, error)
	Logger *slog.Logger
}

// Store keeps the files of instances on the host's disk, and transfers them between hosts. It is safe for concurrent
// use.
type Store struct {
	cfg      StoreConfig
	log      *slog.Logger
	lifetime context.Context // for work that must outlive the call that begins it
	// keyed by instance; held while the instance is received, and while a migrated VM is removed
	arrivals keylock.Locks
}

// NewStore returns a Store that works until life is done.
func NewStore(life context.Context, cfg StoreConfig) *Store {
	return &Store{cfg: cfg, log: cfg.Logger, lifetime: life}
}

func (st *Store) hasImage(src *records.Source) bool { return st.cfg.Images.Has(src) }

func (st *Store) fetchImage(ctx context.Context, src *records.Source) error {
	return st.cfg.Images.Fetch(ctx, src)
}

func (st *Store) prepare(ctx context.Context, i *records.Instance, spec *hypervisor.Spec) (warm string, err error) {
	spec.ConsoleLog = st.cfg.Dir.Console(i.ID)
	interfaces, err := st.cfg.Network.InterfaceCount(ctx, i.ID)
	if err != nil {
		return "", err
	}
	// A warm (pre-booted) image can serve only a first start. A console log means that one was already attempted.
	if !i.HasRun && !hostfs.Exists(spec.ConsoleLog) && len(i.Disks) == 1 && interfaces == 1 &&
		!i.GuestAgent { // a warm VM has no channel for the guest agent
		if warm, err = st.cfg.Images.CopyWarmDisk(ctx, i, st.cfg.VolumeFiles.BasePath); err != nil {
			return "", err
		}
	}
	if err := st.cfg.Directories.create(i.ID); err != nil {
		return "", err
	}
	if err := st.cfg.Images.SetBoot(ctx, &i.Source, spec); err != nil {
		return "", err
	}
	for _, d := range i.Disks {
		disk, err := st.cfg.VolumeFiles.Disk(ctx, i.Account, d.Volume)
		if err != nil {
			return "", err
		}
		spec.Disks = append(spec.Disks, *disk)
	}
	return warm, nil
}
