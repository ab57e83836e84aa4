package iamapi

import (
	"bufio"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestTheBannerOnATerminalSignsTheRootIn(t *testing.T) {
	fd := testutil.MustGet(unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0))(t)
	terminal := os.NewFile(uintptr(fd), "terminal")
	t.Cleanup(func() { terminal.Close() })
	testutil.Must(t, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	device := fmt.Sprintf("/dev/pts/%d", testutil.MustGet(unix.IoctlGetUint32(fd, unix.TIOCGPTN))(t))
	held := testutil.MustGet(os.OpenFile(device, os.O_RDWR|syscall.O_NOCTTY, 0))(t) // or reading would fail
	defer held.Close()
	s := harness.Start(t, harness.Options{
		Standalone: true, Args: []string{"--hypervisor", "off"},
		Launcher: []string{"sh", "-c", `exec "$@" >` + device, "sh"},
	})
	testutil.Must(t, terminal.SetReadDeadline(time.Now().Add(testutil.Timeout)))
	var token string
	for lines := bufio.NewScanner(terminal); token == "" && lines.Scan(); {
		_, token, _ = strings.Cut(lines.Text(), "/signin/link#")
	}
	c := &script{t: t, server: s, vars: map[string]string{"root_key": s.AccessKey, "root_secret": s.SecretKey}}
	c.run("anonymous signin.link token=" + token + " => Arn=*:root")
	c.wantEvents([]string{token}, []string{`"ConsoleLogin":"Success"`, `"type":"Root"`})
}
