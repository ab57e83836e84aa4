//go:build long

package ec2

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// onPowerButton replaces what the guest does at the first press of its power button. Later presses do nothing.
func (m *testVM) onPowerButton(t *testing.T, script string) {
	m.do(t, `printf '#!/bin/sh\nmkdir /dev/pressed || exit\n`+script+`\n' >/etc/acpi/PWRF/00000080; sync`)
}

func (m *testVM) stop(t *testing.T, force bool) {
	in := &ec2.StopInstancesInput{InstanceIds: []string{m.id}, Force: &force}
	testutil.MustGet(m.StopInstances(t.Context(), in))(t)
}

func (m *testVM) reboot(t *testing.T) {
	testutil.MustGet(m.RebootInstances(t.Context(), &ec2.RebootInstancesInput{InstanceIds: []string{m.id}}))(t)
}

func (m *testVM) terminate(t *testing.T) {
	testutil.MustGet(m.TerminateInstances(t.Context(), &ec2.TerminateInstancesInput{InstanceIds: []string{m.id}}))(t)
}

// awaitReboot waits until the guest has booted since its power button was pressed.
func (m *testVM) awaitReboot(t *testing.T) {
	for deadline := time.Now().Add(10 * time.Minute); m.try("echo up") == "up"; time.Sleep(time.Second) {
		if time.Now().After(deadline) {
			t.Fatalf("%s does not reboot", m.id)
		}
	}
	m.login(t)
}

func TestSlowGuestKeepsItsLastWrite(t *testing.T) {
	c := guests(t)
	c.Kill()
	c.SetEnv("AUREOLE_GUEST_SHUTDOWN_TIMEOUT", "") // the default, instead of the harness's
	testutil.Must(t, c.Start())
	reader := c.launchVM(t)
	cases := []struct {
		name   string
		act    func(*testVM)
		state  types.InstanceStateName
		vm     testVM
		volume string
	}{
		{name: "stop", act: func(m *testVM) { m.stop(t, false) }, state: "stopped"},
		{name: "forced stop", act: func(m *testVM) { m.stop(t, true) }, state: "stopped"},
		{name: "terminate", act: func(m *testVM) { m.terminate(t) }, state: "terminated"},
		{name: "terminate while stopping", state: "terminated", act: func(m *testVM) {
			m.stop(t, false)
			m.awaitOutput(t, "echo /dev/pressed*", "/dev/pressed")
			m.terminate(t)
		}},
		{name: "reboot", act: func(m *testVM) { m.reboot(t); m.awaitReboot(t) }, state: "running"},
	}
	for n := range cases {
		tc := &cases[n]
		tc.vm = *reader
		tc.vm.launch(t, c.image)
		tc.volume = tc.vm.plug(t, "/dev/sdf", ec2.CreateVolumeInput{Size: new(int32(1))})
		tc.vm.do(t, "mkfs.ext4 -q "+node(tc.volume)+" && mkdir /d && mount "+node(tc.volume)+" /d")
		tc.vm.onPowerButton(t, "sleep 90; echo last >/d/note; poweroff")
		tc.act(&tc.vm)
	}
	for _, tc := range cases {
		c.await(t, tc.vm.id, tc.state, 10*time.Minute)
		if tc.state != "terminated" {
			testutil.MustGet(c.DetachVolume(t.Context(), &ec2.DetachVolumeInput{VolumeId: &tc.volume}))(t)
		}
		c.awaitVolume(t, tc.volume, "available")
		reader.attach(t, tc.volume, "/dev/sdf")
		if got := reader.do(t, "mkdir -p /d; mount "+node(tc.volume)+" /d; cat /d/note; umount /d"); got != "last" {
			t.Errorf("after %s the volume has %q, want the guest's last write", tc.name, got)
		}
		reader.detach(t, tc.volume)
	}
}

func TestGuestThatIgnoresThePowerButtonIsPoweredOff(t *testing.T) {
	m := guests(t, "--guest-shutdown-timeout", "3s").launchVM(t)
	m.onPowerButton(t, "true")
	m.reboot(t)
	testutil.Eventually(t, "the owner sees the reset", func() bool {
		return strings.Contains(*m.describe(t, m.id).StateTransitionReason, "powered off")
	})
	wantNotice := func(state types.InstanceStateName) {
		if got := *m.await(t, m.id, state, boot).StateReason.Message; !strings.Contains(got, "powered off") {
			t.Errorf("the %s instance has the reason %q, want a notice of the power cut", state, got)
		}
	}
	m.stop(t, false)
	wantNotice("stopped")
	testutil.MustGet(m.StartInstances(t.Context(), &ec2.StartInstancesInput{InstanceIds: []string{m.id}}))(t)
	m.login(t)
	m.terminate(t)
	wantNotice("terminated")
}

func TestGuestThatSuspendsItselfComesBack(t *testing.T) {
	m := guests(t).launchVM(t)
	if states := m.do(t, "cat /sys/power/mem_sleep"); strings.Contains(states, "deep") {
		t.Errorf("the guest is offered the sleep states %q, want no suspend to RAM", states)
	}
	// Linux falls back to suspend-to-idle, in which the VM keeps running.
	m.do(t, "touch /dev/slept; (sleep 1; echo mem >/sys/power/state) >/dev/null 2>&1 </dev/null &")
	testutil.Eventually(t, "the guest sleeps", func() bool {
		c, err := net.DialTimeout("tcp", m.client.RemoteAddr().String(), 3*time.Second)
		return err != nil || c.Close() != nil
	})
	m.reboot(t)
	testutil.Eventually(t, "the guest has rebooted", func() bool {
		m.login(t)
		return m.try("test -e /dev/slept || echo rebooted") == "rebooted"
	})
}
