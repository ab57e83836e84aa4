//go:build dist

package dist

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// image is the container image, as tools other than ours read it.
type image struct {
	root, name   string
	Architecture string
	Config       struct {
		User                 string
		Entrypoint, Cmd, Env []string
		Volumes              map[string]struct{}
	}
}

func unpackImage(t *testing.T, arch string) image {
	dir, archive := t.TempDir(), built(t, "*_"+arch+".image.tar")
	i := image{root: filepath.Join(dir, "bundle/rootfs")}
	config := sh(t, `cd "$1"
		skopeo copy --quiet "docker-archive:$2" oci:oci:image
		umoci unpack --image oci:image bundle >&2
		skopeo inspect --config oci:oci:image`, dir, archive)
	testutil.Must(t, json.Unmarshal([]byte(config), &i))
	equal(t, "the architecture of the image", i.Architecture, arch)
	var manifest []struct{ RepoTags []string }
	testutil.Must(t, json.Unmarshal([]byte(sh(t, `tar -xOf "$1" manifest.json`, archive)), &manifest))
	i.name = manifest[0].RepoTags[0]
	// A container runtime adds these.
	sh(t, `cd "$1"; mkdir proc dev; touch etc/hosts dev/null`, i.root)
	return i
}

// engine stands in for Docker and for Kubernetes' nodes. Its containers are on one bridge, and know each other by name.
type engine struct {
	image
	hub       namespace // has the bridge; clients run here
	dir       string    // has the volumes, and the file "hosts" that all containers see
	addresses map[string]string
	started   int
}

// spec is what a Compose file or a manifest says about a container.
type spec struct {
	host          string // the name by which others find it
	image         string
	args, env     []string
	volume, mount string
}

type container struct {
	*daemon
	engine  *engine
	spec    spec
	net     namespace
	address string
}

func newEngine(t *testing.T) *engine {
	e := &engine{image: unpackImage(t, "amd64"), hub: newNamespace(t), dir: t.TempDir(), addresses: map[string]string{}}
	e.hub.sh(t, `ip link add hub type bridge; ip address add 10.9.0.1/24 dev hub; ip link set hub up`)
	return e
}

// create prepares a container. It gets an address that no container has had.
func (e *engine) create(t *testing.T, s spec) *container {
	t.Helper()
	equal(t, "the image", s.image, e.name)
	e.started++
	c := &container{engine: e, spec: s, net: newNamespace(t), address: fmt.Sprint("10.9.0.", 1+e.started)}
	e.hub.sh(t, `ip link add port$1 type veth peer name eth0 netns $1; ip link set port$1 master hub up`, c.net.pid)
	c.net.sh(t, `ip address add $1/24 dev eth0; ip link set eth0 up`, c.address)
	e.addresses[s.host] = c.address
	hosts := "127.0.0.1 localhost\n"
	for name, address := range e.addresses {
		hosts += address + " " + name + "\n"
	}
	write(t, filepath.Join(e.dir, "hosts"), hosts)
	// As in Docker, a new volume is a copy of the image's directory.
	sh(t, `[ -e "$2" ] || cp -a "$1" "$2"`, filepath.Join(e.root, s.mount), filepath.Join(e.dir, s.volume))
	return c
}

// command returns a command line that runs args as the image's user, on its files, which are read-only.
func (c *container) command(args ...string) []string {
	e := c.engine
	return slices.Concat(c.net.command("unshare", "--mount", "sh", "-ec", `
		mount --bind -o ro "$1" "$1"
		mount --bind "$2" "$1$3"
		mount --bind -o ro "$4" "$1/etc/hosts"
		mount --bind /dev/null "$1/dev/null"
		mount -t proc proc "$1/proc"
		shift 4
		exec setpriv --no-new-privs env -i "$@"`, "sh",
		e.root, filepath.Join(e.dir, c.spec.volume), c.spec.mount, filepath.Join(e.dir, "hosts")),
		e.Config.Env, c.spec.env,
		[]string{"/usr/sbin/chroot", "--userspec=" + e.Config.User, "--groups=", e.root}, args)
}

func (c *container) main() []string {
	args := c.spec.args
	if len(args) == 0 {
		args = c.engine.Config.Cmd
	}
	return c.command(slices.Concat(c.engine.Config.Entrypoint, args)...)
}

// run starts a container.
func (e *engine) run(t *testing.T, s spec) *container {
	t.Helper()
	c := e.create(t, s)
	c.daemon = start(t, c.main()...)
	return c
}

func (c *container) exec(t *testing.T, args ...string) string {
	t.Helper()
	return testutil.MustGet(try(t, c.command(args...)...))(t)
}

// await waits until a command line succeeds.
func await(t *testing.T, what string, command ...string) {
	t.Helper()
	eventually(t, what, func() error { _, err := try(t, command...); return err })
}

// call returns a command line that sends a signed request to the container, with the keys that it prints.
func (c *container) call(t *testing.T, service, path string, args ...string) []string {
	env := map[string]string{}
	for line := range strings.Lines(c.exec(t, "aureole", "env", "--shell", "dotenv")) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		env[name] = value
	}
	if service == "s3" {
		args = append(args, "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD")
	}
	return append(c.engine.hub.command("curl", "-sS", "--fail-with-body", "--noproxy", "*",
		"--aws-sigv4", "aws:amz:"+env["AWS_REGION"]+":"+service,
		"--user", env["AWS_ACCESS_KEY_ID"]+":"+env["AWS_SECRET_ACCESS_KEY"], "http://"+c.address+":9000"+path), args...)
}

// body is too large for the store, so it goes to the devices.
func body() string { return strings.Repeat("0123456789", 5000) }

func (c *container) putObject(t *testing.T) {
	t.Helper()
	testutil.MustGet(try(t, c.call(t, "s3", "/bucket", "-X", "PUT")...))(t)
	testutil.MustGet(try(t, c.call(t, "s3", "/bucket/key", "-X", "PUT", "--data-binary", body())...))(t)
}

func (c *container) checkObject(t *testing.T) {
	t.Helper()
	if got := testutil.MustGet(try(t, c.call(t, "s3", "/bucket/key")...))(t); got != body() {
		t.Errorf("%s returned %d other bytes than those that were stored", c.spec.host, len(got))
	}
}

func (c *container) awaitTolerance(t *testing.T) {
	t.Helper()
	eventually(t, "any one node may fail", func() error {
		status, err := try(t, c.command("aureole", "cluster", "status")...)
		if err == nil && (!strings.HasSuffix(status, "Any one node may fail.") || strings.Contains(status, "\n* ")) {
			err = errors.New(status)
		}
		return err
	})
}

// checkCluster checks that three nodes keep an object, although all of them get new addresses and one is lost.
func checkCluster(t *testing.T, nodes []*container, respec func(node int) spec) {
	t.Helper()
	nodes[0].putObject(t)
	nodes[0].awaitTolerance(t)
	for _, c := range nodes {
		testutil.Must(t, c.stop())
	}
	for i, c := range nodes {
		nodes[i] = c.engine.run(t, respec(i))
	}
	nodes[2].awaitTolerance(t)
	testutil.Must(t, nodes[0].stop())
	nodes[2].checkObject(t)

	// A node that has lost its volume must not found a second region.
	wiped := respec(0)
	wiped.volume = "empty"
	_, err := try(t, nodes[0].engine.create(t, wiped).main()...)
	if err == nil || !strings.Contains(err.Error(), "the data directory is empty") {
		t.Errorf("the first node with an empty volume returned %v, want a refusal", err)
	}
}

func TestImageRunsUnprivilegedOnAReadOnlyRoot(t *testing.T) {
	e := newEngine(t)
	s := spec{host: "aureole", image: "localhost/aureole:latest", volume: "data", mount: "/var/lib/aureole"}
	equal(t, "the volumes of the image", fmt.Sprint(e.Config.Volumes), "map["+s.mount+":{}]")
	c := e.run(t, s)
	await(t, "the server has started", c.command("aureole", "cluster", "status")...)
	equal(t, "the user, the capabilities and the root of the server", sh(t, `cd /proc/$1
		grep -E '^(Uid|CapPrm):' status | cut -f2
		awk '$5 == "/" { print substr($6, 1, 2) }' mountinfo`, fmt.Sprint(c.cmd.Process.Pid)),
		"65532\n0000000000000000\nro")
	c.putObject(t)
	testutil.Must(t, c.stop())
	c = e.run(t, s)
	await(t, "the server has started again", c.command("aureole", "cluster", "status")...)
	c.checkObject(t)
	if n := strings.Count(read(t, e.root+"/etc/ssl/certs/ca-certificates.crt"), "BEGIN CERTIFICATE"); n < 50 {
		t.Errorf("the image trusts %d certificate authorities, want the usual ones", n)
	}
}

func TestImageTakesMinIOsCommandLine(t *testing.T) {
	e := newEngine(t)
	c := e.run(t, spec{
		host: "minio", image: "localhost/aureole:latest", volume: "data", mount: "/data",
		args: []string{"server", "/data", "--console-address", ":9001"},
		env:  []string{"MINIO_ROOT_USER=admin", "MINIO_ROOT_PASSWORD=old-password"},
	})
	curl := func(url string, args ...string) []string {
		return append(e.hub.command("curl", "-fsS", "--noproxy", "*", "http://"+c.address+url), args...)
	}
	await(t, "the server is ready", curl(":9000/minio/health/ready")...)
	testutil.MustGet(try(t, curl(":9001/")...))(t)
	testutil.MustGet(try(t, curl(":9000/bucket", "-X", "PUT", "--aws-sigv4", "aws:amz:us-east-1:s3",
		"--user", "admin:old-password", "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD")...))(t)
	c.exec(t, "aureole", "cluster", "status", "--data", "/data")
}
