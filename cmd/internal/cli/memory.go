package cli

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strings"
	"sync"

	"github.com/aureole-cloud/aureole/cmd/internal/config"
)

// The cost of a garbage collection depends on the memory that has pointers, and most of a busy server's heap has none:
// caches, memtables and buffers. So between two collections the heap grows by garbageFactor times the memory with
// pointers, and at least by minGarbage, but never by more than gcPercent of its size.
const garbageFactor, minGarbage, gcPercent = 4, 32 << 20, 200

// A large heap grows by only maxGarbage bytes between two collections, but by at least minGCPercent.
const maxGarbage, minGCPercent = 1280 << 20, 40

// limitMemory configures the garbage collector. Near the memory limit it runs more often.
// GOGC and GOMEMLIMIT take precedence if an operator sets them. The caller must call stop.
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
	// A limit of 0 means none.
	if set("GOMEMLIMIT") || limit == 0 {
		return func() {}
	}
	debug.SetMemoryLimit(limit)
	quit := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() { adjustMemoryLimit(limit, !set("GOGC"), quit) })
	return func() {
		close(quit)
		wg.Wait()
	}
}

// adjustMemoryLimit raises the memory limit while the server needs more, as with many devices, users or instances.
// Otherwise the GC would run all the time, take half of the CPU time and free nothing. With setPercent, it
// also applies growthPercent. It acts after each collection, so that it keeps up with a heap that grows fast.
func adjustMemoryLimit(configured int64, setPercent bool, quit <-chan struct{}) {
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/free:bytes"},
		{Name: "/memory/classes/heap/released:bytes"}, {Name: "/gc/scan/total:bytes"},
	}
	value := func(i int) int64 { return int64(samples[i].Value.Uint64()) }
	collected := make(chan struct{}, 1)
	for limit, percent := configured, int64(gcPercent); ; {
		// The new object is garbage at once, so its cleanup signals the next collection.
		runtime.AddCleanup(new(*byte), func(c chan struct{}) { c <- struct{}{} }, collected)
		select {
		case <-quit:
			return
		case <-collected:
		}
		metrics.Read(samples)
		// The limit also counts stacks, fragmentation and the runtime's own tables. These must not reduce the headroom
		// for garbage.
		live, overhead := value(0), value(1)-value(2)-value(3)-value(4)
		if next := growthPercent(max(live, 1), value(5)); setPercent && next != percent {
			percent = next
			debug.SetGCPercent(int(percent))
		}
		if next := max(configured, overhead+live+live/5); next != limit {
			limit = next
			debug.SetMemoryLimit(limit)
		}
	}
}

// growthPercent returns the GOGC value for a heap of live bytes, of which the garbage collector must scan scanned
// bytes.
func growthPercent(live, scanned int64) int64 {
	garbage := min(max(minGarbage, garbageFactor*scanned), max(maxGarbage, live*minGCPercent/100))
	return max(10, min(gcPercent, 100*garbage/live)/5*5) // in steps, because each change stops the world
}
