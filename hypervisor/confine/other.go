//go:build !linux

package confine

// Main returns at once, because only Linux has launchers.
func Main() {}

// ToTCP always returns an error on this platform.
func ToTCP(descriptors, memory uint64) error { return ErrUnavailable }
