package local

import (
	"cmp"
	"context"
	"log/slog"
	"runtime"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"

	"github.com/aureole-cloud/aureole/storage/pebbledb"
)

// pebbleOptions returns the options for Pebble. They are for small rows next to inline objects of some KiB, few CPU
// cores and little memory. The caller must call Unref of the cache after it has opened the store. DESIGN.md, section 1,
// has measurements.
func pebbleOptions(
	cfg *Config, g *pebbledb.Guard, changed func(), damage *damageLog,
) (*pebble.Options, *pebbledb.Cache) {
	o := &pebble.Options{
		FS:                 g,
		FormatMajorVersion: pebbledb.Format,
		Logger:             g.Logger(),

		MemTableSize:                cfg.MemTableBytes,
		MemTableStopWritesThreshold: neverStall * maxMemTables,
		L0CompactionThreshold:       4,
		L0CompactionFileThreshold:   64,
		L0StopWritesThreshold:       neverStall * maxSublevels,
		LBaseMaxBytes:               int64(4 * cfg.MemTableBytes),
		MaxOpenFiles:                cmp.Or(cfg.OpenFiles, 1000),
		MaxManifestFileSize:         8 << 20, // it is read at every start

		// On two cores one compaction is enough. Pebble starts more only if reads get slower or too much remains to be
		// compacted.
		CompactionConcurrencyRange: func() (int, int) { return 1, max(1, runtime.GOMAXPROCS(0)/2) },
	}
	// pebbledb tracks only tables that are listed in the manifest.
	o.Experimental.DisableIngestAsFlushable = func() bool { return true }
	o.Experimental.L0CompactionConcurrency = 4
	o.Experimental.CompactionDebtConcurrency = 256 << 20
	o.ApplyCompressionSettings(func() pebble.DBCompressionSettings { return pebble.DBCompressionFastest })
	for i := range o.Levels {
		l := &o.Levels[i]
		l.BlockSize = 8 << 10
		l.IndexBlockSize = 64 << 10
		l.FilterPolicy = bloom.FilterPolicy(10) // most reads during a PUT are for keys that do not exist
	}
	// A flush writes one blob file for each table, and the default of 2 MiB would give too many to keep them open.
	o.TargetFileSizes = [...]int64{8 << 20, 8 << 20, 8 << 20, 16 << 20, 32 << 20, 64 << 20, 128 << 20}
	report := func(d *pebbledb.DamageError) {
		if damage.add(d) {
			cfg.Logger.Error(
				"store file is damaged: the records in its damaged part cannot be read; see \"aureole repair\"",
				"file", d.Path, "err", d.Reason)
		}
	}
	o.EventListener = eventListener(cfg.Logger, changed, report)
	g.SeparateValues(o, report)
	return o, pebbledb.NewCache(o, cfg.CacheBytes, cfg.MaxCacheBytes)
}

// eventListener logs the events of Pebble at level debug, and problems at higher levels. It calls changed after events
// that may change the write backpressure.
func eventListener(log *slog.Logger, changed func(), report func(*pebbledb.DamageError)) *pebble.EventListener {
	debug := func(what string, args ...any) {
		if log.Enabled(context.Background(), slog.LevelDebug) {
			log.Debug("pebble: "+what, args...)
		}
	}
	l := &pebble.EventListener{
		FlushEnd:        func(i pebble.FlushInfo) { changed(); debug("flush", "info", i) },
		CompactionEnd:   func(i pebble.CompactionInfo) { changed(); debug("compaction", "info", i) },
		WALCreated:      func(i pebble.WALCreateInfo) { changed(); debug("log created", "info", i) },
		ManifestCreated: func(i pebble.ManifestCreateInfo) { debug("manifest created", "info", i) },
		FormatUpgrade:   func(v pebble.FormatMajorVersion) { debug("format upgraded", "version", v) },
		WriteStallBegin: func(i pebble.WriteStallBeginInfo) { log.Error("pebble stalls writes", "reason", i.Reason) },
		BackgroundError: func(err error) { log.Error("store background error", "err", err) },
		DataCorruption: func(i pebble.DataCorruptionInfo) {
			report(&pebbledb.DamageError{Path: i.Path, Offset: -1, Reason: firstLine(i.Details)})
		},
	}
	l.EnsureDefaults(nil)
	return l
}
