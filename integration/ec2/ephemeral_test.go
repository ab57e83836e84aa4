//go:build long

package ec2

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// ephemeralHost runs "aureole exec --hypervisor libvirt" with a temporary directory of its own.
type ephemeralHost struct {
	tmp, program string
	env          []string
}

func newEphemeralHost(t *testing.T) *ephemeralHost {
	h := &ephemeralHost{tmp: t.TempDir(), program: testutil.MustGet(harness.Build())(t)}
	cache, tiny := t.TempDir(), filepath.Join(testutil.MustGet(testutil.Cache())(t), "tiny")
	testutil.Must(t, os.MkdirAll(tiny, 0o755))
	testutil.Must(t, os.Mkdir(filepath.Join(cache, "aureole"), 0o755))
	testutil.Must(t, os.Symlink(tiny, filepath.Join(cache, "aureole", "tinyimage")))
	h.env = []string{"TMPDIR=" + h.tmp, "XDG_CACHE_HOME=" + cache,
		"PATH=" + filepath.Dir(harness.Tool(t, "aws1")) + ":" + os.Getenv("PATH")}
	return h
}

func (h *ephemeralHost) exec(command ...string) harness.Command {
	return harness.Command{Path: h.program, Env: h.env, Dir: "../../examples/web-server", Timeout: 10 * time.Minute,
		Args: append([]string{"exec", "--hypervisor", "libvirt", "--"}, command...)}
}

// traces returns what the host has of ephemeral servers and of an instance.
func (h *ephemeralHost) traces(instance string) []string {
	ours := regexp.MustCompile(instance + `|^e[0-9a-f]{2}-|: e[0-9a-f]{2}[tu]|aureole_e[0-9a-f]{2}$|100\.126\.`)
	return append(list("ls", "-A", h.tmp), slices.DeleteFunc(slices.Concat(
		list("virsh", "-c", "qemu:///system", "list", "--all", "--name"), list("ls", "/var/log/libvirt/qemu"),
		list("ip", "netns"), list("ip", "-o", "link"), list("ip", "route"), list("nft", "list", "tables"),
	), func(line string) bool { return !ours.MatchString(line) })...)
}

var instanceID = regexp.MustCompile(`i-[0-9a-f]{17}`)

func TestWebServerExample(t *testing.T) {
	h := newEphemeralHost(t)
	out := harness.Run(t, h.exec("./run.sh"))
	instance := instanceID.FindString(out)
	if !strings.Contains(out, "<h1>Hello from Aureole</h1>\nserved by "+instance+"\n") || instance == "" {
		t.Fatalf("the example printed %q, want the page and the id of the instance", out)
	}
	if left := h.traces(instance); len(left) > 0 {
		t.Errorf("left on the host: %q", left)
	}
}

func TestGuestsOfAKilledEphemeralServerAreRemoved(t *testing.T) {
	h := newEphemeralHost(t)
	out, stderr, err := harness.Try(t, h.exec("sh", "-ec", `
		image=$(aws ec2 describe-images --query 'Images[0].ImageId' --output text)
		id=$(aws ec2 run-instances --image-id $image --instance-type t3.nano --output text \
			--query 'Instances[0].InstanceId' \
			--block-device-mappings 'DeviceName=/dev/sdf,Ebs={VolumeSize=1,Encrypted=true}')
		for try in $(seq 900); do virsh -c qemu:///system domstate $id 2>&1 | grep -q running && break; sleep 0.1; done
		echo $id
		virsh -c qemu:///system dumpxml $id
		kill -KILL $PPID`))
	instance, key := instanceID.FindString(out), regexp.MustCompile(`<secret .*uuid='([^']+)'`).FindStringSubmatch(out)
	if err == nil || key == nil || !slices.Contains(h.traces(instance), instance) {
		t.Fatalf("want a killed server whose guest runs on with a key, got %v: %s%s", err, out, stderr)
	}
	harness.Run(t, h.exec("true"))
	if left := h.traces(instance); len(left) > 0 {
		t.Errorf("left on the host after the next server: %q", left)
	}
	if slices.Contains(fields(list("virsh", "-c", "qemu:///system", "secret-list"), 0), key[1]) {
		t.Errorf("libvirt still has the key %s of the volume", key[1])
	}
}
