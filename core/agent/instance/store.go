package instance

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"

	"github.com/aureole-cloud/aureole/core/agent/imagecache"
	"github.com/aureole-cloud/aureole/core/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/core/agent/internal/keylock"
	"github.com/aureole-cloud/aureole/core/agent/internal/vm"
	"github.com/aureole-cloud/aureole/core/agent/volume"
	"github.com/aureole-cloud/aureole/core/compute/controlplane"
	"github.com/aureole-cloud/aureole/core/compute/records"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// StoreConfig holds what a Store needs.
type StoreConfig struct {
	Host        string
	Dir         hostfs.Dir
	Compute     *controlplane.Services
	Hypervisor  hypervisor.Driver
	Network     Network
	Volumes     Volumes
	VolumeFiles *volume.Store
	Images      *imagecache.Store
	// Call begins a call on another host.
	Call   func(ctx context.Context, host string, m peer.Method, request []byte) (*peer.Conn, error)
	Logger *slog.Logger
}

// Store keeps the files of instances on the host's disk, and transfers them between hosts. It is safe for concurrent
// use.
type Store struct {
	cfg      StoreConfig
	log      *slog.Logger
	life     context.Context // for work that must outlive the call that begins it
	arrivals keylock.Locks   // by instance; held while the instance is received, and while a migrated VM is removed
}

// OpenStore creates the directories of instances and of saved consoles. The Store works until life is done.
func OpenStore(ctx, life context.Context, cfg StoreConfig) (*Store, error) {
	if err := vm.PrepareDirs(ctx, cfg.Hypervisor, cfg.Dir.Instances()); err != nil {
		return nil, err
	}
	if err := errors.Join(os.MkdirAll(cfg.Dir.Consoles(), 0o700), hostfs.MakePrivate(cfg.Dir.Instances())); err != nil {
		return nil, fmt.Errorf("prepare the directories of instances: %w", err)
	}
	return &Store{cfg: cfg, log: cfg.Logger, life: life}, nil
}

func (st *Store) hasImage(src *records.Source) bool { return st.cfg.Images.Has(src) }

func (st *Store) fetchImage(ctx context.Context, src *records.Source) error {
	return st.cfg.Images.Fetch(ctx, src)
}

func (st *Store) prepare(ctx context.Context, i *records.Instance, spec *hypervisor.Spec) (warm string, err error) {
	spec.ConsoleLog = st.cfg.Dir.Console(i.ID)
	if !i.Ran && !hostfs.Exists(spec.ConsoleLog) && len(i.Disks) == 1 && st.cfg.Network.InterfaceCount(i.ID) == 1 {
		if warm, err = st.cfg.Images.CopyWarmDisk(ctx, i, st.cfg.VolumeFiles.BasePath); err != nil {
			return "", err
		}
	}
	if err := st.makeDir(i.ID); err != nil {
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

func (st *Store) makeDir(id string) error {
	if err := checkName(id); err != nil {
		return err
	}
	if err := os.MkdirAll(st.cfg.Dir.Instance(id), 0o711); err != nil {
		return fmt.Errorf("directory of an instance: %w", err)
	}
	return nil
}

// remove removes the directory of an instance.
func (st *Store) remove(id string) error {
	if err := checkName(id); err != nil {
		return err
	}
	if err := hypervisor.RemoveConsole(st.cfg.Dir.Console(id)); err != nil {
		return err
	}
	return os.RemoveAll(st.cfg.Dir.Instance(id))
}

func (st *Store) list() (directories, consoles []string, err error) {
	entries, err := os.ReadDir(st.cfg.Dir.Instances())
	if err != nil {
		return nil, nil, err
	}
	for _, e := range entries {
		if hostfs.IsInstanceID(e.Name()) {
			directories = append(directories, e.Name())
		}
	}
	entries, err = os.ReadDir(st.cfg.Dir.Consoles())
	for _, e := range entries {
		consoles = append(consoles, strings.TrimSuffix(strings.TrimSuffix(e.Name(), hostfs.Partial), consoleSuffix))
	}
	return directories, consoles, err
}
