//go:build long

package ec2

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// installBundle bundles, uploads and registers an image.
func (c *cloud) installBundle(t *testing.T, name, kind string, content []byte, in ec2.RegisterImageInput) *string {
	ctx, dir := t.Context(), t.TempDir()
	testutil.MustGet(c.CLI("env", "--eucalyptus", "--dir", dir))(t)
	certificate := string(testutil.MustGet(os.ReadFile(filepath.Join(dir, "cloud-cert.pem")))(t))
	objects := s3.New(s3.Options{
		Region: c.Region, BaseEndpoint: &c.Endpoint, Credentials: c.Client.Options().Credentials, UsePathStyle: true,
	})
	testutil.MustGet(objects.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: &name}))(t)
	for file, data := range harness.Bundle(t, name, kind, content, certificate, certificate) {
		testutil.MustGet(objects.PutObject(ctx,
			&s3.PutObjectInput{Bucket: &name, Key: &file, Body: bytes.NewReader(data)}))(t)
	}
	in.Name, in.ImageLocation = &name, new(name+"/"+name+".manifest.xml")
	id := testutil.MustGet(c.RegisterImage(ctx, &in))(t).ImageId
	becomes(t, name, string(types.ImageStateAvailable), func() string {
		out := testutil.MustGet(c.DescribeImages(ctx, &ec2.DescribeImagesInput{ImageIds: []string{*id}}))(t)
		return string(out.Images[0].State)
	})
	return id
}

func TestBundlesBootWithTheirKernelOrAsAWholeDisk(t *testing.T) {
	m := &testVM{cloud: guests(t)}
	m.key, m.group = m.keyAndGroup(t, "disks")
	name := *testutil.MustGet(m.DescribeImages(t.Context(),
		&ec2.DescribeImagesInput{ImageIds: []string{m.image}}))(t).Images[0].Name
	dir := filepath.Join(testutil.MustGet(testutil.Cache())(t), "tiny", strings.TrimPrefix(name, "aureole-"))
	read := func(file string) []byte { return testutil.MustGet(os.ReadFile(filepath.Join(dir, file)))(t) }
	disk := read("disk.raw")

	// Like that of a distribution, this RAM disk mounts the root that the kernel's command line names.
	const secondPartitionStart, sector = 470, 512
	script := testutil.MustGet(os.ReadFile("../../hypervisor/tinyimage/guest/init"))(t)
	overlay := harness.Run(t, harness.Command{
		Path: "/bin/sh", Dir: t.TempDir(),
		Args: []string{"-ec", "cat >init; chmod +x init; echo init | busybox cpio -o -H newc | gzip"},
		Stdin: strings.NewReplacer("root=/dev/vda2", `root=$(sed 's/.*root=//; s/ .*//' /proc/cmdline)`,
			"vda/vda2", "vda/vda1", "-gt 2048", "-lt 0").Replace(string(script)),
	})
	var plain ec2.RegisterImageInput
	fileSystem := disk[binary.LittleEndian.Uint32(disk[secondPartitionStart:])*sector:]
	for root, image := range map[string]*string{
		"/dev/vda2": m.installBundle(t, "whole", "machine", disk, plain),
		"/dev/vda1": m.installBundle(t, "bare", "machine", fileSystem, ec2.RegisterImageInput{
			KernelId:           m.installBundle(t, "vmlinuz", "kernel", read("vmlinuz"), plain),
			RamdiskId:          m.installBundle(t, "initrd", "ramdisk", append(read("initrd"), overlay...), plain),
			VirtualizationType: new("paravirtual"),
		}),
	} {
		m.launch(t, *image)
		if got := m.do(t, "grep ' / ext4' /proc/mounts"); !strings.HasPrefix(got, root+" ") {
			t.Errorf("the guest has the root %q, want %s", got, root)
		}
	}
}
