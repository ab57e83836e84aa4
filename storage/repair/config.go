package repair

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// Config configures the background work. Rates are in bytes per second, and 0 means no limit. Intervals are the time
// from the end of a run to the start of the next, and 0 disables the worker.
type Config struct {
	ReplicateInterval time.Duration // between passes; changes of the ring and damage start one at once
	ReplicateRate     int64         // rate limit of the node, in bytes of whole blobs
	BusyShare         int           // percent of the time in which a node repairs while clients use the cluster
	ReplicateParallel int           // blobs copied concurrently, so that they share syncs
	ListPage          int64         // replicas and fragments of a partition that are listed at a time; 0 is all

	AuditInterval time.Duration
	AuditRate     int64 // scrub rate limit per device; also limits the orphan search, where each blob counts as 64 KiB

	// ScrubBytesPerDay stretches AuditInterval on a node with a large device, to a day for so many bytes on its fullest
	// device, and to at most maxStretchedInterval. OrphanInterval grows in proportion. 0 stretches nothing.
	ScrubBytesPerDay int64

	CollectInterval time.Duration
	CollectBatch    int // collector entries per request to the Source

	// RecordCorrupt is called for a blob that the devices cannot repair. It returns true if it has stored that fact,
	// and from now on tracks the loss instead of Counters.Lost. RecordCorrupt may be nil.
	RecordCorrupt func(context.Context, blobref.Ref) bool

	OrphanInterval time.Duration
	OrphanGrace    time.Duration // minimum age of orphans; the commit of a younger blob may still follow
	// CheckOrphanRemoval returns an error while a missing record cannot be trusted to mean that a blob is unused. No
	// orphan is removed meanwhile. CheckOrphanRemoval may be nil.
	CheckOrphanRemoval func() error
	Node               string // id of this server

	CompactInterval time.Duration
	CompactRate     int64   // rate limit of each device
	CompactDead     float64 // minimum fraction of dead bytes in a segment that is compacted

	// time after which a broken device is marked as failed in the ring, until it works again; 0 leaves both to the
	// operator
	FailAfter time.Duration

	Logger   *slog.Logger // nil discards all messages
	Observer Observer     // may be nil
}

// DefaultConfig returns a configuration that leaves most of a disk's bandwidth to requests.
func DefaultConfig() Config {
	return Config{
		ReplicateInterval: time.Hour, BusyShare: 10, ReplicateParallel: 8, ListPage: 1 << 16,
		AuditInterval: 24 * time.Hour, AuditRate: 50 << 20,
		ScrubBytesPerDay: 500e9, // 180 TB a year; large hard disks are rated for 550
		CollectInterval:  5 * time.Second, CollectBatch: 512,
		OrphanInterval: 12 * time.Hour, OrphanGrace: 24 * time.Hour,
		CompactInterval: time.Minute, CompactRate: 50 << 20, CompactDead: 0.4,
		FailAfter: 10 * time.Minute,
	}
}

// Validate returns an error if the configuration cannot work.
func (c Config) Validate() error {
	for name, d := range map[string]time.Duration{
		"replicate interval": c.ReplicateInterval, "audit interval": c.AuditInterval,
		"collect interval": c.CollectInterval, "orphan interval": c.OrphanInterval, "orphan grace": c.OrphanGrace,
		"compact interval": c.CompactInterval,
		"fail after":       c.FailAfter,
	} {
		if d < 0 {
			return fmt.Errorf("repair: config: %s %v is negative", name, d)
		}
	}
	if c.AuditRate < 0 || c.ScrubBytesPerDay < 0 || c.CompactRate < 0 || c.ReplicateRate < 0 {
		return errors.New("repair: config: negative rate")
	}
	if c.ListPage < 0 {
		return errors.New("repair: config: negative list page")
	}
	if c.ReplicateParallel < 1 || c.CollectBatch < 1 {
		return errors.New("repair: config: parallel pushes and collector batch must be at least 1")
	}
	if c.BusyShare < 1 || c.BusyShare > 100 {
		return fmt.Errorf("repair: config: busy share %d: want 1 to 100", c.BusyShare)
	}
	if !(c.CompactDead > 0 && c.CompactDead <= 1) {
		return fmt.Errorf("repair: config: dead share %v: want more than 0, at most 1", c.CompactDead)
	}
	return nil
}
