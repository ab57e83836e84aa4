//go:build dist

package dist

import (
	"crypto/sha256"
	"debug/buildinfo"
	"debug/elf"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

var cold = flag.Bool("dist.cold", false, "compile the second build with an empty cache, which takes many minutes")

// architectures returns those that dist has files for.
func architectures(t *testing.T) []string {
	const list = `for deb in "$1"/*.deb; do dpkg-deb -f "$deb" Architecture; done`
	return strings.Fields(sh(t, list, repository(t, "dist")))
}

func versionOf(t *testing.T, dist string) string {
	return sh(t, `dpkg-deb -f "$1"/*_amd64.deb Version`, dist)
}

// clone copies the repository with the changes that are not committed. The files get other times and modes.
func clone(t *testing.T) string {
	dir := filepath.Join(t.TempDir(), "another place")
	sh(t, `umask 077
		git clone --quiet --shared "$1" "$2"
		git -C "$1" diff --binary HEAD | git -C "$2" apply --index --allow-empty
		git -C "$1" ls-files -z --others --exclude-standard | tar -C "$1" --null -cT - | tar -C "$2" -xm`,
		repository(t, "."), dir)
	return dir
}

// makeDist runs "make dist" with the environment of the test, which has the settings of Go.
func makeDist(t *testing.T, dir string, architectures []string, env ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-c", `umask 077 && exec make dist ARCHS="$0"`,
		strings.Join(architectures, " "))
	cmd.Dir, cmd.Env = dir, append(os.Environ(), append(env, "MAKEFLAGS=")...)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("make dist: %v\n%s", err, out)
	}
	return filepath.Join(dir, "dist")
}

const commit = `git -c user.name=test -c user.email=test@localhost commit --quiet --all --allow-empty -m next`

// buildNextCommit returns the directory dist of a later commit.
func buildNextCommit(t *testing.T) string {
	dir := clone(t)
	sh(t, `cd "$1" && `+commit, dir)
	return makeDist(t, dir, []string{"amd64"})
}

func TestTwoBuildsGiveEqualBytes(t *testing.T) {
	env := []string{"TZ=Asia/Tokyo", "LC_ALL=C", "GOAMD64=v3", "GOMAXPROCS=3"}
	if *cold {
		env = append(env, "GOCACHE="+t.TempDir())
	}
	second := makeDist(t, clone(t), architectures(t), env...)
	const sums = `cd "$1" && sha256sum *`
	equal(t, "the files of the second build", sh(t, sums, second), sh(t, sums, repository(t, "dist")))
	equal(t, "SHA256SUMS", sh(t, `sort "$1/SHA256SUMS"`, second), sh(t, sums+` | grep -v SHA256SUMS | sort`, second))
}

func TestFailedBuildKeepsTheFormerFiles(t *testing.T) {
	got := sh(t, `cd "$1"; mkdir dist; touch dist/former
		for wrong in ARCHS=mips SYSTEMS=plan9 ARCHS= DIST_VERSION=v1-2 GO=false; do
			if make dist $wrong >/dev/null 2>&1; then echo "$wrong was accepted"; fi
		done
		find dist bin -mindepth 1`, clone(t))
	equal(t, "the files after failed builds", got, "dist/former")
}

func TestVersionsRiseWithTheCommits(t *testing.T) {
	dir, previous := t.TempDir(), "0"
	for _, step := range []struct{ change, want string }{
		{"git init --quiet; touch a; git add a; " + commit, "0.0.0+1"},
		{commit + "; git tag v1.2.0-rc1", "1.2.0~rc1"},
		{commit, "1.2.0~rc1+1"},
		{commit + "; git tag v1.2.0", "1.2.0"},
		{"echo >a", "1.2.0+0.dirty"},
		{commit + "; git tag other", "1.2.0+1"},
		{commit + "; git tag v1.2.1", "1.2.1"},
	} {
		got := sh(t, `cd "$1"; `+step.change+`; sh "$2"`, dir, repository(t, "packaging/version.sh"))
		equal(t, "the version after "+step.change, got, step.want)
		sh(t, `dpkg --compare-versions $1 lt $2 && [ $(rpm --eval "%{lua:print(rpm.vercmp('$1', '$2'))}") = -1 ]`,
			previous, got)
		previous = got
	}
}

func TestAllFilesHaveTheProgramThatTheSBOMDescribes(t *testing.T) {
	for _, arch := range architectures(t) {
		machine := map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64}[arch]
		rpmArch := map[string]string{"amd64": "x86_64", "arm64": "aarch64"}[arch]
		dir, rpm := t.TempDir(), built(t, "*."+rpmArch+".rpm")
		sh(t, `cd "$1"; mkdir tar rpm
			tar -xzf "$2" -C tar --strip-components=1; dpkg-deb -x "$3" deb; rpm2archive - <"$4" | tar -xz -C rpm
			for other in deb rpm "$5"; do cmp tar/bin/aureole "$other/usr/bin/aureole"; done`,
			dir, built(t, "*_linux_"+arch+".tar.gz"), built(t, "*_"+arch+".deb"), rpm, unpackImage(t, arch).root)
		equal(t, "the architecture of the RPM package", sh(t, `rpm -qp --qf '%{ARCH}' "$1"`, rpm), rpmArch)

		program := filepath.Join(dir, "tar/bin/aureole")
		f := testutil.MustGet(elf.Open(program))(t)
		if f.Machine != machine || f.Section(".interp") != nil {
			t.Errorf("the program for %s is for %v, or is not static", arch, f.Machine)
		}
		testutil.Must(t, f.Close())

		var bom struct {
			Metadata struct {
				Component struct{ Hashes []struct{ Content string } }
			}
			Components []struct{ Name, Version string }
		}
		testutil.Must(t, json.Unmarshal([]byte(read(t, built(t, "*_linux_"+arch+".cdx.json"))), &bom))
		equal(t, "the hash in the SBOM", fmt.Sprint(bom.Metadata.Component.Hashes),
			fmt.Sprintf("[{%x}]", sha256.Sum256([]byte(read(t, program)))))
		licenses := read(t, filepath.Join(dir, "tar/share/doc/aureole/THIRD-PARTY-LICENSES"))
		modules := testutil.MustGet(buildinfo.ReadFile(program))(t).Deps
		if len(bom.Components) <= len(modules) || len(modules) == 0 {
			t.Errorf("the SBOM has %d parts, want Go, %d modules and the console's", len(bom.Components), len(modules))
		}
		for _, name := range []string{"react", "@xterm/xterm", "@aws-sdk/client-s3"} {
			if !strings.Contains(fmt.Sprint(bom.Components), "{"+name+" ") ||
				!strings.Contains(licenses, "= "+name+": ") {
				t.Errorf("the console's package %s is not in the SBOM, or its license is missing", name)
			}
		}
		if !strings.Contains(read(t, program), `<meta name="settings"`) {
			t.Error("the program lacks the page of the console")
		}
		for _, m := range modules {
			if !strings.Contains(fmt.Sprint(bom.Components), "{"+m.Path+" "+m.Version+"}") ||
				!strings.Contains(licenses, "= "+m.Path+": ") {
				t.Errorf("%s %s is not in the SBOM, or its license is missing", m.Path, m.Version)
			}
		}
	}
}
