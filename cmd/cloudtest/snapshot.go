package cloudtest

import (
	"io/fs"
	"os"
	"path/filepath"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// CopyDisk returns a copy of a data directory that no server is using. A block-level copy is like a disk snapshot:
// nothing in it shows that it is a copy.
func (c *Cloud) CopyDisk(dir string, blockLevel bool) string {
	c.t.Helper()
	copied := c.TempDir()
	testutil.Must(c.t, os.CopyFS(copied, os.DirFS(dir)))
	testutil.Must(c.t, filepath.WalkDir(copied, func(path string, _ fs.DirEntry, _ error) error {
		// The server recognizes a copy by the creation time of this file, which a hard link shares.
		if blockLevel && filepath.Base(path) == "original" {
			testutil.Must(c.t, os.Remove(path))
			return os.Link(dir+path[len(copied):], path)
		}
		return os.Chmod(path, 0o700)
	}))
	return copied
}
