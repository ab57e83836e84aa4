//go:build long

package clients

import (
	"os/exec"
	"strings"
	"testing"
)

// The build tag "portable" gives Linux the code for macOS, which also has neither /proc nor /sys.
func TestPortableProgramServesOnlyEphemerally(t *testing.T) {
	dir := t.TempDir()
	build := exec.Command("go", "build", "-tags", "portable", "-o", dir, "../../cmd/aureole")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("the build failed: %v\n%s", err, out)
	}
	const client = `call() {
		service=$1 path=$2; shift 2
		curl -sS --fail-with-body --aws-sigv4 aws:amz:us-east-1:$service \
			-u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" "$AWS_ENDPOINT_URL/$path" "$@"
	}
	s3() { call s3 "$@" -H x-amz-content-sha256:UNSIGNED-PAYLOAD; }
	ec2() { call ec2 "" -d "Version=2016-11-15&Action=$1"; }
	s3 bucket -X PUT; s3 bucket/key -T aureole; s3 bucket/key | cmp - aureole; s3 bucket/key -X DELETE
	ec2 "RunInstances&MinCount=1&MaxCount=1&ImageId=$(ec2 DescribeImages | grep -Eo 'ami-[0-9a-f]{17}' | head -1)"
	while all=$(ec2 DescribeInstances) && echo "$all" | grep -q '<name>pending'; do sleep 0.1; done
	./aureole env; echo "$all"`
	for want, args := range map[string][]string{
		"<name>running":                      {"exec", "--", "sh", "-ec", client},
		"a persistent server requires Linux": {"serve"},
		"guests need Linux":                  {"serve", "--ephemeral", "--hypervisor", "libvirt"},
	} {
		cmd := exec.Command("unshare", append([]string{"--mount", "--net", "sh", "-ec",
			`ip link set lo up; mount -t tmpfs none /sys; mount -t tmpfs none /proc; exec ./aureole "$@"`, "sh",
		}, args...)...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); !strings.Contains(string(out), want) {
			t.Errorf("aureole %s ended with %v, and its output lacks %q:\n%s", args[0], err, want, out)
		}
	}
}
