//go:build long

package ec2

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// A disk image in S3 becomes a snapshot with the same blocks, whatever its format. A source that is not a disk image
// leaves nothing behind.
func TestImportSnapshot(t *testing.T) {
	c, ctx, dir := start(t, "off"), t.Context(), t.TempDir()
	raw := append(make([]byte, 2*blockSize), bytes.Repeat([]byte{7}, blockSize)...)
	testutil.MustGet(dir,
		os.WriteFile(filepath.Join(dir, "disk.raw"), append(raw, make([]byte, blockSize)...), 0o600))(t)
	pack := exec.Command("sh", "-ec",
		`qemu-img convert -O vmdk -o subformat=streamOptimized disk.raw disk.vmdk; gzip -k disk.raw; echo >disk.ovf
		tar cf disk.ova disk.ovf disk.vmdk; tar czf two.tgz disk.raw disk.vmdk; tar cf none.ova disk.ovf; head -c -6 disk.raw.gz >cut.gz
		qemu-img convert -O qcow2 disk.raw whole; head -c -5000 whole >cut.qcow2
		echo '<Envelope><References><File ovf:href="disk.vmdk"/><File ovf:href="2.vmdk"/></References></Envelope>' >two.ovf; tar cf cut.ova two.ovf disk.vmdk
		qemu-img create -q -f qcow2 -F raw -b /etc/passwd chained 1M; gzip chained`)
	pack.Dir = dir
	testutil.MustGet(pack.Output())(t)
	faults := map[string]string{"disk.raw.gz": "", "disk.ova": "", "two.tgz": "several disks", "none.ova": "no disk",
		"cut.gz": "truncated", "chained.gz": "another file", "cut.qcow2": "truncated", "cut.ova": "truncated"}
	files := map[string]string{}
	for name := range faults {
		files[name] = filepath.Join(dir, name)
	}
	c.bucket(t, "disks", files)
	for name, fault := range faults {
		id := *testutil.MustGet(c.ImportSnapshot(ctx, &ec2.ImportSnapshotInput{Encrypted: new(name == "disk.ova"),
			DiskContainer: &types.SnapshotDiskContainer{Url: new("s3://disks/" + name)}}))(t).ImportTaskId
		if fault == "" {
			c.Kill()
			testutil.MustGet(c, c.Start())(t)
		}
		var task *types.SnapshotTaskDetail
		becomes(t, name+" active", "false", func() string {
			task = testutil.MustGet(
				c.DescribeImportSnapshotTasks(ctx,
					&ec2.DescribeImportSnapshotTasksInput{ImportTaskIds: []string{id}}))(t).
				ImportSnapshotTasks[0].SnapshotTaskDetail
			return fmt.Sprint(*task.Status == "active")
		})
		if output := aws.ToString(task.StatusMessage); (*task.Status == "completed") != (fault == "") ||
			!strings.Contains(output, fault) {
			t.Fatalf("the import of %s is %s with the message %q; want it completed for a valid disk, and the reason "+
				"otherwise", name, *task.Status, output)
		}
		if fault != "" {
			continue
		}
		if got := directOf(c.Server, c.AccessKey, c.SecretKey).read(t, task.SnapshotId); !maps.Equal(got,
			map[int32]byte{2: 7}) || *task.Encrypted != (name == "disk.ova") {
			t.Errorf("%s has the blocks %v, encrypted: %v", name, got, *task.Encrypted)
		}
	}
	left := testutil.MustGet(filepath.Glob(filepath.Join(c.Data[0], "scratch", "*")))(t)
	if all := testutil.MustGet(c.DescribeSnapshots(ctx, nil))(t).Snapshots; len(all) != 2 || len(left) != 0 {
		t.Errorf("there are %d snapshots and the files %v", len(all), left)
	}

	testutil.MustGet(c.EnableEbsEncryptionByDefault(ctx, nil))(t)
	testutil.MustGet(c.ImportImage(ctx, &ec2.ImportImageInput{
		DiskContainers: []types.ImageDiskContainer{{Url: new("s3://disks/disk.ova")}},
	}))(t)
	becomes(t, "the import", "completed", func() string {
		return *testutil.MustGet(c.DescribeImportImageTasks(ctx, nil))(t).ImportImageTasks[0].Status
	})
	if root := testutil.MustGet(c.DescribeImages(ctx, nil))(t).Images[0].BlockDeviceMappings[0].Ebs; !*root.Encrypted {
		t.Error("an imported image is not encrypted by default")
	}
}
