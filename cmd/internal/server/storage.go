package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/core/base/compat"
	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/resource/incarnation"
	"github.com/aureole-cloud/aureole/core/s3/delivery"
	"github.com/aureole-cloud/aureole/core/s3/inventory"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/cold"
	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/journal"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/repair"
)

func (s *Server) openDir(ctx context.Context) error {
	paths := slices.Concat(s.cfg.Data, s.cfg.StoreDirs)
	command, err := datadir.RunKeyCommand(ctx, paths, datadir.KeySettings{
		Command: s.cfg.KeyCommand, Passphrase: s.cfg.RecoveryPassphrase, NewPassphrase: s.cfg.NewRecoveryPassphrase,
	})
	if err != nil {
		return err
	}
	if s.dir, err = datadir.Open(paths...); err != nil {
		return err
	}
	s.onClose("data directory", s.dir.Close)
	if err := s.dir.UseKeyCommand(command); err != nil {
		return err
	}
	if command.Failure != nil {
		s.log.Error("the keys were decrypted with the recovery passphrase; the next start without it will fail",
			"err", command.Failure)
		s.storage.startWarnings = append(s.storage.startWarnings, "the key command has failed, so the next start needs the recovery "+
			"passphrase too; repair the command, or start with another --key-command")
	}
	if s.cfg.RecoveryPassphrase+s.cfg.NewRecoveryPassphrase != "" {
		s.log.Warn(
			"do not store the recovery passphrase on this machine: a start with a working key command does not need it")
	}
	if s.identity.secrets, err = s.dir.Secrets(); err != nil {
		return err
	}
	return s.dir.RemoveSnapshots()
}

func (s *Server) openStore(ctx context.Context) (err error) {
	if _, err := os.Stat(s.dir.Store()); errors.Is(err, fs.ErrNotExist) && !s.dir.Started() && s.cfg.Join == "" {
		s.log.Info("new server: the data directory was empty; if it should not be, stop and mount its disk", "data",
			s.cfg.Data[0])
	}
	c := datadir.StoreConfig{
		Engine: local.Default(""), DataDirs: s.cfg.Data, Replicas: s.cfg.StoreReplicas, Logger: s.log,
		StoreDirs: s.cfg.StoreDirs, OneBodyReplica: s.cfg.Replicas == 1,
	}
	// enough for a launch of 5,000 instances, so that a host that falls behind need not list all rows again
	c.Engine.WatchBytes = 16 << 20
	c.Engine.ChangeLog = s.cfg.JournalInterval > 0
	c.Engine.CacheBytes, c.Engine.MaxCacheBytes = s.limits.StoreCache, s.limits.MaxStoreCache
	c.Engine.OpenFiles = s.limits.StoreFiles
	if s.storage.files, err = datadir.OpenStore(ctx, s.dir, c); err != nil {
		return err
	}
	s.store = s.storage.files.KV
	s.onClose("store", s.storage.files.Close)
	return nil
}

func (s *Server) openDevices(ctx context.Context) (err error) {
	c := datadir.DevicesConfig{
		Store: s.storage.files, Replicas: s.cfg.Replicas, Zone: s.cfg.NodeZone, Joined: s.node.Joined(),
		OpenFiles: s.limits.DeviceFiles, Remote: s.node.RemoteDevice, Logger: s.log, Coding: s.cfg.ErasureCode,
		MaxUploads: s.limits.Uploads, Timeout: s.cfg.DiskTimeout, MaxIndexCache: s.limits.MaxDeviceCache,
		Partitions: s.cfg.Partitions,
	}
	if !s.node.ComputeOnly() {
		c.DataDirs = s.cfg.Data
	}
	if s.storage.devices, err = datadir.OpenDevices(ctx, s.dir, c); err != nil {
		return err
	}
	s.onClose("devices", s.storage.devices.Close)
	s.node.ServeDevices(s.storage.devices.Manager.Pool())
	return s.storage.devices.ApplyConfig(ctx)
}

// watchDisks starts the jobs that check the disks and maintain the metadata store's copies. They are separate because a
// disk may fail during a long copy.
func (s *Server) watchDisks() {
	if s.node.ComputeOnly() {
		return
	}
	const interval = 2 * time.Second
	for name, job := range map[string]func(context.Context) error{
		"disks":        func(context.Context) error { s.dir.CheckDisks(); return nil },
		"store-copies": s.storage.devices.Reconcile,
	} {
		s.background(name, controller.New(controller.Config[controller.Singleton]{
			Name: name, Logger: s.log, Metrics: &s.controllers, Reconcile: controller.Job(job),
			MaxBackoff: 5 * interval,
			Sources:    []controller.Source[controller.Singleton]{controller.Every(interval)},
		}).Run)
	}
}

func (s *Server) openObjects(ctx context.Context) (err error) {
	ownership, _ := object.ParseOwnership(s.cfg.DefaultOwnership) // validated
	node := s.dir.ID()
	if s.node.ComputeOnly() { // it uses no blobs, and so needs no leases
		node = ""
	}
	paired := delivery.Peer{Service: s.identity.regions}
	s.s3.objects, err = object.Open(controller.WithGate(ctx, s.accounts.gate), object.Config{
		Store: s.index, Blobs: s.storage.devices.Manager.Pool(), IAM: s.identity.iam, Region: s.cfg.Region,
		// The setting 0 disables inlining, which object.Config expresses as -1.
		Grace: s.cfg.DeleteGrace, InlineLimit: cmp.Or(int(s.cfg.InlineLimit), -1),
		EmbeddedShards: s.store.Shards(), ExternalIndex: s.index.External,
		Publisher: s.sources(), Replicator: s.s3.replicas, Peer: paired, Workers: !s.node.ComputeOnly(),
		LifecycleDay: s.cfg.LifecycleDay,
		MaxUploads:   s.limits.Uploads, Node: node, Quotas: s.accounts.quotas, Closures: s.accounts.closed,
		MinimumTransition: s.cfg.DefaultTransition,
		Ownership:         ownership, BlockPublic: s.cfg.BlockPublicAccess,
		Keys: s.identity.kms, DefaultEncryption: s.defaultEncryption(), Dialect: s.dialect(),
		Cold:   cold.Access{Sealer: s.identity.sealer, Bucket: s.s3.coldBuckets.Named},
		Logger: s.log.With("part", "object"), Controllers: &s.controllers, Tally: s.cloudWatch.recorder.Usage(),
	})
	if err != nil {
		return err
	}
	paired.DeliverTo(s.s3.objects.Replication.Worker)
	s.onClose("objects", s.s3.objects.Close)
	s.s3.inventories = &inventory.Service{
		Store: s.store, Objects: s.s3.objects, Region: s.cfg.Region, Tally: s.cloudWatch.recorder.Usage(),
	}
	if !s.node.ComputeOnly() {
		s.background("S3 Inventory", func(ctx context.Context) {
			s.s3.inventories.Run(ctx, s.log.With("part", "inventory"), &s.controllers)
		})
	}
	return nil
}

// dialect returns the setting in the form that the packages for S3 use.
func (s *Server) dialect() compat.Dialect {
	d, _ := compat.Parse(s.cfg.S3Dialect) // validated
	return d
}

// defaultEncryption returns the setting in the form that package object uses.
func (s *Server) defaultEncryption() object.EncryptionMethod {
	if s.cfg.DefaultEncryption == config.EncryptionS3 {
		return object.EncryptS3
	}
	return object.EncryptNone
}

func (s *Server) openRepair(ctx context.Context) (err error) {
	c := repair.DefaultConfig()
	c.OrphanGrace, c.FailAfter, c.BusyShare = s.cfg.OrphanGrace, s.cfg.DeviceTimeout, s.cfg.RepairShare
	c.AuditRate, c.ReplicateRate = s.cfg.ScrubRate, s.cfg.RepairRate
	c.AuditInterval, c.OrphanInterval = s.cfg.ScrubInterval, s.cfg.ScrubInterval/2
	if s.cfg.ScrubIntervalGiven {
		c.ScrubBytesPerDay = 0
	}
	c.Logger, c.Observer = s.log.With("part", "repair"), &s.controllers
	c.Node, c.CheckOrphanRemoval = s.dir.ID(), s.checkOrphanRemoval
	c.RecordCorrupt = s.s3.objects.Scrubber.RecordCorrupt
	var owners repair.Liveness = journal.Liveness{Store: s.store, Objects: s.s3.objects.Collector}
	if s.dir.KeepOrphans() {
		owners = nil // without owners no blob is removed: the records that refer to them may be lost
	}
	s.storage.repairer, err = repair.New(c, s.storage.devices.Manager.Pool(), s.s3.objects.Collector, owners)
	if err != nil {
		return err
	}
	s.storage.devices.Manager.Attach(s.storage.repairer)
	if !s.node.ComputeOnly() {
		if err := s.storage.repairer.LoadHeldOrphans(ctx); err != nil {
			return err
		}
	}
	s.storage.repairer.Start()
	s.onClose("repair", func() error { s.storage.repairer.Stop(); return nil })
	return nil
}

func (s *Server) startJournal(context.Context) error {
	if s.node.ComputeOnly() {
		return nil
	}
	w := &s.storage.journal
	w.Store, w.Replica, w.Pool = s.store, s.store.Store, s.storage.devices.Manager.Pool()
	w.Interval, w.SliceBytes, w.Logger = s.cfg.JournalInterval, journal.DefaultSliceBytes, s.log.With("part", "journal")
	w.MasterKeys = func(ctx context.Context) ([][]byte, error) { return s.node.Keyring().Sync(ctx) }
	job := controller.New(controller.Config[controller.Singleton]{
		Name: "metadata-journal", Logger: s.log, Metrics: &s.controllers, MaxBackoff: 15 * time.Second,
		Essential: true,
		Sources:   []controller.Source[controller.Singleton]{controller.Every(time.Hour)},
		Reconcile: func(ctx context.Context, _ controller.Singleton) (controller.Result, error) {
			pause, err := w.Step(ctx)
			return controller.Result{AgainAfter: pause}, err
		},
	})
	s.background("metadata journal", func(ctx context.Context) {
		if controller.Sleep(ctx, w.Interval) { // the other nodes' devices may not be up yet
			job.Run(ctx)
		}
	})
	return nil
}

func (s *Server) startScrubber(ctx context.Context) error {
	if s.node.ComputeOnly() {
		return nil
	}
	scrubber, paired := s.s3.objects.Scrubber, delivery.Peer{Service: s.identity.regions}
	err := scrubber.Connect(ctx, object.ScrubConfig{
		Interval: s.cfg.ScrubInterval, Backups: s.storage.backups.EachScheduled, Peer: paired,
		Report: func(n object.LossCounts) {
			c := s.storage.repairer.Counters()
			c.LostObjects.Store(n.Lost)
			c.KeylessObjects.Store(n.Keyless)
			c.UncheckedObjects.Store(n.Unchecked)
		},
	})
	if err != nil {
		return err
	}
	paired.ServeRepairs(scrubber)
	s.background("object scrub", scrubber.Run)
	return nil
}

// checkOrphanRemoval returns an error if it is currently unsafe to delete unreferenced blobs as orphans: the object
// index has failed, or the clock is untrusted.
func (s *Server) checkOrphanRemoval() error {
	if failure := s.index.Status().Failure; failure != "" {
		return errors.New(failure)
	}
	if err := incarnation.Paused(s.store); err != nil {
		return err
	}
	if doubt := s.store.Time().Untrusted; doubt != nil {
		return fmt.Errorf("the clock %w", doubt)
	}
	return nil
}

func (s *Server) openTargets(context.Context) error {
	_, root := s.identity.iam.Root()
	s.s3.targets = delivery.NewTargets(s.store, s.identity.sealer, root.Principal.AccountID)
	s.s3.targets.Network = s.cfg.Machine.Network
	s.s3.publisher, s.s3.replicas = delivery.NewPublisher(s.s3.targets), delivery.NewReplicator(s.s3.targets)
	s.s3.coldBuckets = delivery.NewColdBuckets(s.s3.targets)
	s.onClose("targets", func() error {
		s.s3.coldBuckets.Close()
		s.s3.publisher.Close()
		s.s3.replicas.Close()
		return nil
	})
	return nil
}
