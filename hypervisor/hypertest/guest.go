package hypertest

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/hypervisor"
)

// testGuest tests all operations on a VM with a running guest.
func (s *Suite) testGuest(t *testing.T) {
	t.Parallel()
	m := s.start(t)
	name := m.spec.Name
	m.check("define", m.d.Define(m.ctx(), m.spec))
	begin := time.Now()
	m.check("start", m.d.Start(m.ctx(), name))
	started := time.Since(begin)
	c := m.console()
	log, err := hypervisor.TailConsole(m.spec.ConsoleLog, 1<<16)
	m.check("console log", err)
	if len(log) > 0 {
		t.Fatalf("a VM that was not resumed wrote %q", log)
	}
	m.check("resume", m.d.Resume(m.ctx(), name))
	m.await(hypervisor.StateRunning)
	c.wait(s.Ready, s.Timeout)
	stats, err := m.d.Stats(m.ctx(), name)
	m.check("stats", err)
	t.Logf("start %v, up %v, %v of CPU, RSS %d MiB", started.Round(time.Millisecond),
		time.Since(begin).Round(time.Millisecond),
		stats.CPUTime.Round(time.Millisecond), stats.MemoryRSS>>20)
	if stats.CPUTime == 0 || stats.MemoryRSS == 0 {
		t.Errorf("Stats returned implausible values: %+v", stats)
	}

	s.identity(m, c)
	s.devices(m, c)

	// Opening a second console closes the first. The log has the output of both.
	c2 := m.console()
	// The quotes keep the terminal's echo of the command from matching the expected output.
	c2.typeLine("echo se''cond")
	c2.wait("second", s.Timeout)
	log, err = hypervisor.TailConsole(m.spec.ConsoleLog, 1<<16)
	m.check("console log", err)
	if !bytes.Contains(log, []byte(s.Ready)) || !bytes.Contains(log, []byte("second")) {
		t.Fatalf("the console log lacks the expected output: %q", log)
	}

	// The guest honors reboot and shutdown requests.
	c2.forget()
	m.reboot(s.Timeout, false)
	m.awaitKind(hypervisor.EventReboot, "")
	c2.wait(s.Ready, s.Timeout)
	m.want(hypervisor.StateRunning)

	m.check("stop", m.d.Stop(m.ctx(), name, s.Timeout))
	m.await(hypervisor.StateOff, hypervisor.ReasonGuest)
	m.want(hypervisor.StateOff, hypervisor.ReasonGuest)
	_, err = m.d.Console(m.ctx(), name)
	m.wantError("console of a VM that is off", err, hypervisor.ErrState)

	// The guest shuts down on its own.
	m.check("start", m.d.Start(m.ctx(), name))
	c = m.console()
	m.check("resume", m.d.Resume(m.ctx(), name))
	c.wait(s.Ready, s.Timeout)
	c.typeLine("poweroff -f")
	m.await(hypervisor.StateOff, hypervisor.ReasonGuest)
	m.want(hypervisor.StateOff, hypervisor.ReasonGuest)
}

func (s *Suite) identity(m *testVM, c *consoleReader) {
	for file, want := range map[string]string{
		"product_uuid": m.spec.UUID, "sys_vendor": m.spec.Identity.Manufacturer,
		"product_name": m.spec.Identity.Product, "product_serial": m.spec.UUID,
		"chassis_asset_tag": m.spec.Identity.Asset,
	} {
		c.typeLine("echo ''" + file + "=$(cat /sys/class/dmi/id/" + file + ")")
		c.wait(file+"="+want, s.Timeout)
	}
}

// devices attaches and detaches a disk and a network interface while the guest runs.
func (s *Suite) devices(m *testVM, c *consoleReader) {
	name := m.spec.Name
	if s.Disk != nil {
		serial := fmt.Sprintf("vol%017x", rand.Uint64()>>4)
		disk := s.Disk(m.t, m.dir, serial, 16<<20)
		m.check("attach disk", m.d.AttachDisk(m.ctx(), name, disk))
		m.check("attach disk again", m.d.AttachDisk(m.ctx(), name, disk))
		// The guest must find the disk by its serial, see the right size, and be able to write and read it.
		find := `d=$(for b in /sys/block/vd*; do [ "$(cat $b/serial)" = ` + serial + ` ] && echo ${b##*/}; done); `
		// Poll, because the disk takes a moment to appear.
		c.typeLine("d=; while [ -z \"$d\" ]; do " + find + "sleep 0.1; done; echo size=$(cat /sys/block/$d/size)")
		// sysfs reports sizes in 512-byte sectors.
		c.wait("size=32768", s.Timeout)
		m.check("limit disk", m.d.LimitDisk(m.ctx(), name, serial, hypervisor.Limits{IOPS: 1000, Bytes: 100 << 20}))
		m.check("resize disk", m.d.ResizeDisk(m.ctx(), name, serial, 32<<20))
		c.typeLine(
			"until [ $(cat /sys/block/$d/size) = 65536 ]; do sleep 0.1; done; echo size=$(cat /sys/block/$d/size)")
		c.wait("size=65536", s.Timeout)
		m.check("detach disk", m.d.DetachDisk(m.ctx(), name, serial))
		m.awaitKind(hypervisor.EventDiskDetached, serial)
		m.check("detach disk again", m.d.DetachDisk(m.ctx(), name, serial))
		c.typeLine(find + "echo gone=[$d]")
		c.wait("gone=[]", s.Timeout)
	}
	if s.NIC != nil {
		nic := s.NIC(m.t)
		m.check("attach interface", m.d.AttachNIC(m.ctx(), name, nic))
		m.check("attach interface again", m.d.AttachNIC(m.ctx(), name, nic))
		c.typeLine("sleep 1; echo mac=$(cat /sys/class/net/eth*/address)")
		c.wait("mac="+nic.MAC, s.Timeout)
		m.check("detach interface", m.d.DetachNIC(m.ctx(), name, nic.MAC))
		m.awaitKind(hypervisor.EventNICDetached, nic.MAC)
		m.check("detach interface again", m.d.DetachNIC(m.ctx(), name, nic.MAC))
	}
}

// testUnresponsiveGuest tests a guest that ignores requests: the driver must turn it off after the grace period. Then
// the emulator is killed.
func (s *Suite) testUnresponsiveGuest(t *testing.T) {
	t.Parallel()
	m := s.start(t)
	name := m.spec.Name
	m.check("define", m.d.Define(m.ctx(), m.spec))
	run := func() *consoleReader {
		t.Helper()
		m.check("start", m.d.Start(m.ctx(), name))
		c := m.console()
		m.check("resume", m.d.Resume(m.ctx(), name))
		c.wait(s.Ready, s.Timeout)
		return c
	}
	c := run()
	// Without acpid, the guest ignores the power button.
	c.typeLine("killall acpid; echo de''af")
	c.wait("deaf", s.Timeout)
	c.forget()
	begin := time.Now()
	m.reboot(time.Second, true)
	if d := time.Since(begin); d < time.Second {
		t.Errorf("reset after %v, before grace was over", d)
	}
	c.wait(s.Ready, s.Timeout)
	// The reset must not leave a pending reboot: a guest that shuts down now must stay off.
	c.typeLine("poweroff -f")
	m.await(hypervisor.StateOff, hypervisor.ReasonGuest)
	time.Sleep(300 * time.Millisecond)
	m.want(hypervisor.StateOff, hypervisor.ReasonGuest)

	c = run()
	c.typeLine("killall acpid; echo de''af")
	c.wait("deaf", s.Timeout)
	m.check("stop", m.d.Stop(m.ctx(), name, time.Second))
	m.await(hypervisor.StateOff, hypervisor.ReasonDestroyed)
	m.want(hypervisor.StateOff, hypervisor.ReasonDestroyed)

	if s.Kill != nil {
		m.check("start", m.d.Start(m.ctx(), name))
		m.check("resume", m.d.Resume(m.ctx(), name))
		m.await(hypervisor.StateRunning)
		begin := time.Now()
		s.Kill(t, name)
		m.await(hypervisor.StateOff, hypervisor.ReasonCrashed)
		t.Logf("the death of an emulator is known after %v", time.Since(begin).Round(time.Millisecond))
		m.want(hypervisor.StateOff, hypervisor.ReasonCrashed)
	}
}

func (m *testVM) reboot(grace time.Duration, wantReset bool) {
	reset, err := m.d.Reboot(m.ctx(), m.spec.Name, grace)
	m.check("reboot", err)
	if reset != wantReset {
		m.t.Errorf("Reboot within %v returned reset = %t, want %t", grace, reset, wantReset)
	}
}
