package libvirt

import (
	"bytes"
	"path/filepath"

	lx "libvirt.org/go/libvirtxml"

	"github.com/aureole-cloud/aureole/hypervisor"
)

// libvirt gives the same reason, "shutdown", for a guest that has powered itself off, for a guest whose power button
// another program has pressed, and for an emulator that has got SIGTERM. Only the emulator can tell them apart. It
// traces these requests to its log, which virtlogd writes also while libvirtd and the server are stopped.

const (
	emulatorLogs = "/var/log/libvirt/qemu"
	// logTail is how much of an emulator's log is read, in bytes.
	logTail = 1 << 20

	tracePowerButton = "qemu_system_powerdown_request"
	tracePowerOff    = "qemu_system_shutdown_request"
	traceRunState    = "runstate_set"
)

// tracePower makes the emulator of a VM log the events that show who shut the VM down.
func tracePower(x *lx.Domain) {
	if x.QEMUCommandline == nil {
		x.QEMUCommandline = new(lx.DomainQEMUCommandline)
	}
	for _, event := range []string{tracePowerButton, tracePowerOff, traceRunState} {
		x.QEMUCommandline.Args = append(x.QEMUCommandline.Args,
			lx.DomainQEMUCommandlineArg{Value: "-trace"}, lx.DomainQEMUCommandlineArg{Value: event})
	}
}

// endedByHost reports whether the log of a VM that has shut down shows a cause outside the guest. Without a log, or if
// the emulator has traced nothing, libvirt's reason stands.
func endedByHost(m hypervisor.VM) bool {
	if m.State != hypervisor.StateOff || m.Reason != hypervisor.ReasonGuest {
		return false
	}
	log, _ := hypervisor.TailConsole(filepath.Join(emulatorLogs, filepath.Base(m.Name)+".log"), logTail)
	return showsOutsideCause(log)
}

// showsOutsideCause reports whether the trace events of the last run in a QEMU log show a shutdown that the guest did
// not initiate.
func showsOutsideCause(log []byte) bool {
	var traced, pressed, byGuest bool
	for line := range bytes.Lines(log) {
		has := func(text string) bool { return bytes.Contains(line, []byte(text)) }
		switch {
		case has(": starting up libvirt version"):
			traced, pressed, byGuest = false, false, false
		case bytes.HasPrefix(line, []byte("-trace ")): // the command line
		case has(tracePowerButton):
			traced, pressed = true, true
		case has(tracePowerOff):
			// A power-off is the guest's own decision only if no button press preceded it.
			traced, pressed, byGuest = true, false, !pressed
		case has(traceRunState):
			// For a reboot, libvirt lets the guest power off, and then runs the VM again.
			traced, byGuest = true, byGuest && !bytes.HasSuffix(bytes.TrimSpace(line), []byte("(running)"))
		}
	}
	return traced && !byGuest
}
