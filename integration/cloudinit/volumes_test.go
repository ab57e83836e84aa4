//go:build long

package cloudinit

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// watchNames follows the script that installs the rule. It prints the serials behind the names whenever they change.
const watchNames = `
set +e
exec >/dev/null 2>&1 # getty hangs up the console, so each line opens it again
names() { for name; do [ ! -L $name ] || printf ' %s=%s' ${name##*/} $(lsblk -dno SERIAL $name); done; }
echo "AT LAUNCH$(names /dev/sdb /dev/xvdb)." >/dev/console
while sleep 2; do
	now=$(names /dev/sdf /dev/xvdf /dev/sdg /dev/disk/by-id/nvme-*)
	[ "$now" = "${last:-}" ] || echo "NAMES$now." >/dev/console
	last=$now
done &
`

func TestUdevRuleNamesVolumes(t *testing.T) {
	_, ami, cli := startWithDebian(t, debianDisk(t, "debian", packages))
	aws := func(args ...string) string { return cli("ec2", args...) }
	install := string(testutil.MustGet(os.ReadFile("../../examples/volume-names/install.sh"))(t))
	id := aws("run-instances", "--image-id", ami, "--instance-type", "t3.micro", "--user-data", install+watchNames,
		"--block-device-mappings", "DeviceName=/dev/sdb,Ebs={VolumeSize=1}", "--query", "Instances[0].InstanceId")
	defer func() {
		aws("terminate-instances", "--instance-ids", id)
		aws("wait", "instance-terminated", "--instance-ids", id)
	}()
	// await waits until the last line with a prefix is as wanted.
	await := func(prefix, what string, ok func(line string) bool) {
		t.Helper()
		for begin := time.Now(); ; time.Sleep(5 * time.Second) {
			console := aws("get-console-output", "--instance-id", id, "--latest", "--query", "Output")
			if at := strings.LastIndex(console, prefix); at >= 0 {
				if line, _, whole := strings.Cut(console[at:], "."); whole && ok(line) {
					return
				}
			}
			if time.Since(begin) > bootTimeout {
				t.Fatalf("want %s, but the console has:\n%s", what, console[max(0, len(console)-6000):])
			}
		}
	}
	aws("wait", "instance-running", "--instance-ids", id) // a pending instance shows no volumes
	zone, first, _ := strings.Cut(aws("describe-instances", "--instance-ids", id, "--query",
		"Reservations[0].Instances[0].[Placement.AvailabilityZone,BlockDeviceMappings[1].Ebs.VolumeId]"), "\t")
	first = strings.Replace(first, "-", "", 1)
	await("AT LAUNCH", "the names of the volume of the launch", func(line string) bool {
		return line == "AT LAUNCH sdb="+first+" xvdb="+first
	})

	volume := aws("create-volume", "--availability-zone", zone, "--size", "1", "--query", "VolumeId")
	serial := strings.Replace(volume, "-", "", 1)
	aws("wait", "volume-available", "--volume-ids", volume)
	aws("attach-volume", "--volume-id", volume, "--instance-id", id, "--device", "/dev/sdf")
	await("NAMES", "the names of the attached volume", func(line string) bool {
		return strings.Contains(line, " sdf="+serial+" xvdf="+serial) &&
			strings.Contains(line, " nvme-Amazon_Elastic_Block_Store_"+serial+"="+serial)
	})
	aws("detach-volume", "--volume-id", volume)
	await("NAMES", "no name of the detached volume", func(line string) bool {
		return !strings.Contains(line, serial) && !strings.Contains(line, "df=")
	})
	aws("wait", "volume-available", "--volume-ids", volume)
	aws("attach-volume", "--volume-id", volume, "--instance-id", id, "--device", "/dev/sdg")
	await("NAMES", "only the new name", func(line string) bool { return strings.HasPrefix(line, "NAMES sdg="+serial) })
}
