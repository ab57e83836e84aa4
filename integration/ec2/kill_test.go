//go:build long

package ec2

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

var (
	kills = flag.Int("kills", 10, "how often TestInstanceActionsSurviveServerKills kills the server, each time at "+
		"another stage; above the number of stages some come again")
	killSeed = flag.Uint64("killseed", 0, "which stages those are; 0 takes others every time")
)

// stage is a point in an action at which the server is killed: a moment of a call to libvirt, or a condition that can
// be observed on the host.
type stage struct {
	action string
	name   string
	proc   uint32
	when   moment
	skip   int                 // calls that pass first
	seen   func(c *cloud) bool // the condition, if the stage is not a call
}

// there returns a condition that holds when a file matches the pattern. gone is its opposite.
func there(pattern func(c *cloud) string) func(c *cloud) bool {
	return func(c *cloud) bool {
		found, err := filepath.Glob(pattern(c))
		return err == nil && len(found) > 0
	}
}

func gone(pattern func(c *cloud) string) func(c *cloud) bool {
	is := there(pattern)
	return func(c *cloud) bool { return !is(c) }
}

// both returns a condition that holds when both volumes of the instance exist.
func both(pattern func(c *cloud) string) func(c *cloud) bool {
	return func(c *cloud) bool {
		found, err := filepath.Glob(pattern(c))
		return err == nil && len(found) == 2
	}
}

// then returns a condition that holds once first and then second have held.
func then(first, second func(c *cloud) bool) func(c *cloud) bool {
	done := false
	return func(c *cloud) bool {
		done = done || first(c)
		return done && second(c)
	}
}

// stages returns the stages of all actions.
func stages() []stage {
	machines := func(sub ...string) func(c *cloud) string {
		return func(c *cloud) string { return filepath.Join(append([]string{c.Data[0], "machines"}, sub...)...) }
	}
	volumes := machines("volumes", "vol-*.qcow2")
	instanceDir, network := machines("instances", "i-*"), func(c *cloud) string {
		return "/run/netns/" + c.prefix + "-*"
	}
	// until the tap is moved into its namespace
	tap := func(c *cloud) string { return "/sys/class/net/" + c.prefix + "t*" }
	process := func(c *cloud) string { return "/run/libvirt/qemu/" + c.killed + ".pid" }
	var all []stage
	seen := func(action, name string, f func(c *cloud) bool) {
		all = append(all, stage{action: action, name: name, seen: f})
	}
	call := func(action, name string, proc uint32, moments ...moment) {
		for _, m := range moments {
			all = append(all, stage{
				action: action, name: []string{"before ", "during ", "after "}[m] + name, proc: proc, when: m,
			})
		}
	}
	for _, action := range []string{"launch", "stop", "force", "start", "reboot", "terminate", "delete"} {
		seen(action, "acknowledged", nil)
	}
	seen("launch", "image fetched in part", there(machines("images", "*.new")))
	seen("launch", "directory created", there(instanceDir))
	seen("launch", "disk under way", there(machines("volumes", "*.new")))
	seen("launch", "root disk made", there(volumes))
	seen("launch", "second disk under way", then(there(volumes), there(machines("volumes", "*.new"))))
	seen("launch", "second disk made", both(volumes))
	for _, action := range []string{"launch", "start"} {
		seen(action, "network made", there(network))
		seen(action, "tap made", there(tap))
		call(action, "define", procDefine, before, during, after)
		call(action, "create", procCreate, before, during, after)
		seen(action, "tap moved", then(there(tap), gone(tap)))
		call(action, "resume", procResume, before, during, after)
	}
	call("stop", "shutdown", procShutdown, before, after)
	call("terminate", "shutdown", procShutdown, before, after)
	call("force", "destroy", procDestroy, before, during, after)
	call("reboot", "reboot", procReboot, before, during, after)
	for _, action := range []string{"force", "terminate"} {
		seen(action, "VM off", gone(process))
		seen(action, "network gone", gone(network))
		call(action, "undefine", procUndefine, before, during, after)
	}
	seen("terminate", "directory gone", gone(instanceDir))
	seen("terminate", "volume gone", func(c *cloud) bool { return !both(volumes)(c) })
	seen("delete", "volume gone", gone(volumes))
	return all
}

// The server is killed at every stage of a launch, stop, start, reboot and termination. The requested action completes
// after the restart, and nothing is leaked.
func TestInstanceActionsSurviveServerKills(t *testing.T) {
	libvirt := newIntercept(t)
	c := guests(t, "--libvirt-socket", libvirt.socket)
	all := stages()
	seed := testutil.Seed(t, *killSeed)
	rnd := rand.New(rand.NewPCG(1, seed))
	var todo []stage
	for len(todo) < *kills {
		rnd.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		todo = append(todo, all[:min(len(all), *kills-len(todo))]...)
	}
	t.Logf("%d of %d stages, by the seed %d", len(todo), len(all), seed)

	take := func(action string) *stage {
		n := slices.IndexFunc(todo, func(s stage) bool { return s.action == action })
		if n < 0 {
			return nil
		}
		s := todo[n]
		todo = slices.Delete(todo, n, n+1)
		return &s
	}
	has := func(action string) bool {
		return slices.ContainsFunc(todo, func(s stage) bool { return s.action == action })
	}
	for len(todo) > 0 {
		if s := take("launch"); s != nil {
			if s.name == "image fetched in part" {
				c.emptyCache(t)
			}
			c.killAt(t, libvirt, s, types.InstanceStateNameRunning)
		} else {
			c.killed = ""
			c.act(t.Context(), t, "launch")
			c.await(t, c.killed, types.InstanceStateNameRunning, boot)
		}
		// Actions that need a responsive guest come last.
		for _, action := range []string{"force", "start", "reboot", "stop"} {
			if action == "start" {
				if c.describe(t, c.killed).State.Name != types.InstanceStateNameStopped {
					if !has("start") {
						continue
					}
					c.act(t.Context(), t, "force")
					c.await(t, c.killed, types.InstanceStateNameStopped, boot)
				}
				if !has("start") {
					c.act(t.Context(), t, "start")
					c.await(t, c.killed, types.InstanceStateNameRunning, boot)
					continue
				}
			}
			want := types.InstanceStateNameRunning
			if action == "force" || action == "stop" {
				want = types.InstanceStateNameStopped
			}
			if s := take(action); s != nil {
				c.killAt(t, libvirt, s, want)
			}
		}
		if s := take("terminate"); s != nil {
			if c.describe(t, c.killed).State.Name == types.InstanceStateNameStopped {
				c.act(t.Context(), t, "start")
				c.await(t, c.killed, types.InstanceStateNameRunning, boot)
			}
			c.killAt(t, libvirt, s, types.InstanceStateNameTerminated)
		} else {
			c.act(t.Context(), t, "terminate")
			c.await(t, c.killed, types.InstanceStateNameTerminated, boot)
		}
		// One volume of the instance is left.
		if s := take("delete"); s != nil {
			c.killAt(t, libvirt, s, "")
		} else {
			c.act(t.Context(), t, "delete")
			c.noVolumes(t)
		}
	}
}

// noVolumes waits until no volumes exist.
func (c *cloud) noVolumes(t *testing.T) {
	t.Helper()
	for deadline := time.Now().Add(boot); ; time.Sleep(50 * time.Millisecond) {
		all := testutil.MustGet(c.volumes(t.Context()))(t)
		if len(all) == 0 {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("volumes are left: %v", all)
		}
	}
}

// emptyCache empties the image cache, so that images are fetched again. No instance may exist.
func (c *cloud) emptyCache(t *testing.T) {
	t.Helper()
	c.noLeaks(t)
	c.Kill()
	cached := testutil.MustGet(filepath.Glob(filepath.Join(c.Data[0], "machines", "images", "*")))(t)
	for _, name := range cached {
		testutil.Must(t, os.Remove(name))
	}
	testutil.Must(t, c.Start())
}

// act performs an action on the instance under test; the action "launch" creates that instance. The SDK retries a call
// that the kill interrupts, and a launch has a client token so that it happens only once.
func (c *cloud) act(ctx context.Context, t *testing.T, action string) {
	t.Helper()
	patient := func(o *ec2.Options) { o.RetryMaxAttempts = 20 }
	ids := []string{c.killed}
	var err error
	switch action {
	case "launch":
		var out *ec2.RunInstancesOutput
		out, err = c.RunInstances(ctx, &ec2.RunInstancesInput{
			ImageId: &c.image, InstanceType: types.InstanceTypeT3Nano, MinCount: aws.Int32(1), MaxCount: aws.Int32(1),
			BlockDeviceMappings: []types.BlockDeviceMapping{
				{DeviceName: aws.String("/dev/sdf"), Ebs: &types.EbsBlockDevice{
					VolumeSize: aws.Int32(1), DeleteOnTermination: aws.Bool(false),
				}},
			},
		}, patient)
		if err == nil {
			c.killed = *out.Instances[0].InstanceId
		}
	case "stop", "force":
		_, err = c.StopInstances(ctx,
			&ec2.StopInstancesInput{InstanceIds: ids, SkipOsShutdown: aws.Bool(action == "force")},
			patient)
	case "start":
		_, err = c.StartInstances(ctx, &ec2.StartInstancesInput{InstanceIds: ids}, patient)
	case "reboot":
		_, err = c.RebootInstances(ctx, &ec2.RebootInstancesInput{InstanceIds: ids}, patient)
	case "terminate":
		_, err = c.TerminateInstances(ctx, &ec2.TerminateInstancesInput{InstanceIds: ids}, patient)
	case "delete":
		var all map[string]types.Volume
		if all, err = c.volumes(ctx); err == nil && len(all) != 1 {
			err = fmt.Errorf("the instance left %v", all)
		}
		for id := range all {
			_, err = c.DeleteVolume(ctx, &ec2.DeleteVolumeInput{VolumeId: &id}, patient)
		}
		if code(err) == "InvalidVolume.NotFound" { // the call before the kill was carried out
			err = nil
		}
	}
	if err != nil {
		t.Errorf("the action %s failed: %v", action, err)
	}
}

// killAt performs an action, kills the server when it reaches a stage, and restarts the server.
func (c *cloud) killAt(t *testing.T, libvirt *intercept, s *stage, want types.InstanceStateName) {
	t.Helper()
	begin := time.Now()
	hit := make(chan struct{})
	kill := func() { _ = c.Signal(os.Kill); close(hit) }
	acted := make(chan struct{})
	watching, stop := context.WithCancel(t.Context())
	defer stop()
	switch {
	case s.proc != 0:
		libvirt.at(s.proc, s.when, kill)
	case s.seen == nil:
		go func() { <-acted; kill() }()
	default:
		go func() {
			for !s.seen(c) {
				select {
				case <-watching.Done():
					return
				case <-time.After(200 * time.Microsecond):
				}
			}
			kill()
		}()
	}
	go func() { c.act(t.Context(), t, s.action); close(acted) }() // last, or the server could pass the stage unobserved
	select {
	case <-hit:
	case <-time.After(boot):
		t.Errorf("%s never reached the stage: %s", s.action, s.name)
	}
	stop()
	libvirt.disarm() // the restarted server must not be killed
	c.Kill()         // waits until the process has exited
	took := time.Since(begin)
	testutil.Must(t, c.Start())
	<-acted
	if s.action == "delete" {
		c.noVolumes(t)
	} else {
		c.await(t, c.killed, want, 2*boot)
	}
	c.noLeaks(t)
	t.Logf("%s, %s: killed after %v, as it should be after %v", s.action, s.name, took.Round(time.Millisecond),
		time.Since(begin).Round(time.Millisecond))
}
