//go:build dist

package dist

import (
	"strconv"
	"strings"
	"testing"
)

const (
	withAWS    = `eval "$(sudo aureole env)"` + "\n"
	serverPID  = `systemctl show --value -p MainPID aureole`
	checkData  = withAWS + `aws s3 cp s3://first/large - | cmp - large`
	leftBehind = `sudo find / -xdev -iname '*aureole*' ! -path '/var/lib/aureole/*' ! -path '/var/cache/man/*' | sort`
)

func TestInstallPage(t *testing.T) {
	p, newer := readPage(t), buildNextCommit(t)
	p.followed[aptSection] = true // by TestRelease
	ran := 0
	for _, part := range []struct {
		name string
		run  func(*testing.T, *machine)
	}{
		{"deb", func(t *testing.T, m *machine) { testDebianPackage(t, m, p, newer) }},
		{"guests", func(t *testing.T, m *machine) { testGuests(t, m, p, newer) }},
		{"rpm", func(t *testing.T, m *machine) { testRPMPackage(t, m, p, newer) }},
		{"archive", func(t *testing.T, m *machine) { testArchive(t, m, p) }},
	} {
		t.Run(part.name, func(t *testing.T) { ran++; part.run(t, boot(t)) })
	}
	for title := range p.commands {
		if ran == 4 && !t.Failed() && !p.followed[title] { // -run may select parts
			t.Errorf("no test has run the commands under %q", title)
		}
	}
}

func testDebianPackage(t *testing.T, m *machine, p page, newer string) {
	p.follow(t, m, "Build the files")
	p.follow(t, m, "Install the Debian package")
	checkInstalled(t, m)
	m.expect(t, `sudo dpkg --verify aureole`, "")
	checkManual(t, m)
	p.follow(t, m, "Start the service")
	checkSandbox(t, m)
	checkCommandsFindTheServer(t, m)
	// The sandbox lets the server confine qemu-img.
	m.sh(t, `sudo apt-get install -y --no-install-recommends qemu-utils; sudo systemctl restart aureole
		qemu-img create -f vmdk -o subformat=streamOptimized disk.vmdk 1M; sudo aureole image import disk.vmdk`)

	// A wrong setting fails the start, and is not repeated.
	m.expect(t, `sudo cp -p /etc/aureole/aureole.yaml /root/good
		echo 'lisen: x' | sudo tee -a /etc/aureole/aureole.yaml >/dev/null
		sudo systemctl restart aureole 2>/dev/null || systemctl show --value -p SubState aureole
		sudo mv /root/good /etc/aureole/aureole.yaml
		sudo systemctl reset-failed aureole && sudo systemctl start aureole`, "failed")

	checkUpgrade(t, m, newer, func() { p.follow(t, m, "Upgrade the Debian package") })

	p.follow(t, m, "Remove the Debian package")
	m.expect(t, `pidof aureole || true`, "")
	m.expect(t, leftBehind, strings.Join([]string{
		"/etc/systemd/system/aureole.service.d", // has the administrator's own file
		"/srv/disk2/aureole-device.json", "/srv/disk2/aureole-device.json.copy",
		"/srv/disk2/aureole.json", "/srv/disk2/aureole.json.copy", "/var/lib/aureole",
	}, "\n"))
	m.expect(t, `ls /etc/systemd/system/aureole.service.d`, "disks.conf")
	p.follow(t, m, "Install the Debian package")
	m.sh(t, "sudo systemctl start aureole\n"+checkData)
}

func testRPMPackage(t *testing.T, m *machine, p page, newer string) {
	p.follow(t, m, "Install the RPM package")
	checkInstalled(t, m)
	m.expect(t, `sudo rpm --verify aureole`, "")
	m.sh(t, `test -f /usr/share/zsh/site-functions/_aureole`)
	// The package's user usually cannot read the administrator's working directory.
	m.expect(t, `mkdir -m 700 private; cd private; sudo -u aureole aureole cluster init 2>&1 || true`,
		"The next start of a server on /var/lib/aureole creates a new region.")
	p.follow(t, m, "Start the service")
	checkUpgrade(t, m, newer, func() { p.follow(t, m, "Install the RPM package") })
	p.follow(t, m, "Remove the RPM package")
	m.expect(t, `pidof aureole || true`, "")
	m.expect(t, leftBehind, strings.Join([]string{
		"/etc/aureole", "/etc/aureole/aureole.yaml.rpmsave", "/etc/systemd/system/aureole.service.d",
		"/srv/disk2/aureole-device.json", "/srv/disk2/aureole-device.json.copy",
		"/srv/disk2/aureole.json", "/srv/disk2/aureole.json.copy", "/var/lib/aureole",
	}, "\n"))
}

func testArchive(t *testing.T, m *machine, p page) {
	p.follow(t, m, "Install the archive")
	m.expect(t, `man -w aureole-serve | xargs realpath`, "/usr/local/share/man/man1/aureole-serve.1.gz")
	m.sh(t, `aureole exec -- sh -c 'aws --endpoint-url $AWS_ENDPOINT_URL s3 mb s3://first'`)
	p.follow(t, m, "Remove the archive")
	m.expect(t, `find /usr/local -type f`, "")
}

func testGuests(t *testing.T, m *machine, p page, newer string) {
	p.follow(t, m, "Install the Debian package")
	p.follow(t, m, "Start the service")
	// libvirt cannot create control groups in a container.
	m.sh(t, `sudo mkdir /etc/libvirt && echo 'cgroup_controllers = []' | sudo tee /etc/libvirt/qemu.conf
		echo force-confold | sudo tee /etc/dpkg/dpkg.cfg.d/keep`)
	p.follow(t, m, "Run real guests")
	// The namespaces of guests last only if the server has the mounts of the machine.
	m.expect(t, `sudo readlink /proc/$(`+serverPID+`)/ns/mnt`, m.sh(t, `sudo readlink /proc/1/ns/mnt`))
	m.expect(t, `grep ^NoNewPrivs: /proc/$(`+serverPID+`)/status | cut -f2`, "1")

	// The guest's disk only halts the processor, so it costs no time.
	m.sh(t, `{ printf '\xfa\xf4'; head -c 508 /dev/zero; printf '\x55\xaa'; } >disk.raw; truncate -s 1M disk.raw`)
	image := m.sh(t, `sudo aureole image import --name halt disk.raw`)
	eventually(t, "an instance is accepted", func() error {
		_, err := m.try(t, withAWS+`aws ec2 run-instances --instance-type t3.nano --image-id `+image)
		return err
	})
	await := func(state string) {
		t.Helper()
		eventually(t, "the instance is "+state, func() error {
			_, err := m.try(t, `curl -fsS localhost:9001/metrics >metrics
				grep '^aureole_ec2_instances{state="`+state+`"} 1' metrics`)
			return err
		})
	}
	await("running")
	const emulator = `pidof qemu-system-x86_64`
	before := m.sh(t, emulator)
	checkUpgrade(t, m, newer, func() { p.follow(t, m, "Upgrade the Debian package") })
	m.expect(t, emulator, before)
	// After the restart, the emulator must still reach its files.
	m.sh(t, `pid=$(`+emulator+`)
		sudo setpriv --reuid $(stat -c %u /proc/$pid) --regid $(stat -c %g /proc/$pid) --clear-groups \
			test -x /var/lib/aureole`)
	m.sh(t, withAWS+`aws ec2 terminate-instances --instance-ids \
		$(aws ec2 describe-instances --query 'Reservations[].Instances[].InstanceId' --output text)`)
	await("terminated")
	p.follow(t, m, "Remove the Debian package")
	m.expect(t, `ls /etc/systemd/system/aureole.service.d`, "disks.conf")
}

func checkInstalled(t *testing.T, m *machine) {
	t.Helper()
	m.expect(t, `sudo systemd-analyze verify aureole.service 2>&1`, "")
	m.expect(t, `systemctl is-active aureole || systemctl is-enabled aureole || true`, "inactive\ndisabled")
	m.expect(t, `stat -c '%U:%G %a' /usr/bin/aureole /etc/aureole /etc/aureole/aureole.yaml /var/lib/aureole`,
		"root:root 755\nroot:root 755\nroot:aureole 640\naureole:aureole 700")
}

// checkManual checks that each command of the help has a page that groff accepts, and that bash completes commands.
func checkManual(t *testing.T, m *machine) {
	t.Helper()
	m.expect(t, `walk() {
			page=$(echo aureole "$@" | tr ' ' -)
			zcat /usr/share/man/man1/$page.1.gz | groff -man -ww -Tutf8 -z 2>&1 || echo "no page $page"
			for sub in $(aureole __complete "$@" '' 2>/dev/null | grep -P '\t' | cut -f1); do
				[ $sub = help ] || walk "$@" $sub
			done
		}
		walk`, "")
	text := strings.Join(strings.Fields(m.sh(t, `man aureole-serve aureole-env aureole-cluster-token-revoke`)), " ")
	for _, want := range []string{
		"--listen host:port", "(AUREOLE_LISTEN); default: 127.0.0.1:9000", `eval "$(aureole env)"`, "ID|TOKEN|all",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the manual lacks %q:\n%s", want, text)
		}
	}
	m.sh(t, `. /usr/share/bash-completion/completions/aureole; complete -p aureole
		test -s /usr/share/zsh/vendor-completions/_aureole -a -s /usr/share/fish/vendor_completions.d/aureole.fish`)
}

func checkSandbox(t *testing.T, m *machine) {
	t.Helper()
	m.expect(t, `pid=$(`+serverPID+`)
		stat -c %U /proc/$pid
		grep -E '^(CapBnd|NoNewPrivs):' /proc/$pid/status | cut -f2
		sudo nsenter --mount --target $pid findmnt -no OPTIONS --target /etc | tail -1 | cut -d, -f1
		sudo find /var/lib/aureole /srv/disk2 ! -user aureole`, "aureole\n0000000000000000\n1\nro")
	m.sh(t, `systemd-analyze security --threshold=20 aureole.service`) // an exposure of 2.0, out of 10
	if devices := m.sh(t, `sudo aureole ring`); !strings.Contains(devices, "/srv/disk2") {
		t.Errorf("the server does not use the second disk:\n%s", devices)
	}
}

// checkCommandsFindTheServer checks that only the packaged program turns to the packaged server, and only by default.
func checkCommandsFindTheServer(t *testing.T, m *machine) {
	t.Helper()
	m.sh(t, `cp /usr/bin/aureole copy; mkdir own; aureole cluster init --data own/data`)
	for command, want := range map[string]string{
		"sudo ./copy env":                     "holds no credentials",
		"sudo aureole env --data /srv":        "holds no credentials",
		"sudo AUREOLE_DATA=/srv aureole env":  "holds no credentials",
		"cd own; sudo aureole env":            "holds no credentials",
		"sudo AUREOLE_CONFIG=/no aureole env": "/no: no such file",
		"aureole env":                         "permission denied",
	} {
		if _, err := m.try(t, command); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s returned %v, want an error with %q", command, err, want)
		}
	}
}

// checkUpgrade checks that an upgrade runs the newer program, and keeps objects, keys, settings and the unit's state.
func checkUpgrade(t *testing.T, m *machine, newer string, upgrade func()) {
	t.Helper()
	m.sh(t, withAWS+`head -c 300000 /dev/urandom >large; aws s3 cp large s3://first/`)
	const kept = `sudo cat /var/lib/aureole/credentials /etc/aureole/aureole.yaml | sha256sum
		systemctl is-enabled aureole`
	before := m.sh(t, kept)
	m.copyDist(t, newer)
	upgrade()
	m.expect(t, kept, before)
	m.sh(t, checkData)
	want := "version=" + strconv.Quote(versionOf(t, newer))
	if got := m.sh(t, `curl -fsS localhost:9001/metrics | grep ^aureole_build_info`); !strings.Contains(got, want) {
		t.Errorf("after the upgrade the server reports %s, want %s", got, want)
	}
}
