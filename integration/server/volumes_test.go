//go:build server

package server

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/cephtest"
	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

const storageAddress = "192.0.2.10"

// startStorageNode starts the package's binary on a simulated host, and returns a function that runs scripts there.
// The node has the metadata store and the mirrors, and manages Ceph. An emulated server is too slow for that: one
// "ceph status" takes it 15 seconds of CPU time.
func startStorageNode(t *testing.T) (sh func(script string) string) {
	parent := testutil.MustGet(os.MkdirTemp("/tmp", "h"))(t) // short, for sockets
	host, dir := repository(t, "cmd/aureole/host.sh"), filepath.Join(parent, "storage")
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the log of the storage node:\n%s", local(t, `tail -n 30 "$1/log" || true`, dir))
		}
		local(t, `sh "$1" off "$2"; rm -rf "$3"`, host, dir, parent)
	})
	local(t, `sh "$1" on "$2" lan storage `+storageAddress+`/24 `+lanAddress+`; dpkg-deb -x "$3"/*_amd64.deb "$2"`,
		host, dir, repository(t, "dist"))
	sh = func(script string) string {
		t.Helper()
		return local(t, `AUREOLE_DATA=$2/data PATH=$2/usr/bin:$PATH sh "$1" run "$2" sh -ec "cd $2; $3"`, host, dir,
			script)
	}
	sh(`aureole cluster init
		aureole serve --node-name storage --listen ` + storageAddress + `:9000 --trust-plain-http --hypervisor libvirt \
			--election-timeout 5s --host-lease ` + slowLease + ` >log 2>&1 &
		until grep -q msg=host log && grep -q msg=serving log; do kill -0 $!; sleep 1; done`)
	return sh
}

// slowLease outlasts the reboot of an emulated server.
const slowLease = "30m"

func (c *tenant) awaitInSync(t *testing.T, volume string) {
	t.Helper()
	c.server.await(t, "the mirror of "+volume+" is in sync", func() error {
		out, err := c.DescribeVolumeStatus(t.Context(), &ec2.DescribeVolumeStatusInput{VolumeIds: []string{volume}})
		if err != nil {
			return err
		}
		var details []string
		for _, d := range out.VolumeStatuses[0].VolumeStatus.Details {
			details = append(details, *d.Status)
		}
		if !slices.Contains(details, "in-sync") {
			return fmt.Errorf("its status is %q", details)
		}
		return nil
	})
	step(t, "the mirror of %s is in sync", volume)
}

// A guest with a mirrored root volume and a volume on Ceph RBD keeps writing to both during a package upgrade, and has
// its data after a reboot of the server.
func TestRedundantVolumes(t *testing.T) {
	ceph, storage := cephtest.Start(t, lanAddress, 1), startStorageNode(t)
	storage(`aureole ` + strings.Join(ceph.AddCommand("ceph"), " ") + `; aureole admin volume map standard ceph`)
	image := storage(`aureole image tiny --dir ` + cached(t, "server/tinyimage") + ` --cmdline '` + harness.QuickBoot +
		`' 2>>log`)
	m := newMachine(t, debian13, 0)
	c := newTenantAt(t, m, image, storageAddress, storage(printKeys), new(http.Transport))
	token := storage(`aureole cluster token 2>>log`)
	m.install(t)
	if emulated() { // vector instructions are slower to emulate than the code that they replace
		m.sh(t, `mkdir -p /etc/systemd/system/aureole.service.d
			printf '[Service]\nEnvironment=GODEBUG=cpu.all=off\n' >/etc/systemd/system/aureole.service.d/cpu.conf`)
	}
	m.sh(t, `sed -i 's/^listen: .*/listen: 0.0.0.0:9000/' /etc/aureole/aureole.yaml
		printf '%s\n' 'election-timeout: 5s' 'host-lease: `+slowLease+`' 'compute-only: true' 'join: `+token+`' \
			>>/etc/aureole/aureole.yaml
		aureole enable-instances; systemctl enable --now aureole`)
	m.awaitHost(t)
	storage(`aureole cluster cordon storage`)
	g := c.launch(t, mirrored)
	storage(`aureole cluster promote storage`)
	v := g.connect(t).attach(t, 'f', ec2.CreateVolumeInput{VolumeType: types.VolumeTypeStandard})
	c.awaitInSync(t, g.root)
	confined := `virsh dumpxml ` + g.id + ` | grep -o "protocol='[a-z]*'" | sort -u
		cut -d' ' -f2 /proc/$(cat /run/libvirt/qemu/` + g.id + `.pid)/attr/current`
	const want = "protocol='nbd'\nprotocol='rbd'\n(enforce)"
	m.expect(t, confined, want)
	write := func(text string) {
		g.sh(t, `echo `+text+` >>/kept; sync; dd if=/kept of=`+v.device+` conv=sync,fsync 2>/dev/null`)
	}
	write("before")
	boot := g.sh(t, bootID)

	// The new server waits until the guest has written, which shows without a clock that I/O does not need a server.
	step(t, "upgrading the package")
	m.sh(t, `mkdir -p /run/systemd/system/aureole.service.d; mkfifo /run/proceed
		printf '[Service]\nExecStartPre=/bin/cat /run/proceed\n' >/run/systemd/system/aureole.service.d/wait.conf
		systemd-run --quiet --unit upgrade --remain-after-exit dpkg -i "$PWD"/dist/*_amd64.deb`)
	m.awaitScript(t, `systemctl show --value -p SubState aureole | grep start-pre`)
	write("during")
	m.sh(t, `echo >/run/proceed`)
	m.awaitScript(t, `systemctl show --value -p SubState upgrade | grep exited`)
	m.awaitHost(t)
	write("after")
	g.expect(t, bootID, boot)
	c.awaitInSync(t, g.root)
	c.snapshot(t, v.id)

	m.reboot(t)
	m.awaitBoot(t)
	m.awaitHost(t)
	g.connect(t).sh(t, "until [ -e "+v.device+" ]; do sleep 2; done")
	for _, file := range []string{"/kept", v.device} {
		g.expect(t, `head -n 3 `+file, "before\nduring\nafter")
	}
	write("again")
	m.expect(t, confined, want)
	c.awaitInSync(t, g.root)
}
