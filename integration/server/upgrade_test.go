//go:build server

package server

import (
	"bytes"
	"crypto/rand"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// An operator installs the previous package from a signed repository, stores objects and launches a guest. Then the
// repository gets this version, and apt upgrades the server under the guest.
func TestUpgradeFromTheRepository(t *testing.T) {
	m, dir, keyring := newMachine(t, debian13, 0), t.TempDir(), t.TempDir()
	local(t, `gpg --homedir "$1" --batch --passphrase '' --quick-generate-key publisher ed25519 sign`, keyring)
	defer local(t, `gpgconf --homedir "$1" --kill all`, keyring)
	site := &httptest.Server{
		Listener: testutil.MustGet(net.Listen("tcp", lanAddress+":0"))(t),
		Config:   &http.Server{Handler: http.FileServer(http.Dir(dir))},
	}
	site.Start()
	defer site.Close()
	publishAndInstall := func(deb string) {
		step(t, "installing %s by apt", deb)
		local(t, `cd "$1"; rm -rf apt; cp "$4" aureole_amd64.deb; GNUPGHOME=$2 sh "$3" publisher apt aureole_amd64.deb`,
			dir, keyring, repository(t, "packaging/apt.sh"), deb)
		m.sh(t, `date -s @`+local(t, `date -d "2 seconds" +%s`)) // apt refuses a signature from the future
		m.sh(t, "site="+site.URL+"\n"+documented(t, installPage, "Install from an apt repository"))
	}
	m.prepare(t)
	// Neither Debian's mirror nor a proxy can be reached.
	m.sh(t, `rm -f /etc/apt/sources.list /etc/apt/sources.list.d/*
		echo 'Acquire::http::Proxy "DIRECT";' >/etc/apt/apt.conf.d/zz-direct`)

	// The previous version cannot reach its guests if udev replaces the MAC of an uplink at the wrong moment.
	m.sh(t, `mkdir -p /etc/systemd/network
		printf '[Match]\nOriginalName=auu*\n[Link]\nMACAddressPolicy=none\n' >/etc/systemd/network/10-uplinks.link
		udevadm control --reload`)

	// The previous version has no command enable-instances, and would build another tiny image.
	publishAndInstall(cached(t, "server/previous.deb"))
	m.sh(t, `mkdir -p /etc/systemd/system/aureole.service.d
		ln -s /usr/share/aureole/guests.conf /etc/systemd/system/aureole.service.d/zz-guests.conf
		systemctl daemon-reload; systemctl enable --now aureole`)
	m.awaitHost(t)
	m.cacheTinyImage(t)
	c := newTenant(t, m, m.sh(t, `cd .cache/aureole/tinyimage/tiny-*
		aureole image import disk.raw --name tiny --kernel vmlinuz --initrd initrd --cmdline \
			'console=ttyS0 quiet no_timer_check maxcpus=1 panic=10 net.ifnames=0 `+harness.QuickBoot+`'`))
	g, bucket := c.launch(t), new("kept")
	testutil.MustGet(c.s3.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: bucket}))(t)
	objects := map[string][]byte{}
	put := func(key string, size int) {
		objects[key] = make([]byte, size)
		rand.Read(objects[key])
		testutil.MustGet(c.s3.PutObject(t.Context(),
			&s3.PutObjectInput{Bucket: bucket, Key: &key, Body: bytes.NewReader(objects[key])}))(t)
	}
	put("small", 100)
	put("large", 1<<20)
	boot := g.connect(t).sh(t, "echo before >/kept; sync; "+bootID)

	m.sh(t, `rm /etc/systemd/network/10-uplinks.link; udevadm control --reload`)
	deb := local(t, `ls "$1"/*_amd64.deb`, repository(t, "dist"))
	publishAndInstall(deb)
	m.awaitHost(t)
	m.expect(t, `/proc/$(systemctl show --value -p MainPID aureole)/exe version | cut -d' ' -f2`,
		local(t, `dpkg-deb -f "$1" Version`, deb))
	m.awaitCalm(t)
	put("new", 100_000)
	for key, want := range objects {
		out := testutil.MustGet(c.s3.GetObject(t.Context(), &s3.GetObjectInput{Bucket: bucket, Key: &key}))(t)
		if got := testutil.MustGet(io.ReadAll(out.Body))(t); !bytes.Equal(got, want) {
			t.Errorf("after the upgrade, the object %s has other bytes", key)
		}
		testutil.Must(t, out.Body.Close())
	}
	g.expect(t, bootID, boot) // by the connection from before
	g.connect(t).expect(t, `echo after >>/kept; sync; echo 3 >/proc/sys/vm/drop_caches; cat /kept
		imds meta-data/instance-id`, "before\nafter\n"+g.id)
	g.terminate(t)
}
