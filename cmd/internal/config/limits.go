package config

import (
	"cmp"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/platform"
)

// The resources that each part of a server uses when enough are available, and the reserve for listeners, locks, logs
// and connections to other nodes.
const (
	maxConnections   = 16384
	storeFiles       = 1000 // open tables of the metadata store
	deviceFiles      = 128  // open segments per device; its index needs twice as many files
	maxGuestSockets  = 4096 // sockets for guests
	AdminConnections = 32   // connections for health and metrics
	otherFiles       = 64

	storeCache = 96 << 20 // for a small metadata store

	// Memory per upload: the buffers of its connection and those for the blob, and the buffers for each replica of the
	// blob.
	memoryPerUpload  = 128 << 10
	memoryPerReplica = 256 << 10
)

// Limits divides the file descriptors and the memory of the process among its parts. So the storage always has enough,
// whatever clients and guests do.
type Limits struct {
	StoreFiles, DeviceFiles int
	GuestSockets            int
	Connections, Uploads    int
	UnauthenticatedBytes    int64 // bytes for requests of unauthenticated clients

	// The block cache of the metadata store grows with its rows, from StoreCache to at most MaxStoreCache bytes. That
	// of each device's index grows to at most MaxDeviceCache bytes.
	StoreCache, MaxStoreCache, MaxDeviceCache int64
}

// newLimits divides the file descriptors and the memory. files is the number of descriptors, memory the number of
// bytes, devices the number of devices, and replicas the number of replicas of each blob. guests is true if instances
// run as VMs.
func newLimits(files int, memory int64, devices, replicas int, guests bool) Limits {
	l := Limits{StoreFiles: storeFiles, DeviceFiles: deviceFiles}
	// Scale storage down to half of the descriptors. A device needs three per segment, counting its index.
	if storage := l.StoreFiles + 3*l.DeviceFiles*devices; storage > files/2 {
		l.StoreFiles = max(files/4, 80) // enough for Pebble
		l.DeviceFiles = max(files/4/(3*devices), 16)
	}
	left := files - l.StoreFiles - 3*l.DeviceFiles*devices - AdminConnections - otherFiles
	if guests {
		l.GuestSockets = max(min(left/4, maxGuestSockets), 16)
		left -= l.GuestSockets
	}
	if replicas > 1 {
		replicas++ // one more buffer for the data being sent to the replicas
	}
	l.Uploads = max(min(maxConnections, int(memory/2/int64(memoryPerUpload+replicas*memoryPerReplica))), 16)
	// one address may use half of the connections, and must leave uploads for others
	l.Connections = max(min(left, maxConnections, l.Uploads*3/2), 16)
	l.UnauthenticatedBytes = min(max(memory/16, 16<<20), 1<<30)
	return l
}

// Limits reads the limits of the process and divides them.
func (c *Config) Limits() Limits {
	files := 1 << 20
	var r unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &r); err == nil { // the Go runtime has raised it to the maximum
		files = int(min(r.Cur, 1<<20))
	}
	replicas := min(cmp.Or(c.Replicas, datadir.DefaultReplicas), len(c.Data))
	l := newLimits(files, memory(), len(c.Data), replicas, c.Hypervisor != "off")
	l.Connections = cmp.Or(c.MaxConnections, l.Connections)
	l.sizeCaches(c.CacheSize, cmp.Or(c.HeapLimit(), memory()), len(c.Data))
	return l
}

// sizeCaches gives up to half of the heap to the metadata store's cache, and up to a quarter to those of all devices.
func (l *Limits) sizeCaches(cacheSize, heap int64, devices int) {
	l.StoreCache, l.MaxStoreCache, l.MaxDeviceCache = cacheSize, cacheSize, heap/4/int64(max(devices, 1))
	if cacheSize == AutoMemoryLimit {
		l.StoreCache, l.MaxStoreCache = storeCache, max(storeCache, heap/2)
	}
}

// HeapLimit returns the soft limit of the Go heap in bytes, or 0 for none.
func (c *Config) HeapLimit() int64 { return heapLimit(c.MemoryLimit, memory()) }

// heapLimit resolves AutoMemoryLimit to a quarter of the memory. The rest is for the page cache and for VMs.
func heapLimit(configured, memory int64) int64 {
	if configured == AutoMemoryLimit {
		return memory / 4
	}
	return configured
}

// memory returns the number of bytes that the process may use: the memory of the machine, or the limit of its control
// groups if that is lower.
func memory() int64 {
	total := cmp.Or(platform.Memory(), 8<<30)
	groups, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return total
	}
	for line := range strings.Lines(string(groups)) {
		f := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(f) != 3 {
			continue
		}
		root, file := "/sys/fs/cgroup", "memory.max"
		if f[1] != "" { // cgroup version 1
			if !strings.Contains(","+f[1]+",", ",memory,") {
				continue
			}
			root, file = "/sys/fs/cgroup/memory", "memory.limit_in_bytes"
		}
		// In a container, the path may be that of the host. The limits of all parent groups apply as well, up to the
		// root.
		for path := filepath.Clean("/" + f[2]); ; path = filepath.Dir(path) {
			if b, err := os.ReadFile(filepath.Join(root, path, file)); err == nil {
				if n, err := strconv.ParseInt(strings.TrimSpace(string(b)), 10, 64); err == nil && n > 0 {
					total = min(total, n)
				}
			}
			if path == "/" {
				break
			}
		}
	}
	return total
}
