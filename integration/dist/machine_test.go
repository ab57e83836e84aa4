//go:build dist

package dist

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// machine is a fresh Debian that runs systemd and has no network. Its user "admin" may use sudo.
type machine struct {
	init string // pid of its systemd
	home string // the user's home directory, as this machine sees it
}

func boot(t *testing.T) *machine {
	dir := t.TempDir()
	m := &machine{home: filepath.Join(dir, "home")}
	testutil.Must(t, os.Mkdir(m.home, 0o755))
	// nspawn turns SIGTERM into a shutdown. The mount ends with its namespace.
	d := start(t, "unshare", "--mount", "sh", "-ec", `
		cd "$1"
		mkdir upper work root
		mount -t tmpfs run /run
		mount -t overlay -o lowerdir="$2",upperdir=upper,workdir=work overlay root
		chroot root useradd --no-create-home --shell /bin/bash admin
		echo 'admin ALL=(ALL:ALL) NOPASSWD: ALL' >root/etc/sudoers.d/admin
		echo '127.0.0.1 localhost fresh' >root/etc/hosts
		echo fresh >root/etc/hostname
		exec systemd-nspawn --quiet --boot --register=no --keep-unit --private-network --link-journal=no \
			--system-call-filter='landlock_add_rule landlock_create_ruleset landlock_restrict_self' \
			--console=read-only --machine=aureole-test-$$ --directory=root --bind="$1/home:/home/admin"`,
		"sh", dir, cached(t, "dist-root"))
	eventually(t, "Debian has booted", func() (err error) {
		if m.init, err = try(t, "pgrep", "--exact", "--parent", fmt.Sprint(d.cmd.Process.Pid), "systemd"); err == nil {
			_, err = m.try(t, "systemctl is-active multi-user.target")
		}
		return err
	})
	t.Cleanup(func() {
		if t.Failed() {
			log, _ := exec.Command("nsenter", "--all", "--target", m.init,
				"journalctl", "--no-pager", "-n", "15", "-o", "cat", "-u", "aureole", "-u", "libvirtd").CombinedOutput()
			t.Logf("journal:\n%s", log)
		}
	})
	m.copyDist(t, repository(t, "dist"))
	m.sh(t, "sudo chown admin . && ! command -v go")
	return m
}

// copyDist replaces the user's directory dist.
func (m *machine) copyDist(t *testing.T, from string) {
	sh(t, `rm -rf "$2/dist" && cp -r "$1" "$2/dist" && chmod -R a+rX "$2/dist"`, from, m.home)
}

// try runs a script as the user, in a unit of the machine's systemd.
func (m *machine) try(t *testing.T, script string) (string, error) {
	write(t, filepath.Join(m.home, ".script"), script)
	return try(t, "nsenter", "--all", "--target", m.init, "systemd-run", "--quiet", "--pipe", "--wait", "--collect",
		"--uid=admin", "--working-directory=/home/admin", "--setenv=LANG=C.UTF-8",
		"bash", "-e", "-o", "pipefail", ".script")
}

func (m *machine) sh(t *testing.T, script string) string {
	t.Helper()
	out, err := m.try(t, script)
	if err != nil {
		t.Fatalf("%s\n%v", script, err)
	}
	return out
}

func (m *machine) expect(t *testing.T, script, want string) {
	t.Helper()
	equal(t, script, m.sh(t, script), want)
}

// page has the commands of docs/how-to/install.md that need nothing else than Debian, by the title of their section.
type page struct {
	commands map[string]string
	followed map[string]bool
}

func readPage(t *testing.T) page {
	return page{testutil.MustGet(testutil.ShellCommands(repository(t, "docs/how-to/install.md")))(t), map[string]bool{}}
}

// follow runs the commands of a section as they are written.
func (p page) follow(t *testing.T, m *machine, title string) string {
	t.Helper()
	if p.commands[title] == "" {
		t.Fatalf("the page has no commands under %q", title)
	}
	p.followed[title] = true
	return m.sh(t, p.commands[title])
}
