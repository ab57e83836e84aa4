package local

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/storage/kv/fsm"
)

// Config configures a store. [Default] returns a configuration to start from.
type Config struct {
	Dir string // directory of the store, which is created if it does not exist; it must not have other files

	// MustExist makes Open return an error if there is no store in the directory.
	MustExist bool

	// Shards is the number of shards of a new store. An existing one must have the same number, unless Shards is 0.
	Shards int

	// CacheBytes is the memory for table blocks and memtables together, because Pebble counts memtables as part of the
	// cache. Under load there are two to four memtables. So it should be at least four times MemTableBytes; otherwise
	// nothing is left for blocks when the load is high. The row cache takes up to an eighth of it in addition.
	CacheBytes int64
	// MaxCacheBytes lets the cache grow beyond CacheBytes, by four bytes for each row. 0 keeps its size fixed.
	MaxCacheBytes int64
	MemTableBytes uint64 // size of a memtable; commits wait if four are full and not flushed yet

	// ReserveBytes is the free space on the device to keep for flushes, compactions and deletes. If less is free,
	// batches that only put are refused. 0 disables the check.
	ReserveBytes  uint64
	SpaceInterval time.Duration // interval at which the free space is checked

	// The number and the size of the events that each shard keeps for watchers. Both limits apply.
	WatchBatches int
	WatchBytes   int

	// ChangeLog makes each commit record its keys, for [Snapshot.Changes]. The owner must call TrimChangeLog.
	ChangeLog bool

	// DerivedBytes is the memory limit of each derived.Table. A larger table spills to disk.
	DerivedBytes int
	// BuildID identifies the code that computes those tables. Empty means a checksum of the executable.
	BuildID string

	CloseTimeout time.Duration // how long Close waits for running operations and open views

	OpenFiles int // maximum number of open tables; 0 is 1,000

	FS     vfs.FS       // nil is the file system of the operating system
	Logger *slog.Logger // nil discards all messages
}

// Default returns a configuration for a server with little memory.
func Default(dir string) Config {
	return Config{
		Dir:           dir,
		Shards:        16,
		CacheBytes:    64 << 20,
		MemTableBytes: 16 << 20,
		ReserveBytes:  128 << 20,
		SpaceInterval: 500 * time.Millisecond,
		WatchBatches:  4096,
		WatchBytes:    4 << 20,
		DerivedBytes:  4 << 20,
		CloseTimeout:  10 * time.Second,
	}
}

// Validate returns an error if the configuration cannot work.
func (c *Config) Validate() error {
	switch {
	case c.Dir == "":
		return errors.New("local: Dir is empty")
	case c.Shards < 0 || c.Shards > fsm.MaxShards:
		return fmt.Errorf("local: Shards %d: want 1 to %d, or 0 for an existing store", c.Shards, fsm.MaxShards)
	case c.CacheBytes < 1<<20:
		return fmt.Errorf("local: CacheBytes %d: want at least 1 MiB", c.CacheBytes)
	case c.MemTableBytes < 256<<10 || c.MemTableBytes > 1<<30:
		return fmt.Errorf("local: MemTableBytes %d: want 256 KiB to 1 GiB", c.MemTableBytes)
	case c.SpaceInterval <= 0:
		return fmt.Errorf("local: SpaceInterval %v: want more than 0", c.SpaceInterval)
	case c.WatchBatches < 1 || c.WatchBytes < 1:
		return fmt.Errorf("local: WatchBatches %d, WatchBytes %d: want at least 1", c.WatchBatches, c.WatchBytes)
	case c.CloseTimeout <= 0:
		return fmt.Errorf("local: CloseTimeout %v: want more than 0", c.CloseTimeout)
	}
	return nil
}

func (c Config) withDefaults() Config {
	if c.FS == nil {
		c.FS = vfs.Default
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}
