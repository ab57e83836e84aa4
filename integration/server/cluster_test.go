//go:build server

package server

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// Two servers with kernels of their own and unequal processors form a cluster.
func TestCluster(t *testing.T) {
	a, b := newMachine(t, debian13, 0), newMachine(t, debian13, 1)
	for name, m := range map[string]*machine{"a": a, "b": b} {
		m.install(t)
		m.sh(t, `sed -i 's/^listen: .*/listen: 0.0.0.0:9000/' /etc/aureole/aureole.yaml
			printf '%s\n' 'node-name: `+name+`' 'encrypt-overlay: true' 'cpu-model: qemu64' 'machine-type: pc-q35-7.2' \
				>>/etc/aureole/aureole.yaml`)
		if emulated() { // a guest that boots takes most of the processor
			m.sh(t, `printf '%s\n' 'election-timeout: 5s' 'host-lease: 5m' >>/etc/aureole/aureole.yaml`)
		}
	}
	const model = `virsh capabilities | grep -m 1 '<model>'; grep -m 1 ^flags /proc/cpuinfo`
	if a.sh(t, model) == b.sh(t, model) {
		t.Fatal("the servers have equal processors")
	}
	a.sh(t, `sudo -u aureole aureole cluster init; systemctl enable --now aureole`)
	a.enableInstances(t)
	c := newTenant(t, a, a.tinyImage(t))
	onA := c.launch(t)
	onA.await(t, types.InstanceStateNameRunning)

	b.sh(t, `echo 'join: `+a.sh(t, `aureole cluster token`)+`' >>/etc/aureole/aureole.yaml
		systemctl enable --now aureole`)
	b.awaitScript(t, `curl -fsS localhost:9001/readyz`)
	b.sh(t, `sed -i /^join:/d /etc/aureole/aureole.yaml`)
	b.enableInstances(t)
	a.sh(t, `aureole cluster cordon a`)
	onB := c.launch(t)
	a.sh(t, `aureole cluster promote a`)
	onB.await(t, types.InstanceStateNameRunning)
	b.expect(t, `virsh list --name`, onB.id)
	onA.connect(t)
	onB.connect(t)

	t.Run("overlay", func(t *testing.T) {
		ping := func() {
			t.Helper()
			const received = `wg show auwire transfer | cut -f2`
			before := testutil.MustGet(strconv.Atoi(b.sh(t, received)))(t)
			onA.sh(t, `until ping -c 1 -W 10 `+onB.private+`; do :; done`)
			if out := onA.sh(t, `ping -c 10 -s 1000 -W 30 `+onB.private); !strings.Contains(out, " 0% packet loss") {
				t.Errorf("packets between the hosts were lost:\n%s", out)
			}
			if after := testutil.MustGet(strconv.Atoi(b.sh(t, received)))(t); after-before < 10_000 {
				t.Errorf("the tunnel has received %d bytes during ten pings of 1000", after-before)
			}
		}
		b.expect(t, `ip -o link show type wireguard | cut -d: -f2`, "auwire")
		const key = `wg show auwire public-key`
		if a.sh(t, key) == b.sh(t, key) {
			t.Error("both hosts have the same key")
		}
		ping()
		step(t, "stopping both processes")
		a.sh(t, `systemctl stop aureole`)
		b.sh(t, `systemctl stop aureole`)
		ping()
		a.sh(t, `systemctl start --no-block aureole`)
		b.sh(t, `systemctl start aureole`)
		a.awaitHost(t)
		b.awaitHost(t)
		ping()
	})

	t.Run("migration", func(t *testing.T) {
		v := onB.attach(t, 'f', ec2.CreateVolumeInput{TagSpecifications: mirrorTag()})
		boot := onB.sh(t, `echo mirrored | dd of=`+v.device+` conv=sync,fsync 2>/dev/null; echo plain >/file; `+bootID)
		step(t, "draining b")
		a.sh(t, `aureole cluster drain --instances-only b`)
		a.awaitScript(t, `virsh domstate `+onB.id+` | grep running`)
		b.awaitScript(t, `test -z "$(virsh list --all --name)"`)
		onB.connect(t).expect(t, bootID, boot)
		onB.expect(t, fmt.Sprintf(`sync; echo 3 >/proc/sys/vm/drop_caches; head -n 1 %s; cat /file`, v.device),
			"mirrored\nplain")
		onA.sh(t, `ping -c 1 -W 30 `+onB.private)
	})
}
