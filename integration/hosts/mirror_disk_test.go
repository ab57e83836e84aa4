//go:build mirrors

package hosts_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/faultfs"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// launchWithMirroredData launches a guest on the first host, and writes to its data volume.
func (r *region) launchWithMirroredData(t *testing.T) (*guest, *volume) {
	g := r.launchOn(t, 0, func(in *ec2.RunInstancesInput) {
		in.TagSpecifications = mirrorTag("true")
		in.BlockDeviceMappings = []types.BlockDeviceMapping{
			{DeviceName: new("/dev/sdf"), Ebs: &types.EbsBlockDevice{VolumeSize: new(int32(1))}},
		}
	})
	v := &volume{region: r, id: *g.await(t, "running").BlockDeviceMappings[1].Ebs.VolumeId}
	v.write(t, g, 0)
	g.sh(t, "sync")
	g.mirrorHost(t)
	return g, v
}

func (g *guest) stopNow(t *testing.T) {
	in := &ec2.StopInstancesInput{InstanceIds: []string{g.id}, SkipOsShutdown: new(true)}
	testutil.MustGet(g.region.ec2.StopInstances(t.Context(), in))(t)
	g.await(t, "stopped")
}

func (g *guest) startAgain(t *testing.T) {
	testutil.MustGet(g.region.ec2.StartInstances(t.Context(), &ec2.StartInstancesInput{InstanceIds: []string{g.id}}))(t)
	g.await(t, "running")
}

// awaitProblem waits until aureole status has a text, and returns what follows it.
func (h *host) awaitProblem(t *testing.T, text string) (rest string) {
	eventually(t, "a status with "+text, func() error {
		out, _ := h.Command("status").CombinedOutput() // the exit status says that there are problems
		_, after, found := strings.Cut(strings.Join(strings.Fields(string(out)), " "), text)
		if !found {
			return errors.New(string(out))
		}
		rest = after
		return nil
	})
	return rest
}

func TestMirrorTakesOverFromAFailedDisk(t *testing.T) {
	dir := testutil.MustGet(os.MkdirTemp("/tmp", "disk"))(t) // short, for sockets, and visible to hosts and emulators
	t.Cleanup(func() { testutil.Must(t, os.Remove(dir)) })
	faultfs.Ext4(t, dir, 32<<30)
	r := new(region)
	t.Cleanup(func() { r.end(t) })
	r.add(t, "libvirt", "--instance-dir", dir)
	r.start(t, 2, "libvirt")
	busy, first := r.launchWithMirroredData(t)
	idle, second := r.launchWithMirroredData(t)
	guests := map[*guest]*volume{busy: first, idle: second}
	busy.sh(t, "(while dd if=/dev/urandom bs=4k count=1 seek=2000 oflag=direct of="+first.device()+
		"; do sync; sleep 0.2; done) >/dev/null 2>&1 </dev/null &")
	shutDownExt4(t, dir)

	for g, v := range guests {
		testutil.Eventually(t, "the instance has left the failed disk", func() bool {
			return r.hostOf(t, g.id) != r.hosts[0]
		})
		g.await(t, "running")
		v.verify(t, g)
	}
}

func TestMirrorRepairsATruncatedVolume(t *testing.T) {
	r := shared(t)
	g, v := r.launchWithMirroredData(t)
	g.stopNow(t)
	r.hosts[0].kill(t)
	testutil.Must(t, os.Truncate(v.files(r.hosts[0])[0], 0))
	r.hosts[0].revive(t)
	v.awaitMirrors(t, 2)
	g.startAgain(t)
	v.verify(t, g)
}

func TestMirrorIsNotOverwrittenByACorruptVolume(t *testing.T) {
	r := shared(t)
	g, v := r.launchWithMirroredData(t)
	mirror := g.mirrorHost(t)
	for _, spare := range r.hosts[1:] {
		if spare != mirror { // after a slow reboot, it would get a new mirror
			r.cluster(t, "cordon", spare.name)
			defer r.cluster(t, "promote", spare.name)
		}
	}
	testutil.Eventually(t, "the write has left the write-intent bitmap", func() bool {
		log, _ := os.ReadFile(filepath.Join(r.hosts[0].Data[0], "machines", "intent-logs", v.id))
		return bytes.Count(log, []byte(v.id)) == 1 // for the size of the file, and for no region
	})
	file := testutil.MustGet(os.OpenFile(v.files(r.hosts[0])[0], os.O_WRONLY, 0))(t)
	rot := bytes.Repeat([]byte("rot!"), 1024)
	testutil.MustGet(file.WriteAt(rot, 1<<20))(t)
	testutil.Must(t, file.Close())
	mirror.powerCut(t)
	g.sh(t, "dd if=/dev/urandom bs=1M count=1 seek=8 oflag=direct of="+v.device())
	mirror.revive(t)
	g.mirrorHost(t)
	if bytes.Contains(testutil.MustGet(os.ReadFile(v.files(mirror)[0]))(t), rot) {
		t.Fatal("the corruption was copied to the mirror")
	}
	testutil.MustGet(mirror.CLI("admin", "scrub"))(t)
	awaitText(t, "warning passed completed diverged", v.status)
	named := strings.Fields(mirror.awaitProblem(t, "aureole admin volume resolve "))
	resolve := []string{"admin", "volume", "resolve", named[0], v.id, "--keep", "mirror"}
	_, err := mirror.CLI(resolve...)
	wantRefusal(t, err, "stop the instance")
	g.stopNow(t)
	testutil.MustGet(mirror.CLI(resolve...))(t)
	g.startAgain(t)
	v.verify(t, g)
	awaitText(t, inSync, v.status)
	v.awaitMirrors(t, 2)
}
