//go:build linux && !amd64 && !arm64

package confine

import "errors"

func restrictSyscalls() error {
	return errors.New("there is no seccomp filter for this architecture; use a host with amd64 or arm64")
}

func restrictToTCP() error { return restrictSyscalls() }
