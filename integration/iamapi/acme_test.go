//go:build system

package iamapi

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/miekg/dns"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// serveLoopbackNames starts a name server at which every name has the address 127.0.0.1, and returns its address.
func serveLoopbackNames(t *testing.T) string {
	conn := testutil.MustGet(net.ListenPacket("udp", "127.0.0.1:0"))(t)
	server := &dns.Server{PacketConn: conn, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, r *dns.Msg) {
		reply := new(dns.Msg).SetReply(r)
		if q := r.Question[0]; q.Qtype == dns.TypeA {
			reply.Answer = []dns.RR{&dns.A{
				Hdr: dns.RR_Header{Name: q.Name, Rrtype: dns.TypeA, Class: dns.ClassINET}, A: net.IPv4(127, 0, 0, 1),
			}}
		}
		_ = w.WriteMsg(reply)
	})}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.ActivateAndServe() })
	t.Cleanup(func() { conn.Close(); serving.Wait() })
	return conn.LocalAddr().String()
}

// start runs a program until the test ends or stop is called, and shows its output if the test fails.
func start(t *testing.T, env []string, program string, args ...string) (stop func()) {
	var output strings.Builder
	cmd := exec.Command(program, args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = env, &output, &output
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	testutil.Must(t, cmd.Start())
	stop = sync.OnceFunc(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	t.Cleanup(func() {
		stop()
		if t.Failed() {
			t.Logf("%s:\n%s", program, &output)
		}
	})
	return stop
}

// Pebble is the ACME server with which Let's Encrypt tests clients. It connects to the endpoint for the challenge.
func TestACMEGetsRenewsAndKeepsACertificate(t *testing.T) {
	const name = "cloud.example.test"
	dir := t.TempDir()
	address := func() (string, int) {
		port := testutil.MustGet(testutil.FreePort())(t)
		return fmt.Sprint("127.0.0.1:", port), port
	}
	endpoint, port := address()
	directory, _ := address()
	management, _ := address()
	certs, names := testutil.MustGet(testutil.MakeCerts(dir))(t), serveLoopbackNames(t)
	trust := func(authority []byte) *tls.Config {
		c := &tls.Config{RootCAs: x509.NewCertPool()}
		c.RootCAs.AppendCertsFromPEM(authority)
		return c
	}
	client := http.Client{Transport: &http.Transport{
		TLSClientConfig: trust(testutil.MustGet(os.ReadFile(certs.CA))(t)), DisableKeepAlives: true,
	}}
	// startPebble starts a new authority, and returns the configuration of a client that trusts only that authority.
	startPebble := func(seconds int) (c *tls.Config, stop func()) {
		file := filepath.Join(dir, "pebble.json")
		testutil.Must(t,
			os.WriteFile(file, fmt.Appendf(nil, `{"pebble":{"listenAddress":%q,"managementListenAddress":%q,`+
				`"certificate":%q,"privateKey":%q,"tlsPort":%d,"certificateValidityPeriod":%d}}`,
				directory, management, certs.Cert, certs.Key, port, seconds), 0o600))
		stop = start(t, []string{"PEBBLE_VA_NOSLEEP=1", "PEBBLE_WFE_NONCEREJECT=0"}, harness.Tool(t, "pebble"),
			"-config", file, "-dnsserver", names)
		testutil.EventuallySucceeds(t, "Pebble serves", func() error {
			for _, url := range []string{directory + "/dir", management + "/roots/0"} {
				response, err := client.Get("https://" + url)
				if err != nil {
					return err
				}
				root, _ := io.ReadAll(response.Body)
				response.Body.Close()
				c = trust(root)
			}
			return nil
		})
		c.ServerName = name
		return c, stop
	}
	secret := rand.Text() + rand.Text()
	serve := func(data string) (stop func()) {
		env := []string{"SSL_CERT_FILE=" + certs.CA, "AUREOLE_RECOVERY_PASSPHRASE=" + secret}
		return start(t, env, testutil.MustGet(harness.Build())(t), "serve", "--data", filepath.Join(dir, data),
			"--listen", endpoint, "--admin-listen", "off", "--console-listen", "off", "--hypervisor", "off",
			"--tls-acme", name, "--tls-acme-directory", "https://"+directory+"/dir", "--key-command", "echo "+secret)
	}
	// serial waits for a valid certificate that is not the given one, and returns its serial number.
	serial := func(c *tls.Config, not string) (got string) {
		testutil.EventuallySucceeds(t, "the endpoint has a new certificate", func() error {
			conn, err := tls.Dial("tcp", endpoint, c)
			if err != nil {
				return err
			}
			defer conn.Close()
			if got = conn.ConnectionState().PeerCertificates[0].SerialNumber.String(); got == not {
				return fmt.Errorf("it still has %s", got)
			}
			return nil
		})
		return got
	}

	c, stopPebble := startPebble(6)
	stop := serve("brief")
	serial(c, serial(c, ""))
	stop()
	stopPebble()

	c, stopPebble = startPebble(3600)
	stop = serve("lasting")
	first := serial(c, "")
	stop()
	stopPebble()
	serve("lasting")
	if got := serial(c, ""); got != first {
		t.Errorf("after a restart without the authority the certificate is %s, want %s", got, first)
	}
	files := testutil.MustGet(filepath.Glob(filepath.Join(dir, "lasting", "tls", "acme-*", "*")))(t)
	if len(files) < 2 || slices.ContainsFunc(files, func(name string) bool {
		return strings.Contains(string(testutil.MustGet(os.ReadFile(name))(t)), "PRIVATE KEY")
	}) {
		t.Errorf("the files of ACME are %q, want the account's key and the certificate's, both encrypted", files)
	}
}
