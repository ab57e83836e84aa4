package cli

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/cmd/internal/config"
)

// gcPercent lets the heap grow to three times its live size before the garbage collector runs. The live heap of a busy
// server is 30 to 120 MiB, most of it cache and memtables. With the default of 100, the collector would run several
// times per second under small requests, and 4 KiB GETs from 32 clients would need 5 to 10 % more CPU time. The memory
// limit bounds the additional memory.
const gcPercent = 200

// A large heap grows by only maxGarbage bytes between two collections, but by at least minGCPercent.
const maxGarbage, minGCPercent = 1280 << 20, 40

// limitMemory configures the garbage collector. Near the memory limit it runs more often, and below it less often than
// by default. GOGC and GOMEMLIMIT take precedence if an operator sets them. The caller must call stop.
func limitMemory(cfg config.Config, environ []string) (stop func()) {
	set := func(name string) bool {
		return slices.ContainsFunc(environ, func(kv string) bool {
			return strings.HasPrefix(kv, name+"=") && kv != name+"="
		})
	}
	if cfg.Pprof {
		runtime.MemProfileRate = 512 << 10 // Go's default
	}
	limit := cfg.HeapLimit()
	if !set("GOGC") && limit > 0 {
		debug.SetGCPercent(gcPercent)
	}
	if set("GOMEMLIMIT") || limit == 0 {
		return func() {}
	}
	debug.SetMemoryLimit(limit)
	quit := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() { followLiveHeap(limit, !set("GOGC"), quit) })
	return func() {
		close(quit)
		wg.Wait()
	}
}

// followLiveHeap raises the memory limit while the server needs more, as with many devices, users or instances.
// Otherwise the collector would run all the time, take half of the processors and free nothing. With setPercent, it
// also applies maxGarbage.
func followLiveHeap(configured int64, setPercent bool, quit <-chan struct{}) {
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/free:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
	}
	value := func(i int) int64 { return int64(samples[i].Value.Uint64()) }
	for limit, percent := configured, int64(gcPercent); ; {
		select {
		case <-quit:
			return
		case <-time.After(time.Second):
		}
		metrics.Read(samples)
		// The limit also counts stacks, fragmentation and the runtime's own tables. These must not reduce the headroom
		// for garbage.
		live, overhead := value(0), value(1)-value(2)-value(3)-value(4)
		if next := max(minGCPercent, min(gcPercent, 100*maxGarbage/max(live, 1))); setPercent && next != percent {
			percent = next
			debug.SetGCPercent(int(percent))
		}
		if next := max(configured, overhead+live+live/5); next != limit {
			limit = next
			debug.SetMemoryLimit(limit)
		}
	}
}
