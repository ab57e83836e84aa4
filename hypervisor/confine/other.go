//go:build !linux

package confine

import "syscall"

// Main does nothing: confinement is implemented only on Linux.
func Main() {}

// ToTCP returns ErrUnavailable: confinement is implemented only on Linux.
func ToTCP(descriptors, memory uint64) error { return ErrUnavailable }

// Unconfined returns the default attributes.
func Unconfined(uid uint32) *syscall.SysProcAttr { return nil }
