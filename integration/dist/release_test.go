//go:build dist

package dist

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const (
	siteURL    = "https://aureole.example/project"
	aptSection = "Install from an apt repository"
)

// newKey returns a directory for gpg, and the fingerprint of a new key in it.
func newKey(t *testing.T) (home, fingerprint string) {
	home = t.TempDir()
	t.Cleanup(func() { _ = exec.Command("gpgconf", "--homedir", home, "--kill", "all").Run() })
	return home, sh(t, `export GNUPGHOME=$1
		gpg --batch --passphrase '' --quick-generate-key 'Publisher <p@aureole.example>' ed25519 sign
		gpg --with-colons --list-keys | grep ^fpr | cut -d: -f10`, home)
}

func TestRelease(t *testing.T) {
	home, key := newKey(t)
	otherHome, otherKey := newKey(t)
	dir := clone(t)
	release := func(args ...string) ([]byte, error) {
		cmd := exec.CommandContext(t.Context(), "make", append([]string{"release", "ARCHS=amd64", "SYSTEMS=linux",
			"DIST_VERSION=1.2.0~rc1", "SIGNING_KEY=" + key, "SITE_URL=" + siteURL + "/",
			"SOURCE_URL=https://git.example/tree", "IMAGE=registry.example/aureole"}, args...)...)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "MAKEFLAGS=", "GNUPGHOME="+home, "PATH="+os.Getenv("PATH")+":"+tool(t, ""))
		return cmd.CombinedOutput()
	}
	for _, wrong := range []string{"SIGNING_KEY=", "SIGNING_KEY=" + otherKey, "SITE_URL=a.example", "IMAGE=a/b:tag"} {
		if out, err := release(wrong); err == nil || !strings.Contains(string(out), "make release: ") {
			t.Fatalf("make release %s: %v, want a refusal\n%s", wrong, err, out)
		}
	}
	if out, err := release(); err != nil {
		t.Fatalf("make release: %v\n%s", err, out)
	}
	files, site := filepath.Join(dir, "release/files"), filepath.Join(dir, "release/site")

	t.Run("files", func(t *testing.T) {
		sh(t, `cd "$1"; gpg --dearmor <aureole.asc >../key.gpg; gpgv --keyring ../key.gpg SHA256SUMS.asc SHA256SUMS
			diff <(sort SHA256SUMS) <(sha256sum * | grep -v SHA256SUMS | sort)`, files)
		equal(t, "the publisher", sh(t, `dpkg-deb -f "$1"/*.deb Maintainer Homepage`, files),
			"Maintainer: Publisher <p@aureole.example>\nHomepage: "+siteURL)
	})
	t.Run("chart", func(t *testing.T) {
		chart := sh(t, `grep -o 'https.*tgz' "$1/charts/index.yaml"`, site)
		equal(t, "the image", sh(t, `"$1" template "$2" | grep ' image:'`, tool(t, "helm"),
			strings.Replace(chart, siteURL, site, 1)), "image: registry.example/aureole:1.2.0-rc1")
	})
	t.Run("links", func(t *testing.T) {
		urls := sh(t, `grep runbook_url: "$1/alerts.yml" | cut -d'"' -f2 | sed 's/{{.*}}/job/'
			cd "$2"; dpkg-deb -x "$1"/*.deb .
			PATH=$PWD/usr/bin:$PATH aureole exec -- sh -c 'aureole ring pause && aureole status' | grep -o 'https:.*'`,
			files, t.TempDir())
		for url := range strings.FieldsSeq(urls) {
			read(t, strings.Replace(url, siteURL, site, 1))
		}
	})
	t.Run("apt", func(t *testing.T) {
		m, install := boot(t), "site=file:///home/admin\n"+readPage(t).commands[aptSection]
		m.sh(t, `sudo rm /etc/apt/sources.list`) // Debian's mirror cannot be reached
		publish := func(change string) {
			sh(t, `cd "$2"; rm -rf apt; cp -r "$1/apt" .; cd apt/dists/stable; `+change, site, m.home, otherHome)
			m.sh(t, `sudo rm -rf /var/lib/apt/lists/*`)
		}
		const unsign = `sed '1,3d; /BEGIN PGP/,$d' InRelease >Release; rm InRelease; `
		for change, refusal := range map[string]string{
			`printf XXXX | dd of=$(ls ../../pool/*) bs=1 seek=99999 conv=notrunc`: "Hash Sum mismatch",
			`sed -i s/Publisher/Intruders/ main/*/Packages`:                       "Hash Sum mismatch",
			`sed -i s/Aureole/Another/ InRelease`:                                 "BADSIG",
			unsign + `gpg --homedir "$3" -o InRelease --clearsign Release`:        "NO_PUBKEY",
			unsign: "is not signed",
		} {
			publish(change)
			if _, err := m.try(t, install); !strings.Contains(fmt.Sprint(err), refusal) {
				t.Errorf("after %s, the installation has returned %v, want %q", change, err, refusal)
			}
		}
		publish("true")
		m.sh(t, install)
		checkInstalled(t, m)
		m.expect(t, `aureole version | cut -d' ' -f2`, "1.2.0~rc1")
	})
}
