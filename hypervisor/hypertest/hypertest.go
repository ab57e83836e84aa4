// Package hypertest contains the tests that every driver of package hypervisor must pass. It uses only the interface
// and VMs that the driver's own test describes.
package hypertest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/hypervisor"
)

// Suite is the driver conformance suite. Each driver's test fills in its fields and calls Run.
type Suite struct {
	// Open returns a driver for the given owner. The suite closes it.
	Open func(t *testing.T, owner string) hypervisor.Driver
	// Spec describes a small VM with a console log in dir. If Guests is true, the guest must write Ready to its
	// console when it has booted, then run the commands that it reads there, and shut down when the power button is
	// pressed.
	Spec  func(t *testing.T, name, dir string) *hypervisor.Spec
	Ready string
	// Guests indicates that VMs execute guests. If it is false, only the calls are tested.
	Guests bool
	// Timeout is how long a guest may take to boot or to shut down.
	Timeout time.Duration
	// Kill kills the emulator of a running VM. It is nil if the driver has no emulator.
	Kill func(t *testing.T, name string)
	// Disk makes a disk with the given serial and size. It is nil if the driver cannot attach disks.
	Disk func(t *testing.T, dir, serial string, size int64) *hypervisor.Disk
	// NIC makes a network interface, which exists until the test ends. It is nil if the driver cannot attach
	// interfaces.
	NIC func(t *testing.T) *hypervisor.NIC
}

// Run runs all tests.
func (s *Suite) Run(t *testing.T) {
	if s.Timeout == 0 {
		s.Timeout = time.Minute
	}
	t.Run("Define", s.testDefine)
	t.Run("Owners", s.testOwners)
	t.Run("Calls", s.testCalls)
	t.Run("Contexts", s.testContexts)
	t.Run("Power", s.testPower)
	t.Run("Concurrent", s.testConcurrent)
	if s.Disk != nil {
		t.Run("DevicesOff", s.testDevicesOff)
	}
	if s.Guests {
		t.Run("Guest", s.testGuest)
		t.Run("Unwilling", s.testUnresponsiveGuest)
	}
}

// testVM is a VM in a test, with a driver of its own.
type testVM struct {
	t      *testing.T
	s      *Suite
	d      hypervisor.Driver
	spec   *hypervisor.Spec
	dir    string
	events <-chan hypervisor.Event
	lists  int // number of EventResync events
}

func (s *Suite) owner(t *testing.T) string {
	return fmt.Sprintf("test-%s-%08x", strings.ReplaceAll(t.Name(), "/", "."), rand.Uint32())
}

// start returns a driver and the description of a VM. It removes both when the test ends.
func (s *Suite) start(t *testing.T) *testVM {
	t.Helper()
	m := &testVM{t: t, s: s, dir: shortDir(t)}
	m.d = s.Open(t, s.owner(t))
	m.spec = s.Spec(t, fmt.Sprintf("hypertest-%08x", rand.Uint32()), m.dir)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), s.Timeout)
		defer cancel()
		if err := m.d.Destroy(ctx, m.spec.Name); err != nil {
			t.Errorf("clean up: %v", err)
		}
		if err := m.d.Undefine(ctx, m.spec.Name); err != nil {
			t.Errorf("clean up: %v", err)
		}
		if err := m.d.Close(); err != nil {
			t.Errorf("close: %v", err)
		}
	})
	m.check("prepare", m.d.Prepare(m.ctx(), m.dir))
	m.events = m.d.Watch(t.Context())
	if e := m.event("the first event"); e.Kind != hypervisor.EventResync {
		t.Fatalf("first event %+v, want a resync", e)
	}
	return m
}

// shortDir returns a temporary directory that other users may traverse, unlike that of t.TempDir: the emulator runs as
// another user.
func shortDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "hypertest")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

func (m *testVM) ctx() context.Context {
	ctx, cancel := context.WithTimeout(m.t.Context(), m.s.Timeout)
	m.t.Cleanup(cancel)
	return ctx
}

func (m *testVM) check(what string, err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatalf("%s: %v", what, err)
	}
}

func (m *testVM) wantError(what string, err, want error) {
	m.t.Helper()
	if !errors.Is(err, want) {
		m.t.Fatalf("%s: error %v, want %v", what, err, want)
	}
}

// want checks that Get and List report the VM in state, for one of reasons if any are given.
func (m *testVM) want(state hypervisor.State, reasons ...hypervisor.Reason) {
	m.t.Helper()
	got, err := m.d.Get(m.ctx(), m.spec.Name)
	m.check("get", err)
	m.compare("get", got.State, got.Reason, state, reasons)
	if got.Name != m.spec.Name || got.UUID != m.spec.UUID {
		m.t.Fatalf("get: %+v, want name %s and UUID %s", got, m.spec.Name, m.spec.UUID)
	}
	list, err := m.d.List(m.ctx())
	m.check("list", err)
	if len(list) != 1 || list[0] != got {
		m.t.Fatalf("list: %+v, want only %+v", list, got)
	}
}

func (m *testVM) compare(
	what string, gotState hypervisor.State, gotReason hypervisor.Reason, state hypervisor.State,
	reasons []hypervisor.Reason,
) {
	m.t.Helper()
	ok := len(reasons) == 0
	for _, r := range reasons {
		ok = ok || r == gotReason
	}
	if gotState != state || !ok {
		m.t.Fatalf("%s: %s (%s), want %s %v", what, gotState, gotReason, state, reasons)
	}
}

func (m *testVM) event(what string) hypervisor.Event {
	m.t.Helper()
	select {
	case e, ok := <-m.events:
		if !ok {
			m.t.Fatalf("%s: the events ended", what)
		}
		// The first EventResync arrives at once. A second arrives when the driver has subscribed to the daemon's
		// events.
		if e.Kind == hypervisor.EventResync {
			if m.lists++; m.lists > 2 {
				m.t.Fatalf("%s: got a third EventResync, want at most two", what)
			}
		}
		return e
	case <-time.After(m.s.Timeout):
		m.t.Fatalf("%s: no event", what)
	}
	panic("unreachable")
}

// await ignores events until the VM has the given state. After an EventResync it reads the state with Get, because the
// event may have been missed.
func (m *testVM) await(state hypervisor.State, reasons ...hypervisor.Reason) {
	m.t.Helper()
	for {
		e := m.event("event of state " + state.String())
		if e.Kind == hypervisor.EventResync {
			if got, err := m.d.Get(m.ctx(), m.spec.Name); err == nil && got.State == state {
				m.compare("get", got.State, got.Reason, state, reasons)
				return
			}
		}
		if e.Kind == hypervisor.EventState && e.VM == m.spec.Name && e.State == state {
			m.compare("event", e.State, e.Reason, state, reasons)
			return
		}
	}
}

func (m *testVM) awaitKind(kind hypervisor.EventKind, device string) {
	m.t.Helper()
	for {
		if e := m.event("event of a device"); e.Kind == kind && e.VM == m.spec.Name && e.Device == device {
			return
		}
	}
}

// consoleReader collects the output of a console and sends input to it.
type consoleReader struct {
	t    *testing.T
	rw   io.ReadWriteCloser
	mu   sync.Mutex
	text bytes.Buffer
}

func (m *testVM) console() *consoleReader {
	m.t.Helper()
	rw, err := m.d.Console(m.t.Context(), m.spec.Name)
	m.check("console", err)
	c := &consoleReader{t: m.t, rw: rw}
	go func() {
		buf := make([]byte, 4096)
		for {
			n, err := rw.Read(buf)
			c.mu.Lock()
			c.text.Write(buf[:n])
			c.mu.Unlock()
			if err != nil {
				return
			}
		}
	}()
	return c
}

func (c *consoleReader) wait(text string, timeout time.Duration) {
	c.t.Helper()
	for end := time.Now().Add(timeout); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		c.mu.Lock()
		found := bytes.Contains(c.text.Bytes(), []byte(text))
		c.mu.Unlock()
		if found {
			return
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.t.Fatalf("console: no %q in\n%s", text, c.text.Bytes())
}

func (c *consoleReader) typeLine(line string) {
	c.t.Helper()
	if _, err := io.WriteString(c.rw, line+"\n"); err != nil {
		c.t.Fatalf("type: %v", err)
	}
}

// forget drops the output that was read so far.
func (c *consoleReader) forget() {
	c.mu.Lock()
	c.text.Reset()
	c.mu.Unlock()
}
