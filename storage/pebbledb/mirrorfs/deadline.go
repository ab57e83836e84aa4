package mirrorfs

import (
	"errors"
	"io/fs"
	"slices"
	"time"
)

// Deadline is how much longer than the other disks a disk may take for a call.
const Deadline = 4 * time.Second

// tick is the unit in which Deadline is counted. A pause of the whole process counts as one tick.
const tick = 100 * time.Millisecond

// ErrHangs means that a call to a disk has not returned within Deadline. The call may still take effect.
var ErrHangs = errors.New("the disk does not respond")

// Race runs n calls concurrently and returns their errors. Once need calls have succeeded, the others have Deadline to
// return, and are then left running with the result ErrHangs. So a machine that is slow as a whole loses no disk.
func Race(n, need int, call func(i int) error) []error {
	return race(n, need, call, func(int) bool { return true })
}

// race is like Race, but stops waiting for a call when awaited returns false.
func race(n, need int, call func(i int) error, awaited func(i int) bool) []error {
	type result struct {
		i   int
		err error
	}
	done, errs := make(chan result, n), slices.Repeat([]error{ErrHangs}, n)
	running := make([]int, n)
	for i := range n {
		running[i] = i
		go func() { done <- result{i, call(i)} }()
	}
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for late := time.Duration(0); late < Deadline && slices.ContainsFunc(running, awaited); {
		select {
		case r := <-done:
			errs[r.i], running = r.err, slices.DeleteFunc(running, func(i int) bool { return i == r.i })
			if r.err == nil || errors.Is(r.err, fs.ErrNotExist) { // a sound disk may lack a file
				need--
			}
		case <-ticker.C:
			if need <= 0 {
				late += tick
			}
		}
	}
	return errs
}

// Within returns the result of a call, or ErrHangs after Deadline.
func Within[T any](call func() (T, error)) (zero T, _ error) {
	var v T
	if err := Race(1, 0, func(int) (err error) { v, err = call(); return err })[0]; err != nil {
		return zero, err
	}
	return v, nil
}
