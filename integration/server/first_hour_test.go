//go:build server

package server

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// An operator follows the documents, launches a guest, upgrades the package, and removes it.
func TestFirstHour(t *testing.T) {
	m := newMachine(t, debian13, 0)
	m.install(t)
	m.follow(t, "Start the service")
	m.sh(t, `aureole doctor | grep 'sudo aureole enable-instances'`)
	m.enableInstances(t)
	m.expect(t, `aureole doctor | grep -E '^[a-z]+ +(guests|libvirt|KVM|nftables|firewall) ' | cut -d ' ' -f 1 | uniq`, "ok")

	t.Run("first launch", func(t *testing.T) {
		m.cacheTinyImage(t)
		// The input of the commands goes to the shell of "aureole ssh".
		out := m.sh(t, `mkdir -p bin; ln -sf /usr/bin/aureole bin/aureole
			cat >readme.sh <<'END'`+"\n"+documented(t, "docs/start.md", "Start")+"END\n"+
			`echo 'echo "I am $(whoami) on $(imds meta-data/instance-type)"' | bash -e readme.sh`)
		if !strings.Contains(out, "I am ec2-user on t3.nano") || !strings.Contains(out, "shutting-down") {
			t.Errorf("the commands of docs/start.md have printed:\n%s", out)
		}
	})

	c := newTenant(t, m, m.tinyImage(t))
	g := c.launch(t, func(in *ec2.RunInstancesInput) { in.InstanceType = types.InstanceTypeT3Nano }).connect(t)
	t.Run("hardware", func(t *testing.T) {
		g.expect(t, `grep -cwE 'svm|vmx' /proc/cpuinfo || true`, "0")
		g.expect(t, `cat /sys/class/dmi/id/board_asset_tag`, g.id)
		g.expect(t, `cat /sys/devices/system/cpu/cpu*/topology/physical_package_id | uniq`, "0")
		// The tiny image starts with one processor, so it uses only the first of the queues that the interface has.
		g.expect(t, `grep -c 'virtio0-input' /proc/interrupts`, "2")
		m.expect(t, `tr -d '\0 ' </proc/$(cat /run/libvirt/qemu/`+g.id+`.pid)/cmdline |
			grep -oE 'cores=1,threads=2|"qom-type":"iothread"|"direct":true|"vhost":true' | sort -u`,
			`"direct":true`+"\n"+`"qom-type":"iothread"`+"\n"+`"vhost":true`+"\ncores=1,threads=2")
	})
	t.Run("sandbox", func(t *testing.T) {
		m.expect(t, `grep -E '^(NoNewPrivs|Seccomp):' /proc/$(systemctl show --value -p MainPID aureole)/status | cut -f2`,
			"1\n2")
		// The proxy of a load balancer is a child of the server that changes its user and confines itself.
		m.sh(t, `eval "$(aureole env)"
			aws elb create-load-balancer --load-balancer-name first --availability-zones `+zone+` \
				--listeners Protocol=HTTP,LoadBalancerPort=80,InstancePort=80`)
		m.awaitScript(t, `ps -C aureole-proxy -o uid= | grep -v '^ *0$'`)
	})
	t.Run("upgrade", func(t *testing.T) {
		boot := g.sh(t, bootID)
		newer := t.TempDir()
		local(t, `cd "$2"; mkdir dist; ar x "$1"/*_amd64.deb; dpkg-deb -e "$1"/*_amd64.deb control; rm control.tar*
			sed -i '/^Version:/s/$/.1/' control/control; tar -C control -cf control.tar .
			ar rc dist/aureole_next_amd64.deb debian-binary control.tar data.tar*`, repository(t, "dist"), newer)
		m.sh(t, `rm dist/*`)
		m.put(t, newer, ".", "dist")
		const pid = `systemctl show --value -p MainPID aureole`
		before := m.sh(t, pid)
		m.follow(t, "Upgrade the Debian package")
		if m.sh(t, pid) == before {
			t.Error("the upgrade has not restarted the server")
		}
		m.awaitHost(t)
		step(t, "running the scripts of libvirt's packages, as an upgrade does")
		m.sh(t, `dpkg-reconfigure -f noninteractive libvirt-daemon libvirt-daemon-common; systemctl restart libvirtd`)
		m.awaitCalm(t)
		g.expect(t, bootID, boot) // by the connection from before
	})
	t.Run("shutdown from outside", func(t *testing.T) {
		m.sh(t, `systemctl restart libvirt-guests`)
		if i := g.await(t, types.InstanceStateNameStopped); !strings.Contains(reasonOf(i), "from outside") {
			t.Errorf("the instance is stopped for the reason %q, want a shutdown from outside", reasonOf(i))
		}
		testutil.MustGet(c.StartInstances(t.Context(), &ec2.StartInstancesInput{InstanceIds: []string{g.id}}))(t)
		g.connect(t)
	})
	t.Run("removal", func(t *testing.T) { checkRemoval(t, g) })
}
