package config

import "testing"

func TestLimitsStayWithinTheFileDescriptors(t *testing.T) {
	for _, files := range []int{1024, 4096, 1 << 20} {
		for _, devices := range []int{1, 3, 8} {
			l := newLimits(files, 4<<30, devices, min(devices, 3), true)
			used := l.StoreFiles + 3*devices*l.DeviceFiles + l.GuestSockets + l.Connections + AdminConnections + otherFiles
			if used > files {
				t.Errorf("with %d descriptors and %d devices, the limits %+v add up to %d", files, devices, l, used)
			}
		}
	}
}
