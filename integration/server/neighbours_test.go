//go:build server

package server

import (
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// serveLAN serves a page in the LAN, and returns a command by which a guest fetches that page.
func serveLAN(t *testing.T) (fetch string) {
	l := testutil.MustGet(net.Listen("tcp", lanAddress+":0"))(t)
	s := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "LAN") })}
	go s.Serve(l)
	t.Cleanup(func() { s.Close() })
	return fmt.Sprintf(`[ "$(timeout 20 wget -q -O - http://%s/)" = LAN ]`, l.Addr())
}

// Guests reach the LAN beside the firewalls of other programs, and the removal of the package leaves nothing in them.
func TestNeighbours(t *testing.T) {
	m := newServer(t, debian13)
	g := newTenant(t, m, m.tinyImage(t)).launch(t).connect(t)
	fetch := serveLAN(t)
	passes := func(t *testing.T, after string) {
		t.Helper()
		step(t, "%s", after)
		m.sh(t, after)
		m.awaitScript(t, `aureole doctor >doctor.txt || true; cat doctor.txt; grep -q '^ok  *firewall' doctor.txt`)
		g.connect(t).sh(t, fetch)
	}
	passes(t, "true")

	t.Run("flush", func(t *testing.T) {
		// The server is stopped by a signal, so it cannot repair anything.
		m.sh(t, `systemctl kill --kill-whom=main --signal=STOP aureole; systemctl restart nftables`)
		g.expect(t, `ping -c 2 -W 5 `+m.address+` >/dev/null && echo open || echo closed; `+fetch, "closed")
		m.sh(t, `systemctl kill --kill-whom=main --signal=CONT aureole`)
	})
	t.Run("unknown firewall", func(t *testing.T) {
		m.sh(t, `nft 'add table inet own; add chain inet own f { type filter hook forward priority 0; }
			add rule inet own f reject'`)
		m.awaitScript(t, `{ aureole status || true; } | grep 'does not forward'`)
		m.sh(t, `{ aureole doctor || true; } | grep '^problem  *firewall'; nft delete table inet own`)
		m.awaitCalm(t)
	})
	t.Run("Docker and ufw", func(t *testing.T) {
		passes(t, `systemctl enable --now docker`)
		passes(t, `ufw allow ssh; systemctl enable ufw; ufw --force enable`)
		passes(t, `ufw reload; systemctl restart docker`)
		m.reboot(t)
		m.awaitBoot(t)
		m.awaitHost(t)
		passes(t, `systemctl is-active docker; ufw status | grep 'Status: active'`)
		m.sh(t, `ufw disable; systemctl disable ufw`) // ufw and firewalld exclude each other
	})
	t.Run("firewalld", func(t *testing.T) {
		passes(t, `systemctl enable --now firewalld; firewall-cmd --state`)
		passes(t, `firewall-cmd --reload`)
		m.reboot(t)
		m.awaitBoot(t)
		m.awaitHost(t)
		passes(t, `firewall-cmd --state`)
	})
	m.awaitCalm(t)
	m.expect(t, `journalctl -u aureole | { grep 'part of the host network was lost' || true; }`, "")
	t.Run("removal", func(t *testing.T) { checkRemoval(t, g) })
}

// checkRemoval removes the package under a guest.
func checkRemoval(t *testing.T, g *guest) {
	m := g.server
	t.Log(m.follow(t, "Remove the Debian package"))
	m.sh(t, `tail -n 30 /var/lib/aureole/machines/instances/`+g.id+`/console.log | grep 'going down'`)
	left := m.sh(t, `{
			nft list ruleset; iptables-save; ip6tables-save; ip -o link; ip netns list; ip route show table all
			systemctl list-units --all --plain --no-legend --state=active,failed; systemctl list-unit-files
			find /etc/systemd/system /etc/firewalld ! -type d ! -name disks.conf; cat /etc/ufw/user*.rules
		} 2>&1 | grep -E 'aureole|\bau(u|-|t[0-9a-f]{6})|100\.65\.' || true
		virsh list --all --name; pidof aureole qemu-system-x86_64 || true
		ls /etc/apparmor.d/libvirt | grep -v TEMPLATE || true`)
	if left != "" {
		t.Errorf("the removal has left:\n%s", left)
	}
	m.expect(t, `cat /proc/sys/net/ipv4/conf/eth0/forwarding`, m.sh(t, `cat /proc/sys/net/ipv4/ip_forward`))
}

// slowCompose gives three nodes on one emulated processor more time. There a TLS handshake takes seconds, and a health
// check longer than the pause between two checks.
const slowCompose = `services:
  a: &node
    environment: {AUREOLE_ELECTION_TIMEOUT: 10s}
    healthcheck: {interval: 40s, timeout: 2m, start_period: 10m, start_interval: 30s}
  b: *node
  c: *node
`

// The three-node Compose file forms a cluster in Docker.
func TestCompose(t *testing.T) {
	m := newMachine(t, debian13, 0)
	m.awaitBoot(t)
	m.put(t, repository(t, "."), ".", "dist/*_amd64.image.tar", "deploy/compose-cluster")
	load, _, _ := strings.Cut(documented(t, installPage, "Run the container"), "\n")
	m.sh(t, "systemctl start docker\n"+load)
	const inDirectory = "cd deploy/compose-cluster\n"
	if emulated() {
		m.sh(t, inDirectory+"cat >compose.override.yaml <<END\n"+slowCompose+"END")
	}
	step(t, "founding the cluster")
	m.sh(t, inDirectory+documented(t, installPage, "Run three nodes with Compose")+`
		aws s3 mb s3://first; aws s3 cp /etc/os-release s3://first/`)
	m.awaitScript(t, inDirectory+`docker compose exec -T a aureole cluster status | grep 'Any one node may fail'`)
	m.sh(t, inDirectory+`eval "$(docker compose exec -T a aureole env)"; docker compose kill a
		aws --endpoint-url http://127.0.0.1:9010 s3 cp s3://first/os-release - | cmp - /etc/os-release`)
	m.checkLogs(t)
}
