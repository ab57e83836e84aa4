//go:build server

package server

import (
	"regexp"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
)

const installPage = "docs/how-to/install.md"

// newServer returns a server that runs instances.
func newServer(t *testing.T, suite string) *machine {
	m := newMachine(t, suite, 0)
	m.install(t)
	m.sh(t, `systemctl enable --now aureole`)
	m.enableInstances(t)
	return m
}

// follow runs the commands of a section of the page on installation, as they are written.
func (m *machine) follow(t *testing.T, title string) string {
	t.Helper()
	step(t, "%s: %s", m.address, title)
	return m.sh(t, documented(t, installPage, title))
}

// install installs the package on a fresh server.
func (m *machine) install(t *testing.T) {
	m.prepare(t)
	m.put(t, repository(t, "."), ".", "dist/*_amd64.deb")
	m.follow(t, "Install the Debian package")
}

// prepare makes a fresh server ready for an installation. At the end of the test, the logs of the server are checked.
func (m *machine) prepare(t *testing.T) {
	m.awaitBoot(t)
	t.Cleanup(func() {
		if m.off() {
			return
		}
		m.checkLogs(t)
		if t.Failed() {
			log, _ := m.try(`journalctl --no-pager -n 60 -u aureole -u libvirtd -u libvirt-guests | cut -c1-400`)
			t.Logf("the journal of %s:\n%s", m.address, log)
		}
	})
	m.expect(t, `cat /sys/module/apparmor/parameters/enabled; test -c /dev/kvm`, "Y")
	m.sh(t, `rm -f /var/lib/apt/lists/*_*`) // apt would read them for minutes, and cannot reach their mirror
}

func (m *machine) enableInstances(t *testing.T) {
	m.follow(t, "Run real guests")
	m.awaitHost(t)
}

// awaitHost waits until the present process of the server runs instances, and checks that it uses KVM.
func (m *machine) awaitHost(t *testing.T) {
	t.Helper()
	equal(t, "how guests are executed", m.awaitScript(t, `id=$(systemctl show --value -p InvocationID aureole)
		journalctl -o cat _SYSTEMD_INVOCATION_ID=$id | grep -o 'execution=[a-z]*' | tail -n 1`), "execution=kvm")
	m.awaitScript(t, `curl -fsS localhost:9001/readyz`)
}

// awaitCalm waits until the status of the server names no problem.
func (m *machine) awaitCalm(t *testing.T) {
	t.Helper()
	m.awaitScript(t, `aureole status >status.txt || true; cat status.txt; grep -q 'Nothing needs attention' status.txt`)
}

// tinyImage adds the tiny image, and returns its ID. The server has no way to Debian's mirror, so it finds the image in
// its cache.
func (m *machine) tinyImage(t *testing.T) string {
	t.Helper()
	m.cacheTinyImage(t)
	return m.sh(t, `aureole image tiny --cmdline '`+harness.QuickBoot+`'`)
}

func (m *machine) cacheTinyImage(t *testing.T) {
	m.put(t, cached(t, "server"), ".cache/aureole", "tinyimage/tiny-*")
}

// maxRepeats is how often a process of the server may log the same warning or error.
const maxRepeats = 4

// checkLogs fails the test for denials by AppArmor, and for steps that the server keeps repeating, in any boot.
func (m *machine) checkLogs(t *testing.T) {
	t.Helper()
	out, err := m.try(`journalctl -o cat _TRANSPORT=kernel _TRANSPORT=audit | { grep 'apparmor="DENIED"' || true; }`)
	if err != nil || out != "" {
		t.Errorf("AppArmor on %s has denied (%v):\n%s", m.address, err, out)
	}
	// On an emulated server, libvirt takes longer to load a profile of AppArmor than a status check waits. The server
	// logs that only when the check before has succeeded, so the line is no step that keeps failing.
	out, err = m.try(`journalctl -u aureole | { grep -E 'level=(WARN|ERROR)' |
		grep -v 'cannot run status checks.*context deadline exceeded' || true; }`)
	if err != nil {
		t.Errorf("read the journal of %s: %v", m.address, err)
	}
	message := regexp.MustCompile(`(aureole\[\d+\]):.*? msg=("[^"]*"|\S+)`)
	counts := map[string]int{}
	for line := range strings.Lines(out) {
		found := message.FindStringSubmatch(line)
		if found == nil {
			t.Errorf("a line of the journal has an unknown form: %s", line)
			continue
		}
		key := found[1] + found[2]
		switch counts[key]++; counts[key] {
		case 1:
			t.Logf("%.400s", strings.TrimSpace(line))
		case maxRepeats + 1:
			t.Errorf("the log of %s keeps repeating: %s", m.address, line)
		}
	}
}
