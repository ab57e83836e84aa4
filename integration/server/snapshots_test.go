//go:build server

package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func plain() ec2.CreateVolumeInput { return ec2.CreateVolumeInput{} }

// All that gives an emulator new files works while AppArmor confines the emulator.
func TestAppArmor(t *testing.T) {
	m := newServer(t, debian13)
	c := newTenant(t, m, m.tinyImage(t))
	g := c.launch(t, func(in *ec2.RunInstancesInput) {
		in.HibernationOptions = &types.HibernationOptionsRequest{Configured: new(true)}
		in.BlockDeviceMappings = []types.BlockDeviceMapping{
			{DeviceName: new("/dev/sda1"), Ebs: &types.EbsBlockDevice{Encrypted: new(true)}},
		}
	}).connect(t)
	m.expect(t, `grep -o '(.*)' /proc/$(pidof qemu-system-x86_64)/attr/current`, "(enforce)")

	t.Run("snapshots", func(t *testing.T) { checkSnapshots(t, g, g.attach(t, 'f', plain()), 10, true) })
	t.Run("encrypted", func(t *testing.T) {
		checkSnapshots(t, g, g.attach(t, 'g', ec2.CreateVolumeInput{Encrypted: new(true)}), 4, false)
	})
	t.Run("mirrored", func(t *testing.T) {
		checkSnapshots(t, g, g.attach(t, 'h', ec2.CreateVolumeInput{TagSpecifications: mirrorTag()}), 4, false)
	})
	t.Run("hibernation", func(t *testing.T) {
		before := g.sh(t, bootID)
		if i := g.stopAndStart(t, true); !strings.Contains(reasonOf(i), "Hibernate") {
			t.Errorf("the instance was stopped for the reason %q, want a hibernation", reasonOf(i))
		}
		g.expect(t, bootID, before)
	})
	t.Run("screenshot", func(t *testing.T) {
		out, err := c.GetConsoleScreenshot(t.Context(), &ec2.GetConsoleScreenshotInput{InstanceId: &g.id})
		testutil.Must(t, err)
		if !strings.HasPrefix(*out.ImageData, "/9j/") {
			t.Errorf("the screenshot begins with %.20q, want a JPEG", *out.ImageData)
		}
	})
	g.terminate(t)
	t.Run("warm", func(t *testing.T) {
		m.sh(t, `aureole image warm --type t2.nano `+c.image)
		for range 2 {
			w := c.launch(t).connect(t)
			m.sh(t, `grep -q machines/warm/ /proc/$(cat /run/libvirt/qemu/`+w.id+`.pid)/maps`)
			w.expect(t, `imds meta-data/instance-id`, w.id)
		}
	})
	m.awaitCalm(t)
}

// checkSnapshots takes snapshots of an attached volume one after the other, and then restores each. With restart, the
// guest is stopped and started in the middle.
func checkSnapshots(t *testing.T, g *guest, v volume, count int, restart bool) {
	t.Helper()
	// Each round writes a block of its own, and overwrites the first one.
	const write = `for block in 0 %[1]d; do
		echo round %[1]d | dd of=%[2]s bs=65536 seek=$block conv=sync,fsync 2>/dev/null; done`
	read := func(v volume) string {
		return fmt.Sprintf(`dd if=%s bs=65536 count=%d iflag=direct 2>/dev/null | tr -d '\0'`, v.device, count+1)
	}
	var snapshots []string
	for round := 1; round <= count; round++ {
		g.sh(t, fmt.Sprintf(write, round, v.device))
		snapshots = append(snapshots, g.snapshot(t, v.id))
		if restart && round == count/2 {
			g.stopAndStart(t, false)
		}
	}
	rounds, want := "", ""
	for n, id := range snapshots {
		rounds += fmt.Sprintf("\nround %d", n+1)
		want = fmt.Sprintf("round %d", n+1) + rounds
		restored := g.attach(t, 'z', ec2.CreateVolumeInput{SnapshotId: &id})
		g.expect(t, read(restored), want)
		g.detach(t, restored)
		step(t, "%s is restored", id)
	}
	g.expect(t, read(v), want)
	// The layers are merged, or the volume would get slower with each snapshot.
	g.server.awaitScript(t, `cd /var/lib/aureole/machines/volumes; set -- `+v.id+`*; echo "$@"; [ $# -le 3 ]`)
}
