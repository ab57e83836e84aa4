//go:build long

package ec2

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// Several disks become an image, which gets a kernel and is stored in a bucket and restored, while the server is killed
// repeatedly. In the end the image has the same blocks. So does an exported disk.
func TestImagesKeepTheirBlocksThroughBuckets(t *testing.T) {
	c, ctx, dir := start(t, "off"), t.Context(), t.TempDir()
	sh := func(script string) string {
		t.Helper()
		return string(testutil.MustGet(exec.Command("sh", "-ec", "cd "+dir+"; "+script).Output())(t))
	}
	restart := func() {
		c.Kill()
		testutil.MustGet(c, c.Start())(t)
	}
	for n := 1; n <= 3; n++ {
		testutil.MustGet(c, os.WriteFile(fmt.Sprintf("%s/%d.raw", dir, n),
			append(make([]byte, n*blockSize), bytes.Repeat([]byte{byte(n)}, blockSize)...), 0o600))(t)
	}
	sh("qemu-img convert -O vmdk 1.raw 1.vmdk; tar cf two.ova 1.vmdk 2.raw; " +
		"qemu-img create -q -f qcow2 -F raw -b /etc/passwd chained 1M; echo Linux >kernel; echo files >initrd")
	c.bucket(t, "disks", map[string]string{
		"two.ova": dir + "/two.ova", "3.raw": dir + "/3.raw", "chained": dir + "/chained",
	})
	bucket, objects := aws.String("disks"),
		s3.New(s3.Options{
			Region: c.Region, BaseEndpoint: &c.Endpoint, Credentials: c.Client.Options().Credentials,
			UsePathStyle: true,
		})
	download := func(key string) []byte {
		body := testutil.MustGet(objects.GetObject(ctx, &s3.GetObjectInput{Bucket: bucket, Key: &key}))(t).Body
		defer body.Close()
		data := testutil.MustGet(io.ReadAll(body))(t)
		testutil.MustGet(c, os.WriteFile(filepath.Join(dir, "object"), data, 0o600))(t)
		return data
	}
	importWith := func(last, want string) (task types.ImportImageTask) {
		id := *testutil.MustGet(c.ImportImage(ctx, &ec2.ImportImageInput{
			DiskContainers: []types.ImageDiskContainer{
				{Url: new("s3://disks/two.ova")}, {Url: new("s3://disks/" + last)},
			},
		}))(t).ImportTaskId
		restart()
		becomes(t, id, want, func() string {
			task = testutil.MustGet(
				c.DescribeImportImageTasks(ctx,
					&ec2.DescribeImportImageTasksInput{ImportTaskIds: []string{id}}))(t).ImportImageTasks[0]
			return *task.Status
		})
		return task
	}
	store := func(image *string) *string {
		key := testutil.MustGet(
			c.CreateStoreImageTask(ctx, &ec2.CreateStoreImageTaskInput{ImageId: image, Bucket: bucket}))(t).ObjectKey
		restart()
		becomes(t, *key, "completed", func() string {
			return strings.ToLower(
				*testutil.MustGet(c.DescribeStoreImageTasks(ctx,
					&ec2.DescribeStoreImageTasksInput{ImageIds: []string{*image}}))(t).
					StoreImageTaskResults[0].StoreTaskState)
		})
		return key
	}

	importWith("chained", "deleted")
	if left := testutil.MustGet(c.DescribeSnapshots(ctx, nil))(t).Snapshots; len(left) != 0 {
		t.Errorf("a failed import has left %d snapshots", len(left))
	}
	disks := c.awaitImage(t, *importWith("3.raw", "completed").ImageId).BlockDeviceMappings
	linux := c.awaitImage(t,
		strings.TrimSpace(testutil.MustGet(
			c.CLI("image", "import", "--name", "linux", "--kernel", dir+"/kernel", "--initrd", dir+"/initrd",
				dir+"/1.raw"))(t)))
	whole := testutil.MustGet(c.RegisterImage(ctx, &ec2.RegisterImageInput{
		Name: new("whole"), BlockDeviceMappings: disks, KernelId: linux.KernelId, RamdiskId: linux.RamdiskId,
	}))(t).ImageId
	sealed := testutil.MustGet(c.CopyImage(ctx, &ec2.CopyImageInput{
		Name: new("sealed"), SourceImageId: whole, SourceRegion: &c.Region, Encrypted: new(true),
	}))(t).ImageId
	c.awaitImage(t, *sealed)
	key := store(sealed)
	testutil.MustGet(
		c.DeregisterImage(ctx, &ec2.DeregisterImageInput{ImageId: sealed, DeleteAssociatedSnapshots: new(true)}))(t)
	restored := testutil.MustGet(
		c.CreateRestoreImageTask(ctx, &ec2.CreateRestoreImageTaskInput{Bucket: bucket, ObjectKey: key}))(t).ImageId
	restart()
	img := c.awaitImage(t, *restored)
	got := *img.Name
	for _, m := range img.BlockDeviceMappings {
		got += fmt.Sprint(" ", *m.DeviceName, " ", *m.Ebs.Encrypted,
			directOf(c.Server, c.AccessKey, c.SecretKey).read(t, m.Ebs.SnapshotId))
	}
	stored := download(*store(restored))
	if got += sh("tar xOf object kernel; tar xOf object initrd"); got !=
		"sealed /dev/sda1 true map[1:1] /dev/sdb true map[2:2] /dev/sdc true map[3:3]Linux\nfiles\n" {
		t.Errorf("the restored image is %s, want the description, blocks, kernel and initrd of the original", got)
	}

	if _, err := c.CreateRestoreImageTask(ctx,
		&ec2.CreateRestoreImageTaskInput{Bucket: bucket, ObjectKey: new("two.ova")}); code(err) != "InvalidParameter" {
		t.Errorf("restoring what was not stored: %v", err)
	}
	stored[len(stored)-6]++
	testutil.MustGet(
		objects.PutObject(ctx, &s3.PutObjectInput{Bucket: bucket, Key: key, Body: bytes.NewReader(stored)}))(t)
	damaged := *testutil.MustGet(
		c.CreateRestoreImageTask(ctx,
			&ec2.CreateRestoreImageTaskInput{Bucket: bucket, ObjectKey: key, Name: new("damaged")}))(t).ImageId
	becomes(t, damaged, "failed", func() string {
		return string(
			testutil.MustGet(c.DescribeImages(ctx, &ec2.DescribeImagesInput{ImageIds: []string{damaged}}))(t).
				Images[0].State)
	})

	single := testutil.MustGet(
		c.RegisterImage(ctx, &ec2.RegisterImageInput{Name: new("single"), BlockDeviceMappings: disks[:1]}))(t).ImageId
	for _, x := range []struct{ image, format, driver string }{
		{*single, "VMDK", "vmdk"}, {*linux.ImageId, "VHD", "vpc"}, {*linux.ImageId, "RAW", "raw"},
	} {
		id := *testutil.MustGet(c.ExportImage(ctx,
			&ec2.ExportImageInput{ImageId: &x.image, DiskImageFormat: types.DiskImageFormat(x.format),
				S3ExportLocation: &types.ExportTaskS3LocationRequest{S3Bucket: bucket,
					S3Prefix: new("out/")}}))(t).ExportImageTaskId
		becomes(t, id, "completed", func() string {
			return *testutil.MustGet(
				c.DescribeExportImageTasks(ctx,
					&ec2.DescribeExportImageTasksInput{ExportImageTaskIds: []string{id}}))(t).ExportImageTasks[0].Status
		})
		download("out/" + id + "." + strings.ToLower(x.format))
		sh("qemu-img compare -f raw -F " + x.driver + " 1.raw object")
		if _, err := c.CancelExportTask(ctx,
			&ec2.CancelExportTaskInput{ExportTaskId: &id}); code(err) != "IncorrectState" {
			t.Errorf("cancelling what is completed: %v", err)
		}
	}
	if left := testutil.MustGet(filepath.Glob(filepath.Join(c.Data[0], "scratch", "*")))(t); len(left) != 0 {
		t.Errorf("the scratch directory still has %v, want it empty", left)
	}
}
