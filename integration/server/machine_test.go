//go:build server

package server

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// The releases of Debian.
const debian13, debian12 = "trixie", "bookworm"

// machine is a server in a virtual machine. Its disk lasts until the end of the test.
type machine struct {
	address string
	dir     string // has the disk, and the log of the serial console
	key     ssh.Signer
	command []string // of its emulator

	emulator *exec.Cmd
	monitor  io.Writer
	ended    chan struct{} // closed when the emulator has ended

	mu     sync.Mutex
	client *ssh.Client // nil until it is needed
}

// emulated reports whether the servers have emulated processors, because this machine has no nested KVM.
func emulated() bool {
	for _, module := range []string{"kvm_intel", "kvm_amd"} {
		nested, _ := os.ReadFile("/sys/module/" + module + "/parameters/nested")
		if _, err := os.Stat("/dev/kvm"); err == nil && bytes.ContainsAny(nested, "1Y") {
			return false
		}
	}
	return true
}

// processor returns qemu's arguments for the first or the second kind of processor. Both can run guests by KVM.
func processor(kind int) []string {
	if !emulated() {
		return []string{"-accel", "kvm", "-smp", "2", "-cpu", []string{"host", "host,-avx2,-movbe"}[kind]}
	}
	// Several emulated processors are no faster, and less stable.
	return []string{"-accel", "tcg,tb-size=1024", "-cpu", []string{"EPYC", "EPYC-Rome"}[kind] + ",+svm,+npt"}
}

// newMachine returns a fresh server, the first or the second of the LAN. It does not wait for the boot. The first
// continues from a saved boot; the second cannot, because it has another processor and another address.
func newMachine(t *testing.T, suite string, number int) *machine {
	booted := bootedDisk(t, suite)
	m := assemble(t, suite, number)
	local(t, `cp --sparse=always "$1" "$2/disk.qcow2"`, booted, m.dir)
	if number == 0 {
		m.powerOn(t, "-loadvm", "booted")
		m.awaitScript(t, `true`)
		m.sh(t, fmt.Sprint("date -s @", time.Now().Unix()))
	} else {
		m.powerOn(t)
	}
	t.Cleanup(func() {
		if t.Failed() && *hold > 0 {
			step(t, "to look at the server: nsenter --net --target %d ssh -i %s %s", os.Getpid(),
				cached(t, "server/"+suite+"/key"), m.address)
			time.Sleep(*hold)
		}
		m.cutPower()
	})
	return m
}

// bootedDisk returns a cached disk with the snapshot "booted" of a server after its first boot, which takes longest.
func bootedDisk(t *testing.T, suite string) string {
	m, files := assemble(t, suite, 0), cached(t, "server/"+suite)
	recipe := strings.ReplaceAll(strings.Join(m.command, " "), m.dir, "") + local(t, `qemu-system-x86_64 --version`)
	path := fmt.Sprintf("%s/booted-%.4x.qcow2", files, sha256.Sum256([]byte(recipe)))
	if _, err := os.Stat(path); err == nil {
		return path
	}
	local(t, `qemu-img create -q -f qcow2 -F raw -b "$1/base.raw" "$2/disk.qcow2"`, files, m.dir)
	m.powerOn(t)
	defer m.cutPower()
	m.awaitBoot(t)
	m.sh(t, `virsh domcapabilities >/dev/null; systemctl reset-failed; sync`) // libvirt examines qemu once
	m.hangUp()
	testutil.MustGet(io.WriteString(m.monitor, "savevm booted\nquit\n"))(t)
	<-m.ended
	local(t, `qemu-img snapshot -l "$1/disk.qcow2" | grep booted; mv "$1/disk.qcow2" "$2.new"; mv "$2.new" "$2"`,
		m.dir, path)
	return path
}

// assemble returns a machine that is off and has no disk yet.
func assemble(t *testing.T, suite string, number int) *machine {
	files, tap := cached(t, "server/"+suite), fmt.Sprint("tap", number)
	m := &machine{address: fmt.Sprint("192.0.2.", 2+number), dir: t.TempDir()}
	m.key = testutil.MustGet(ssh.ParsePrivateKey(testutil.MustGet(os.ReadFile(files + "/key"))(t)))(t)
	// An emulated processor misses the kernel's checks of its timers, and systemd's usual deadlines.
	kernel := "root=/dev/vda ro console=ttyS0 quiet net.ifnames=0 no_timer_check tsc=reliable " + harness.QuickBoot +
		" systemd.default_timeout_start_sec=900 systemd.default_device_timeout_sec=900 systemd.ssh_auto=no" +
		fmt.Sprintf(" systemd.mask=modprobe@drm.service systemd.machine_id=%032x", 1+number)
	m.command = append(processor(number), "-machine", "q35,smbus=off,sata=off,i8042=off", "-m", "4G", "-nodefaults",
		"-display", "none", "-monitor", "stdio", "-no-reboot",
		"-kernel", files+"/vmlinuz", "-initrd", files+"/initrd", "-append", kernel,
		"-drive", "file="+m.dir+"/disk.qcow2,if=virtio,discard=unmap", "-device", "virtio-rng-pci",
		"-netdev", "tap,id=lan,script=no,downscript=no,ifname="+tap,
		"-device", fmt.Sprintf("virtio-net-pci,netdev=lan,romfile=,mac=52:54:00:00:00:%02x", 2+number),
		"-chardev", "file,id=log,append=on,path="+m.dir+"/console.log", "-serial", "chardev:log")
	return m
}

func (m *machine) powerOn(t *testing.T, args ...string) {
	cmd, ended := exec.Command("qemu-system-x86_64", slices.Concat(m.command, args)...), make(chan struct{})
	log := testutil.MustGet(os.Create(filepath.Join(m.dir, "emulator.log")))(t)
	defer log.Close()
	cmd.Stderr, cmd.SysProcAttr = log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	m.monitor = testutil.MustGet(cmd.StdinPipe())(t)
	testutil.Must(t, cmd.Start())
	go func() {
		_ = cmd.Wait()
		m.hangUp() // or a call would wait for its response until the end of the step
		close(ended)
	}()
	m.emulator, m.ended = cmd, ended
}

// cutPower ends the machine at once. It loses its page cache, but nothing that its disk has acknowledged.
func (m *machine) cutPower() {
	_ = m.emulator.Process.Kill()
	<-m.ended
}

// reboot lets systemd shut the machine down, and powers it on again. It does not wait for the boot.
func (m *machine) reboot(t *testing.T) {
	t.Helper()
	step(t, "rebooting %s", m.address)
	m.sh(t, `systemd-run --quiet --on-active=1 --timer-property=AccuracySec=1s systemctl reboot`)
	select {
	case <-m.ended:
	case <-time.After(*stepTimeout):
		t.Fatalf("the server does not shut down:\n%s", m.lastOutput())
	}
	if !m.emulator.ProcessState.Success() {
		m.mustRun(t)
	}
	step(t, "%s is down", m.address)
	m.powerOn(t)
}

func (m *machine) off() bool {
	select {
	case <-m.ended:
		return true
	default:
		return false
	}
}

// mustRun ends the test if the machine is off. It tells a crash of the emulator from a fault of the server.
func (m *machine) mustRun(t *testing.T) {
	t.Helper()
	switch {
	case !m.off():
	case m.emulator.ProcessState.Success():
		t.Fatalf("the server has gone down:\n%s", m.lastOutput())
	default:
		t.Fatalf("the emulator of the test has died (%v), which says nothing about Aureole:\n%s",
			m.emulator.ProcessState, m.lastOutput())
	}
}

func (m *machine) lastOutput() string {
	console, _ := os.ReadFile(filepath.Join(m.dir, "console.log"))
	emulator, _ := os.ReadFile(filepath.Join(m.dir, "emulator.log"))
	return string(console[max(0, len(console)-2000):]) + string(emulator[max(0, len(emulator)-500):])
}

// pollEvery is long, because each try takes the processor from what the test waits for.
const pollEvery = 10 * time.Second

// await calls try until it succeeds.
func (m *machine) await(t *testing.T, what string, try func() error) {
	t.Helper()
	for deadline := time.Now().Add(*stepTimeout); ; time.Sleep(pollEvery) {
		err := try()
		if err == nil {
			return
		}
		m.mustRun(t)
		if time.Now().After(deadline) {
			t.Fatalf("waited %v until %s: %v", *stepTimeout, what, err)
		}
	}
}

// awaitScript repeats a script until it succeeds, and returns its output.
func (m *machine) awaitScript(t *testing.T, script string) (out string) {
	t.Helper()
	m.await(t, script, func() (err error) {
		out, err = m.try(script)
		return err
	})
	return out
}

func (m *machine) awaitBoot(t *testing.T) {
	t.Helper()
	m.awaitScript(t, `state=$(systemctl is-system-running --wait || true); [[ $state = running || $state = degraded ]]`)
	step(t, "%s has booted", m.address)
}

func (m *machine) connection() (*ssh.Client, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.client != nil {
		return m.client, nil
	}
	conn, err := net.DialTimeout("tcp", m.address+":22", 5*time.Second)
	if err == nil {
		m.client, err = signIn(conn, "root", m.key)
	}
	return m.client, err
}

func (m *machine) hangUp() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.client != nil {
		_ = m.client.Close()
		m.client = nil
	}
}

// dial opens a connection from the machine.
func (m *machine) dial(ctx context.Context, network, address string) (net.Conn, error) {
	client, err := m.connection()
	if err != nil {
		return nil, err
	}
	return client.DialContext(ctx, network, address)
}

// try runs a script of bash as root.
func (m *machine) try(script string) (string, error) {
	client, err := m.connection()
	if err != nil {
		return "", err
	}
	return run(client, "set -eo pipefail\n"+script)
}

func (m *machine) sh(t *testing.T, script string) string {
	t.Helper()
	out, err := m.try(script)
	if err != nil {
		m.mustRun(t)
		t.Fatalf("%s\n%v", script, err)
	}
	return out
}

func (m *machine) expect(t *testing.T, script, want string) {
	t.Helper()
	equal(t, script, m.sh(t, script), want)
}

// put copies files or directories of a directory to the machine. Names may be patterns of the shell.
func (m *machine) put(t *testing.T, from, to string, names ...string) {
	t.Helper()
	session := testutil.MustGet(testutil.MustGet(m.connection())(t).NewSession())(t)
	defer session.Close()
	pack := exec.Command("sh", "-c", "tar -cS "+strings.Join(names, " "))
	pack.Dir = from
	session.Stdin = testutil.MustGet(pack.StdoutPipe())(t)
	testutil.Must(t, pack.Start())
	out, err := session.CombinedOutput(fmt.Sprintf("mkdir -p %[1]s && tar -C %[1]s -x --no-same-owner", to))
	if err = errors.Join(err, pack.Wait()); err != nil {
		t.Fatalf("copy %q: %v: %s", names, err, out)
	}
}

func signIn(conn net.Conn, user string, key ssh.Signer) (*ssh.Client, error) {
	defer time.AfterFunc(3*time.Minute, func() { _ = conn.Close() }).Stop()
	c, channels, requests, err := ssh.NewClientConn(conn, "", &ssh.ClientConfig{
		User: user, Auth: []ssh.AuthMethod{ssh.PublicKeys(key)}, HostKeyCallback: ssh.InsecureIgnoreHostKey(),
		Config: ssh.Config{Ciphers: []string{ssh.CipherChaCha20Poly1305, ssh.CipherAES128CTR}}, // quick to emulate
	})
	if err != nil {
		return nil, err
	}
	return ssh.NewClient(c, channels, requests), nil
}

// run returns the standard output of a command without the space around it. An error includes both outputs.
func run(client *ssh.Client, command string) (string, error) {
	defer time.AfterFunc(*stepTimeout, func() { _ = client.Close() }).Stop()
	session, err := client.NewSession()
	if err != nil {
		return "", err
	}
	defer session.Close()
	var stderr bytes.Buffer
	session.Stderr = &stderr
	out, err := session.Output(command)
	if err != nil {
		err = fmt.Errorf("%w: %s%s", err, out, stderr.Bytes())
	}
	return strings.TrimSpace(string(out)), err
}
