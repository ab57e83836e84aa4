package config

import "testing"

func TestLimitsStayWithinTheFileDescriptors(t *testing.T) {
	for _, files := range []int{1024, 4096, 1 << 20} {
		for _, devices := range []int{1, 3, 8} {
			l := newLimits(files, 4<<30, devices, min(devices, 3), true)
			used := l.StoreFiles + 3*devices*l.DeviceFiles + l.GuestSockets + l.Connections + AdminConnections +
				otherFiles
			if used > files {
				t.Errorf("with %d descriptors and %d devices, the limits %+v add up to %d", files, devices, l, used)
			}
		}
	}
}

func TestHeapLimitIsAShareOfTheMemoryUnlessItIsConfigured(t *testing.T) {
	const gib = 1 << 30
	auto := Default().MemoryLimit
	for _, tc := range []struct{ configured, memory, want int64 }{
		{auto, 64 * gib, 16 * gib}, {auto, gib, gib / 4}, {3 * gib, 4 * gib, 3 * gib}, {0, 4 * gib, 0},
	} {
		if got := heapLimit(tc.configured, tc.memory); got != tc.want {
			t.Errorf("with the setting %d and %d bytes of memory the heap limit is %d, want %d",
				tc.configured, tc.memory, got, tc.want)
		}
	}
}
