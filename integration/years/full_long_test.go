//go:build long

package years

import (
	"os"
	"testing"

	"github.com/aureole-cloud/aureole/integration/faultfs"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestDeletingFreesThreeFullNodes(t *testing.T) {
	pruneFullDisks(t, region(t, 3, 1, func(dir string) { faultfs.Tmpfs(t, dir, 700<<20) }, "--delete-grace", "1s")[0])
}

func TestNewDiskHelpsThreeFullDisks(t *testing.T) {
	n := region(t, 1, 3, func(dir string) { faultfs.Tmpfs(t, dir, 560<<20) }, "--repair-share", "100")[0]
	count := n.fill(0)
	faultfs.Tmpfs(t, n.dir+"/new", 3<<30)
	n.cli("ring", "add", n.dir+"/new")
	n.await("free space", func(s status) bool { return !s.names("full") })
	for i := count; i < count+count/5; i++ {
		testutil.Must(t, n.put(i, packSize))
	}
	for i := range count + count/5 {
		n.check(i, packSize)
	}
}

func TestDeletingFreesADiskThatAnotherProgramHasFilled(t *testing.T) {
	n := region(t, 1, 1, func(dir string) { faultfs.Ext4(t, dir, 1<<30) }, "--delete-grace", "1s")[0]
	for i := range 100 {
		testutil.Must(t, n.put(i, packSize))
	}
	testutil.EventuallySucceeds(t, "the ballast", func() error {
		_, err := os.Stat(n.Data[0] + "/blobs/ballast")
		return err
	})
	faultfs.Fill(t, n.Data[0])
	n.await("a full disk", func(s status) bool { return s.names("is full") })
	for i := range 90 {
		n.delete(i)
	}
	n.await("calm", status.calm)
	testutil.Must(t, n.put(0, packSize))
	n.check(99, packSize)
}
