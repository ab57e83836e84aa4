package blob

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// A call to a disk cannot be interrupted. So the methods of a device do their work in another goroutine, and return
// ErrHung when any call to the disk is overdue. That work continues as if the disk were only slow, with its locks and
// its buffers, and cleans up when it ends. So a disk that responds again is used again, without a recovery.

// ticks is the number of watchdog ticks per Options.Timeout. Counting ticks instead of reading the clock means that a
// suspended process or a clock jump cannot make a call overdue.
const ticks = 10

// watchdog detects disk calls of one kind, reads or writes, that exceed the timeout. A nil watchdog is disabled.
type watchdog struct {
	tick   atomic.Uint32           // stands still while a call is overdue
	calls  [ticks + 2]atomic.Int32 // number of calls that are running, by the tick at which they began
	alarm  atomic.Pointer[chan struct{}]
	reason error
}

func newWatchdog(what string, timeout time.Duration) *watchdog {
	w := &watchdog{reason: fmt.Errorf("%w: %s did not finish within %v", ErrHung, what, timeout)}
	w.alarm.Store(new(make(chan struct{})))
	return w
}

// diskCall is a running call to a disk.
type diskCall struct{ running *atomic.Int32 }

// begin records a call. The caller must call end.
func (w *watchdog) begin() diskCall {
	if w == nil {
		return diskCall{}
	}
	c := diskCall{&w.calls[w.tick.Load()]}
	c.running.Add(1)
	return c
}

func (c diskCall) end() {
	if c.running != nil {
		c.running.Add(-1)
	}
}

// hung returns a channel that is closed when a call is overdue.
func (w *watchdog) hung() <-chan struct{} {
	if w == nil {
		return nil
	}
	return *w.alarm.Load()
}

// err returns ErrHung while a call is overdue.
func (w *watchdog) err() error {
	select {
	case <-w.hung():
		return w.reason
	default:
		return nil
	}
}

// step advances the watchdog by one tick. Only one goroutine may call it.
func (w *watchdog) step() {
	const n = uint32(len(w.calls))
	now := w.tick.Load()
	// calls is a ring buffer. Look at the calls that began one whole timeout ago.
	overdue := w.calls[(now+n-ticks)%n].Load() > 0
	if was := w.err() != nil; overdue && !was {
		close(*w.alarm.Load())
	} else if was && !overdue {
		w.alarm.Store(new(make(chan struct{})))
	}
	if !overdue {
		w.tick.Store((now + 1) % n)
	}
}

// access describes which calls to the disk a piece of work may have to wait for. A frozen file system can still be
// read.
type access bool

const (
	reading  access = false
	changing access = true // may wait for both writes and reads
)

// await returns the result of work, or ErrHung as soon as a call to the disk is overdue. If a call is overdue already,
// work is not started. After ErrHung, and only then, abandoned is called in the background once work is not running. It
// gets the result of work or the zero value, and may be nil.
func await[T any](d *Device, a access, work func() (T, error), abandoned func(T)) (_ T, err error) {
	// Without a timeout, or another device to fail over to, simply wait for the disk.
	if d.reads == nil || d.onlyDevice.Load() {
		return work()
	}
	var none T
	reads, writes := d.reads, d.writes
	if a == reading {
		writes = nil
	}
	if abandoned == nil {
		abandoned = func(T) {}
	}
	if err := cmp.Or(reads.err(), writes.err()); err != nil {
		go abandoned(none)
		return none, err
	}
	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	go func() {
		value, err := work()
		done <- result{value, err}
	}()
	select {
	case r := <-done:
		if errors.Is(r.err, ErrHung) { // work has called await, too
			go abandoned(r.value)
		}
		return r.value, r.err
	case <-reads.hung():
		err = reads.reason
	case <-writes.hung():
		err = writes.reason
	}
	go func() { abandoned((<-done).value) }()
	return none, err
}

// run is await for work that has no result.
func (d *Device) run(a access, work func() error, abandoned func()) error {
	if d.reads == nil || d.onlyDevice.Load() {
		return work()
	}
	_, err := await(d, a, func() (struct{}, error) { return struct{}{}, work() }, func(struct{}) {
		if abandoned != nil {
			abandoned()
		}
	})
	return err
}

// SetOnlyDevice tells the device whether it is the only one, so that requests cannot fail over. If so, methods wait for
// the disk as long as it takes. Err and Usage still report overdue calls.
func (d *Device) SetOnlyDevice(only bool) { d.onlyDevice.Store(only) }

// Err returns why the device should get no writes now: ErrFailed, ErrHung, or the error of its last probe. It does not
// block.
func (d *Device) Err() error {
	err := cmp.Or(d.failed(), d.reads.err(), d.writes.err())
	if probe := d.probed.Load(); err == nil && probe != nil {
		return *probe
	}
	return err
}

// watch runs the watchdogs and starts the probes, until the device is closed.
func (d *Device) watch() {
	t := time.NewTicker(d.opts.Timeout / ticks)
	defer t.Stop()
	var probing atomic.Bool
	for n, worked := 1, true; ; n++ {
		select {
		case <-d.released:
			return
		case <-t.C:
		}
		d.reads.step()
		d.writes.step()
		if n%(ticks/2) == 0 && probing.CompareAndSwap(false, true) {
			go func() { d.probe(); probing.Store(false) }()
		}
		err := d.Err()
		if err != nil && worked {
			d.log.Error("a device's disk has failed", "dir", d.opts.Dir, "err", err)
		} else if err == nil && !worked {
			d.log.Info("a device's disk has recovered", "dir", d.opts.Dir)
		}
		worked = err == nil
	}
}
