package harness

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// Nginx runs the configuration of docs/how-to/proxy.md in front of a server, to which it connects from proxyAddress.
// The result describes the proxy's endpoint.
func Nginx(t *testing.T, s *Server, proxyAddress string) *Server {
	t.Helper()
	// Tests run in their package directory, two levels below the repository's root.
	page := testutil.MustGet(os.ReadFile("../../docs/how-to/proxy.md"))(t)
	_, conf, _ := strings.Cut(string(page), "```nginx\n")
	conf, _, _ = strings.Cut(conf, "```")
	cert, key, ca := Certificates(t)
	ln := testutil.MustGet(net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}))(t)
	testutil.Must(t, ln.Close()) // only its port is needed
	conf = strings.NewReplacer("10.0.0.1:9000", s.Host, "listen 443", "listen "+ln.Addr().String(),
		"/etc/ssl/aureole.pem", cert, "/etc/ssl/aureole.key", key).Replace(conf)
	dir := t.TempDir()
	testutil.Must(t, os.WriteFile(filepath.Join(dir, "nginx.conf"), fmt.Appendf(nil,
		"daemon off; master_process off; pid nginx.pid; events {} http { access_log off; proxy_bind %s; %s }",
		proxyAddress, conf), 0o600))
	cmd := exec.Command(Tool(t, "/usr/sbin/nginx"), "-e", "stderr", "-p", dir, "-c", "nginx.conf")
	cmd.Stderr = t.Output()
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	testutil.Must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	testutil.EventuallySucceeds(t, "nginx listens", func() error {
		c, err := net.Dial("tcp", ln.Addr().String())
		if err != nil {
			return err
		}
		return c.Close()
	})
	return &Server{
		Endpoint: "https://" + ln.Addr().String(), CAFile: ca, Region: s.Region, AccessKey: s.AccessKey,
		SecretKey: s.SecretKey,
	}
}
