//go:build server

package server

import (
	"encoding/base64"
	"strconv"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// A Debian with systemd and cloud-init boots by UEFI from its own disk. The emulator of a server without nested KVM has
// aborted in this scenario, so there the guest gets its kernel from the host.
func TestDebianGuest(t *testing.T) {
	m := newServer(t, debian13)
	m.put(t, cached(t, "server/guest"), ".", "disk.qcow2")
	uefi, boot := !emulated(), `--boot-mode uefi`
	if !uefi {
		m.put(t, cached(t, "server/guest"), ".", "vmlinuz", "initrd", "cmdline")
		boot = `--kernel vmlinuz --initrd initrd --cmdline "$(cat cmdline)"`
	}
	step(t, "importing the image with %s", boot)
	c := newTenant(t, m, m.sh(t, `aureole image import disk.qcow2 --name debian `+boot))
	g := c.launch(t, func(in *ec2.RunInstancesInput) {
		in.InstanceType = types.InstanceTypeT2Micro
		in.UserData = new(base64.StdEncoding.EncodeToString([]byte("#!/bin/sh\necho ran >>/user-data\n")))
		in.BlockDeviceMappings = []types.BlockDeviceMapping{
			{DeviceName: new("/dev/sda1"), Ebs: &types.EbsBlockDevice{VolumeSize: aws.Int32(12)}},
		}
	})
	g.user = "debian"
	const (
		variable = "/sys/firmware/efi/efivars/Test-6b7a3f52-0c1d-4e8a-9b25-7d4c1f0e9a63"
		finished = `until [ -e /run/cloud-init/result.json ]; do sleep 10; done; cat /user-data /run/cloud-init/cloud-id`
	)
	g.connect(t).expect(t, finished, "ran\naws")
	g.expect(t, `cat /var/lib/cloud/data/instance-id`, g.id)
	if size := testutil.MustGet(strconv.Atoi(g.sh(t, `df --output=size -m / | tail -n 1`)))(t); size < 11_000 {
		t.Errorf("the root file system has %d MiB on a volume of 12 GiB", size)
	}
	if uefi { // the first four bytes say that the variable is not volatile
		g.sh(t, `printf '\007\000\000\000kept' | sudo tee `+variable)
	}
	g.stopAndStart(t, false)
	g.expect(t, finished, "ran\naws")
	if uefi {
		g.expect(t, `tail -c 4 `+variable, "kept")
	}
	m.awaitCalm(t)
}
