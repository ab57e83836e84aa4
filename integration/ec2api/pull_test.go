package ec2api

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ProtonMail/go-crypto/openpgp"
	"github.com/ProtonMail/go-crypto/openpgp/clearsign"
	"github.com/ProtonMail/go-crypto/openpgp/packet"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// No real mirror was tried. These are the sources of what the mirror of these tests serves:
//
//   - Paths: lima-vm/lima at 183a60d7, templates/_images/*.yaml. Later than that commit are Fedora 45 and Alpine's
//     names since 3.24.2; those are as several other public repositories have them.
//   - Names and formats of the checksum files, and Alpine's listing: hack/update-template-{ubuntu,almalinux,rocky,
//     fedora,alpine}.sh of that commit. Debian's SHA512SUMS is the iso_checksum of public templates for Packer.
//   - Owners, patterns of names and parameters: public modules of Terraform and templates of Packer for AWS.
//
// In the text of a checksum file, 256 and 512 in angle brackets stand for the checksums of the image.
const (
	wrongSum = "0000000000000000000000000000000000000000000000000000000000000000"

	debianImage = "/bookworm/latest/debian-12-genericcloud-amd64.qcow2"
	debianSums  = wrongSum + wrongSum + "  debian-12-generic-amd64.qcow2\n<512>  debian-12-genericcloud-amd64.qcow2\n" +
		wrongSum + wrongSum + "  debian-12-genericcloud-amd64.qcow2.json\n"
	debianParameter = "/aws/service/debian/release/12/latest/amd64"
)

// published is a release as its distribution publishes it, and as AWS has it.
type published struct {
	release, image, sumsFile, sums   string
	owner, name, parameter, bootMode string
	others                           []string // further files of the directory
}

func publishedReleases() []published {
	const hybrid, canonical = "uefi-preferred", "/aws/service/canonical/ubuntu/server/"
	return []published{
		{"debian-12", debianImage, "SHA512SUMS", debianSums,
			"136693071363", "debian-12-amd64-20260712", debianParameter, hybrid, nil},
		{"debian-13", "/trixie/latest/debian-13-genericcloud-amd64.qcow2", "SHA512SUMS", "<512>  FILE\n",
			"136693071363", "debian-13-amd64-20260712", "/aws/service/debian/release/trixie/latest/amd64", hybrid, nil},
		{"ubuntu-22.04", "/releases/jammy/release/ubuntu-22.04-server-cloudimg-amd64.img", "SHA256SUMS",
			"<256> *FILE\n", "099720109477", "ubuntu/images/hvm-ssd/ubuntu-jammy-22.04-amd64-server-20260712",
			canonical + "22.04/stable/current/amd64/hvm/ebs-gp2/ami-id", hybrid, nil},
		{"ubuntu-24.04", "/releases/noble/release/ubuntu-24.04-server-cloudimg-amd64.img", "SHA256SUMS",
			"<256> *FILE\n", "099720109477", "ubuntu/images/hvm-ssd-gp3/ubuntu-noble-24.04-amd64-server-20260712",
			canonical + "noble/stable/current/amd64/hvm/ebs-gp3/ami-id", hybrid, nil},
		{"ubuntu-26.04", "/releases/resolute/release/ubuntu-26.04-server-cloudimg-amd64.img", "SHA256SUMS",
			"<256> *FILE\n" + wrongSum + " *ubuntu-26.04-server-cloudimg-amd64v3.img\n",
			"099720109477", "ubuntu/images/hvm-ssd-gp3/ubuntu-resolute-26.04-amd64-server-20260712",
			canonical + "26.04/stable/current/amd64/hvm/ebs-gp3/ami-id", hybrid, nil},
		{"almalinux-9", "/9/cloud/x86_64/images/AlmaLinux-9-GenericCloud-9.8-20260526.x86_64.qcow2", "CHECKSUM",
			wrongSum + "  AlmaLinux-9-GenericCloud-9.7-20251118.x86_64.qcow2\n<256>  FILE\n" +
				wrongSum + "  AlmaLinux-9-GenericCloud-ext4-9.8-20260526.x86_64.qcow2\n" +
				"<256>  AlmaLinux-9-GenericCloud-latest.x86_64.qcow2\n",
			"764336703387", "AlmaLinux OS 9.8.20260526 x86_64", "", hybrid, nil},
		{"almalinux-10", "/10/cloud/x86_64/images/AlmaLinux-10-GenericCloud-10.2-20260526.0.x86_64.qcow2", "CHECKSUM",
			"<256>  FILE\n", "764336703387", "AlmaLinux OS 10.2.20260526.0 x86_64", "", hybrid, nil},
		{"rocky-9", "/9/images/x86_64/Rocky-9-GenericCloud-Base-9.8-20260525.0.x86_64.qcow2", "CHECKSUM",
			"# FILE: 645988352 bytes\nSHA256 (FILE) = <256>\n" +
				"SHA256 (Rocky-9-GenericCloud-LVM-9.8-20260525.0.x86_64.qcow2) = " + wrongSum + "\n",
			"792107900819", "Rocky-9-EC2-Base-9.8-20260525.0.x86_64", "", hybrid, nil},
		{"rocky-10", "/10/images/x86_64/Rocky-10-GenericCloud-Base-10.2-20260525.0.x86_64.qcow2", "CHECKSUM",
			"SHA256 (FILE) = <256>\n", "792107900819", "Rocky-10-EC2-Base-10.2-20260525.0.x86_64", "", hybrid, nil},
		{"fedora-44", "/releases/44/Cloud/x86_64/images/Fedora-Cloud-Base-Generic-44-1.7.x86_64.qcow2",
			"Fedora-Cloud-44-1.7-x86_64-CHECKSUM",
			"# FILE: 562298880 bytes\nSHA256 (FILE) = <256>\n" +
				"SHA256 (Fedora-Cloud-Base-UEFI-UKI-44-1.7.x86_64.qcow2) = " + wrongSum + "\n",
			"125523088429", "Fedora-Cloud-Base-AmazonEC2.x86_64-44-1.7", "", hybrid, nil},
		{"fedora-45", "/releases/45/Cloud/x86_64/images/Fedora-Cloud-Base-Generic-45-1.4.x86_64.qcow2",
			"Fedora-Cloud-45-1.4-x86_64-CHECKSUM", "SHA256 (FILE) = <256>\n",
			"125523088429", "Fedora-Cloud-Base-AmazonEC2.x86_64-45-1.4", "", hybrid, nil},
		{"alpine-3.23", "/v3.23/releases/cloud/generic_alpine-3.23.10-x86_64-bios-cloudinit-r0.qcow2", "FILE.sha512",
			"<512>\n", "538276064493", "alpine-3.23.10-x86_64-bios-cloudinit-r0", "", "legacy-bios", []string{
				"generic_alpine-3.23.4-x86_64-bios-cloudinit-r0.qcow2",
				"nocloud_alpine-3.23.11-x86_64-bios-cloudinit-r0.qcow2",
				"generic_alpine-3.23.11-x86_64-uefi-cloudinit-r0.qcow2"}},
		{"alpine-3.24", "/v3.24/releases/cloud/alpine-3.24.4-x86_64-cloudinit-r0.qcow2", "FILE.sha512",
			"<512>  FILE\n", "538276064493", "alpine-3.24.4-x86_64-cloudinit-r0", "", hybrid, []string{
				"alpine-3.24.5-x86_64-cloudinit-metal-r0.qcow2", "alpine-3.24.5-x86_64-tiny-r0.qcow2",
				"generic_alpine-3.24.1-x86_64-bios-cloudinit-r0.qcow2"}},
	}
}

// mirror serves files and the listings of their directories on loopback.
type mirror struct {
	*httptest.Server
	t         testing.TB
	key       *openpgp.Entity
	keyring   string // a file with the public part of key
	mu        sync.Mutex
	files     map[string]string
	changed   time.Time
	cutOff    bool // the connection breaks in the middle of an image
	downloads int  // of images
}

func newMirror(t *testing.T) *mirror {
	m := &mirror{t: t, files: map[string]string{}, keyring: filepath.Join(t.TempDir(), "keyring")}
	m.key = testutil.MustGet(openpgp.NewEntity("Mirror", "", "", &packet.Config{Algorithm: packet.PubKeyAlgoEdDSA}))(t)
	var public bytes.Buffer
	testutil.Must(t, errors.Join(m.key.Serialize(&public), os.WriteFile(m.keyring, public.Bytes(), 0o600)))
	m.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		m.mu.Lock()
		defer m.mu.Unlock()
		if strings.HasSuffix(r.URL.Path, "/") {
			for _, name := range slices.Sorted(maps.Keys(m.files)) {
				if file, ok := strings.CutPrefix(name, r.URL.Path); ok {
					fmt.Fprintf(w, "<a href=%q>%s</a>\n", file, file)
				}
			}
			return
		}
		text, ok := m.files[r.URL.Path]
		if !ok {
			http.NotFound(w, r)
			return
		}
		if ext := path.Ext(r.URL.Path); ext == ".qcow2" || ext == ".img" {
			m.downloads++
			if m.cutOff {
				io.WriteString(w, text[:len(text)/2])
				panic(http.ErrAbortHandler)
			}
		}
		http.ServeContent(w, r, "", m.changed, strings.NewReader(text))
	}))
	t.Cleanup(m.Close)
	return m
}

func (m *mirror) locked(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

// publish adds an image with its checksums, on a day of July 2026. The disk is raw, which needs no qemu.
func (m *mirror) publish(p published, content string, day int) {
	disk := content + strings.Repeat("\x00", 64<<10-len(content))
	directory, file := path.Split(p.image)
	fill := strings.NewReplacer("FILE", file, "<256>", fmt.Sprintf("%x", sha256.Sum256([]byte(disk))),
		"<512>", fmt.Sprintf("%x", sha512.Sum512([]byte(disk))))
	m.locked(func() {
		m.files[p.image], m.files[directory+fill.Replace(p.sumsFile)] = disk, fill.Replace(p.sums)
		m.sign(p.release, p.image, directory+p.sumsFile)
		m.changed = time.Date(2026, time.July, day, 12, 0, 0, 0, time.UTC)
		for _, other := range p.others {
			m.files[directory+other] = "another image"
		}
	})
}

// sign adds the signature as the distribution would.
func (m *mirror) sign(release, image, sums string) {
	var out strings.Builder
	switch distribution, _, _ := strings.Cut(release, "-"); distribution {
	case "ubuntu":
		testutil.Must(m.t, openpgp.DetachSign(&out, m.key, strings.NewReader(m.files[sums]), nil))
		m.files[sums+".gpg"] = out.String()
	case "alpine":
		sums = image
		fallthrough
	case "almalinux", "rocky":
		testutil.Must(m.t, openpgp.ArmoredDetachSign(&out, m.key, strings.NewReader(m.files[sums]), nil))
		m.files[sums+".asc"] = out.String()
	case "fedora":
		w := testutil.MustGet(clearsign.Encode(&out, m.key.PrivateKey, nil))(m.t)
		testutil.MustGet(io.WriteString(w, m.files[sums]))(m.t)
		testutil.Must(m.t, w.Close())
		m.files[sums] = out.String()
	}
}

// pull returns the id that the command prints, or what it says about its failure.
func (m *mirror) pull(s *harness.Server, release string, flags ...string) (string, error) {
	if flags == nil && !strings.HasPrefix(release, "debian") {
		flags = []string{"--keyring", m.keyring}
	}
	var out, message strings.Builder
	cmd := s.Command(append([]string{"image", "pull", release, "--mirror", m.URL}, flags...)...)
	cmd.Stdout, cmd.Stderr = &out, &message
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("image pull %s: %w: %s", release, err, &message)
	}
	return strings.TrimSpace(out.String()), nil
}

// imageUser is an account that looks for images.
type imageUser struct {
	tenant.Client
	t  *testing.T
	id string
}

func newImageUser(t *testing.T, s *harness.Server) *imageUser {
	var made struct{ Account, AccessKey, SecretKey string }
	status, body := createAccount(t, s, "")
	if status != http.StatusOK {
		t.Fatal(body)
	}
	testutil.Must(t, json.Unmarshal([]byte(body), &made))
	u := imageUserOf(t, s, made.AccessKey, made.SecretKey)
	u.id = made.Account
	return u
}

func imageUserOf(t *testing.T, s *harness.Server, access, secret string) *imageUser {
	u := &imageUser{t: t}
	u.Target = wire.Target{Endpoint: s.Endpoint, Region: s.Region, Access: access, Secret: secret}
	t.Cleanup(u.Close)
	return u
}

// createAccount uses the admin API, which unlike the command can choose the id.
func createAccount(t *testing.T, s *harness.Server, id string) (status int, body string) {
	data := testutil.MustGet(os.Open(s.Data[0]))(t) // its path may be too long for a socket
	defer data.Close()
	c := http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", fmt.Sprintf("/proc/self/fd/%d/admin.sock", data.Fd()))
	}}}
	defer c.CloseIdleConnections()
	resp := testutil.MustGet(c.Post("http://localhost/admin/v1/accounts", "application/json",
		strings.NewReader(fmt.Sprintf(`{"name": "tenant%s", "account": %q}`, id, id))))(t)
	defer resp.Body.Close()
	return resp.StatusCode, string(testutil.MustGet(io.ReadAll(resp.Body))(t))
}

func (u *imageUser) ec2(action, params string, args ...any) tenant.Body {
	u.t.Helper()
	return testutil.MustGet(u.Do(tenant.Query("ec2", action, params, args...)))(u.t)
}

func (u *imageUser) parameter(name string) string {
	u.t.Helper()
	call := tenant.JSON("ssm", "AmazonSSM.GetParameter", `{"Name": %q}`, name)
	return testutil.MustGet(u.Do(call))(u.t).Text("Value")
}

func TestPulledImagesAreFoundAsOnAWS(t *testing.T) {
	s, m := start(t), newMirror(t)
	u, list := newImageUser(t, s), testutil.MustGet(s.CLI("image", "pull"))(t)
	if got, want := strings.Count(list, "\n")-1, len(publishedReleases()); got != want {
		t.Errorf("the list has %d releases, want %d:\n%s", got, want, list)
	}
	for _, p := range publishedReleases() {
		m.publish(p, p.release, 12)
		id := testutil.MustGet(m.pull(s, p.release))(t)
		found := u.ec2("DescribeImages", "Owner.1=%s&Filter.1.Name=name&Filter.1.Value.1=%s", p.owner,
			strings.ReplaceAll(p.name, " ", "+"))
		if found.Text("imageId") != id || found.Text("imageOwnerId") != p.owner ||
			found.Text("bootMode") != p.bootMode {
			t.Errorf("%s: the search for %q gave %s, want %s with the boot mode %s", p.release, p.name, found, id,
				p.bootMode)
		}
		if p.parameter != "" && u.parameter(p.parameter) != id {
			t.Errorf("%s is %s, want %s", p.parameter, u.parameter(p.parameter), id)
		}
	}
}

func TestPullFetchesOnlyANewerImage(t *testing.T) {
	s, m, debian := start(t), newMirror(t), publishedReleases()[0]
	u, ids := newImageUser(t, s), []string{}
	for _, step := range []struct {
		content   string
		day, want int // want counts the images
	}{{"first", 12, 1}, {"first", 13, 1}, {"older", 11, 1}, {"same day", 12, 2}, {"newer", 20, 3}, {"first", 21, 3}} {
		m.publish(debian, step.content, step.day)
		id := testutil.MustGet(m.pull(s, debian.release))(t)
		if !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
		var downloads int
		m.locked(func() { downloads = m.downloads })
		if newest := ids[len(ids)-1]; len(ids) != step.want || downloads != step.want || id != newest ||
			u.parameter(debianParameter) != newest {
			t.Fatalf("after %+v: pulled %s of %v in %d downloads, and the parameter is %s", step, id, ids, downloads,
				u.parameter(debianParameter))
		}
	}
}

func TestFailedPullLeavesNothing(t *testing.T) {
	s, m, debian := start(t), newMirror(t), publishedReleases()[0]
	u := newImageUser(t, s)
	const sums = "/bookworm/latest/SHA512SUMS"
	for want, damage := range map[string]func(){
		"but the published one is": func() { m.files[debianImage] = "x" + m.files[debianImage][1:] },
		"unexpected EOF":           func() { m.cutOff = true },
		"qcow2: 404":               func() { delete(m.files, debianImage) },
		"SHA512SUMS: 404":          func() { delete(m.files, sums) },
		"does not list":            func() { m.files[sums] = "<html>Please log in</html>" },
	} {
		m.publish(debian, "disk", 12)
		m.locked(func() { m.cutOff = false; damage() })
		if id, err := m.pull(s, debian.release); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the pull gave %q and %v, want an error with %q", id, err, want)
		}
	}
	testutil.Eventually(t, "the server has removed its temporary files", func() bool {
		left, _ := os.ReadDir(filepath.Join(s.Data[0], "scratch"))
		return len(left) == 0
	})
	if found := u.ec2("DescribeImages", ""); found.Text("imageId") != "" {
		t.Errorf("failed pulls left %s", found)
	}
	m.publish(debian, "disk", 12)
	m.locked(func() { m.cutOff = false })
	id := testutil.MustGet(m.pull(s, debian.release))(t)
	if name := u.ec2("DescribeImages", "ImageId.1=%s", id).Text("name"); name != debian.name {
		t.Errorf("the next pull made the image %q, want %q", name, debian.name)
	}
}

func TestNoAccountHasTheIDOfAnImagesOwner(t *testing.T) {
	s := start(t)
	const owner = "111122223333"
	u, id := newImageUser(t, s), importEmpty(t, s, "--public", "--owner", owner)
	for _, search := range []string{"Owner.1=" + owner, "Filter.1.Name=owner-id&Filter.1.Value.1=" + owner} {
		if found := u.ec2("DescribeImages", "%s", search); found.Text("imageId") != id {
			t.Errorf("the search %s gave %s, want %s", search, found, id)
		}
	}
	operator := imageUserOf(t, s, s.AccessKey, s.SecretKey)
	if found := operator.ec2("DescribeImages", "Owner.1=self"); found.Text("imageId") != "" {
		t.Errorf("the operator's own images are %s, want none", found)
	}
	for _, taken := range []string{owner, "099720109477", "137112412989"} {
		if status, body := createAccount(t, s, taken); status != http.StatusConflict {
			t.Errorf("creating the account %s gave %d %.20s, want 409", taken, status, body)
		}
	}
	for bad, want := range map[string]string{u.id: "is the id of an account", "amazon": "12-digit"} {
		for _, source := range []string{os.DevNull, "s3://disks/disk"} {
			out, err := s.CLI("image", "import", source, "--name", "other", "--owner", bad)
			if err == nil || !strings.Contains(out, want) {
				t.Errorf("importing %s with the owner %s gave %q, want an error with %q", source, bad, out, want)
			}
		}
	}
	if _, err := u.Do(tenant.Query("ec2", "DeregisterImage", "ImageId=%s", id)); err == nil {
		t.Error("a tenant has deregistered the operator's image")
	}
	operator.ec2("DeregisterImage", "ImageId=%s", id)
}

// terraform-aws-modules/ec2-instance 6.4.0 reads this parameter even if it is given an image (main.tf, line 31).
const amazonLinux = "/aws/service/ami-amazon-linux-latest/al2023-ami-kernel-default-x86_64"

func TestAmazonLinuxParameterExistsWithoutAnImage(t *testing.T) {
	s := startTest(t, "--host-prefix", ownPrefix("z"))
	u, operator := newImageUser(t, s), imageUserOf(t, s, s.AccessKey, s.SecretKey)
	operator.ec2("DeregisterImage", "ImageId=%s", u.parameter(amazonLinux)) // the image of simulated instances
	_, err := u.Do(tenant.Query("ec2", "RunInstances", "ImageId=%s&MinCount=1&MaxCount=1", u.parameter(amazonLinux)))
	if err == nil || !strings.Contains(err.Error(), "InvalidAMIID.NotFound") ||
		!strings.Contains(err.Error(), "no Amazon Linux") {
		t.Errorf("a launch from the parameter's value gave %v, want InvalidAMIID.NotFound with the reason", err)
	}
	id := importEmpty(t, s, "--public")
	operator.ec2("CreateTags", "ResourceId.1=%s&Tag.1.Key=%s", id, amazonLinux)
	if got := u.parameter(amazonLinux); got != id {
		t.Errorf("the parameter is %s after the operator has published %s", got, id)
	}
}

func TestAmazonLinuxParameterOfAnEphemeralServerNamesItsImage(t *testing.T) {
	cmd := exec.Command(testutil.MustGet(harness.Build())(t), "exec", "--", "sh", "-c",
		`echo $AWS_ENDPOINT_URL $AWS_REGION $AWS_ACCESS_KEY_ID $AWS_SECRET_ACCESS_KEY; cat`)
	in, out := testutil.MustGet(cmd.StdinPipe())(t), testutil.MustGet(cmd.StdoutPipe())(t)
	testutil.Must(t, cmd.Start())
	defer cmd.Wait()
	defer in.Close()
	u := &imageUser{t: t}
	defer u.Close()
	testutil.MustGet(fmt.Fscan(out, &u.Target.Endpoint, &u.Target.Region, &u.Target.Access, &u.Target.Secret))(t)
	u.ec2("RunInstances", "ImageId=%s&InstanceType=m7i.large&MinCount=1&MaxCount=1", u.parameter(amazonLinux))
}

func TestPullNeedsTheSignatureOfTheDistribution(t *testing.T) {
	s, m := start(t), newMirror(t)
	refused := func(p published, what, want string, flags ...string) {
		t.Helper()
		if id, err := m.pull(s, p.release, flags...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("pulling %s with %s returned %q and %v, want %q", p.release, what, id, err, want)
		}
	}
	for _, p := range publishedReleases() {
		if !slices.Contains([]string{"ubuntu-24.04", "rocky-9", "fedora-44", "alpine-3.24"}, p.release) {
			continue
		}
		m.publish(p, "genuine", 1)
		refused(p, "another key", "signature is not verified", "--keyring", newMirror(t).keyring)
		genuine := maps.Clone(m.files)
		m.publish(p, "changed", 2)
		m.locked(func() { // a mirror can change the image and its checksum, but keeps the signature
			for name, text := range genuine {
				if path.Ext(name) == ".asc" || path.Ext(name) == ".gpg" {
					m.files[name] = text
				} else if at := strings.Index(text, "-----BEGIN PGP SIGNATURE"); at > 0 {
					changed, _, _ := strings.Cut(m.files[name], "-----BEGIN PGP SIGNATURE")
					m.files[name] = changed + text[at:]
				}
			}
		})
		refused(p, "a changed image", "signature is not verified")
		if p.release == "rocky-9" {
			m.locked(func() { m.files["/RPM-GPG-KEY-Rocky-9"] = string(testutil.MustGet(os.ReadFile(m.keyring))(t)) })
			refused(p, "the mirror's own key", "does not have the key 21CB256A", "--unsigned=false")
		}
	}
	if images := imageUserOf(t, s, s.AccessKey, s.SecretKey).ec2("DescribeImages", ""); images.Text("imageId") != "" {
		t.Errorf("after the refusals the images are %s, want none", images)
	}
	testutil.MustGet(m.pull(s, "alpine-3.24", "--unsigned"))(t)
}
