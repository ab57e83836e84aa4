//go:build system

package netfw_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/netfw/link"
)

// playPlain performs all the network operations that a host needs to run a guest.
func playPlain(ctx context.Context) error {
	h, err := netfw.Open(ctx, netfw.Config{})
	if errors.Is(err, netfw.ErrPrivilege) {
		fmt.Println("ErrPrivilege")
	}
	if err != nil {
		return err
	}
	n := netfw.Network{ID: "vpc-b7", CIDRs: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/16")},
		Subnets: []netfw.Subnet{{ID: "subnet-1", CIDR: netip.MustParsePrefix("10.0.0.0/24")}},
		Groups:  []netfw.Group{openGroup("sg-1")},
		Interfaces: []netfw.Interface{{ID: "eni-b7", MAC: net.HardwareAddr{2, 0, 0, 0, 0, 7}, Subnet: "subnet-1",
			Groups: []string{"sg-1"},
			Addresses: []netfw.Address{
				{IP: netip.MustParseAddr("10.0.0.7"), Public: netip.MustParseAddr("203.0.113.7")},
			}}}}
	if err := h.Apply(ctx, n); err != nil {
		return err
	}
	if _, err := h.PrepareTap(ctx, n.ID, "eni-b7", 1); err != nil {
		return err
	}
	if err := h.Plug(ctx, n.ID, "eni-b7"); err != nil {
		return err
	}
	if err := h.Remove(ctx, n.ID); err != nil {
		return err
	}
	_, err = h.Sweep(ctx)
	return err
}

// A process that lacks privileges gets an error that names them, and changes nothing. With exactly the documented
// privileges, everything works.
func TestMissingPrivilegesAreReported(t *testing.T) {
	const nobody = 65534
	all := []uintptr{unix.CAP_NET_ADMIN, unix.CAP_SYS_ADMIN, unix.CAP_NET_BIND_SERVICE}
	closed := []string{"write in " + link.Dir + ": permission denied"}
	if st, err := os.Stat("/dev/net/tun"); err != nil || st.Mode()&0o006 != 0o006 {
		// on some systems everybody may open the device
		closed = append(closed, "open /dev/net/tun: permission denied")
	}
	for _, test := range []struct {
		name  string
		uid   uint32
		caps  []uintptr
		lacks []string // all missing privileges; empty if everything works
	}{
		{"root", 0, nil, nil},
		{"the capabilities and the directory", nobody, append([]uintptr{unix.CAP_DAC_OVERRIDE}, all...), nil},
		{"the capabilities without the directory", nobody, all, closed},
		{"no CAP_NET_ADMIN", nobody, append([]uintptr{unix.CAP_DAC_OVERRIDE}, all[1:]...),
			[]string{"it lacks CAP_NET_ADMIN"}},
		{"no CAP_SYS_ADMIN", nobody, []uintptr{unix.CAP_DAC_OVERRIDE, all[0], all[2]},
			[]string{"it lacks CAP_SYS_ADMIN"}},
		{"no CAP_NET_BIND_SERVICE", nobody, []uintptr{unix.CAP_DAC_OVERRIDE, all[0], all[1]},
			[]string{"it lacks CAP_NET_BIND_SERVICE"}},
		{"nothing", nobody, nil,
			append([]string{
				"it lacks CAP_NET_ADMIN", "it lacks CAP_NET_BIND_SERVICE", "it lacks CAP_SYS_ADMIN",
			}, closed...)},
	} {
		t.Run(test.name, func(t *testing.T) {
			before, err := snapshot()
			testutil.Must(t, err)
			cmd := exec.Command("/proc/self/exe") // the test binary is in a directory that other users cannot read
			cmd.Env = append(os.Environ(), roleVar+"="+rolePlain)
			cmd.SysProcAttr = &syscall.SysProcAttr{
				Credential: &syscall.Credential{Uid: test.uid, Gid: test.uid}, AmbientCaps: test.caps,
				Pdeathsig: syscall.SIGKILL,
			}
			var out bytes.Buffer
			cmd.Stdout, cmd.Stderr = &out, &out
			err = cmd.Run()
			if (err == nil) != (test.lacks == nil) {
				t.Fatalf("the child process ended with error %v, want missing privileges %v; output: %s", err,
					test.lacks, &out)
			}
			if test.lacks != nil {
				want := "ErrPrivilege\n" + rolePlain + ": " + netfw.ErrPrivilege.Error() + ": " +
					strings.Join(test.lacks, ", ") + "; run it as root\n"
				if out.String() != want {
					t.Errorf("it says %q, not %q", &out, want)
				}
			}
			after, err := snapshot()
			testutil.Must(t, err)
			if d := differ(after, before); d != "" {
				t.Errorf("it changed\n%s", d)
			}
		})
	}
}
