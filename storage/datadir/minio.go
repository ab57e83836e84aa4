package datadir

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// RefuseMinIO returns an error that wraps ErrForeign and shows the command for a migration, if any of the directories
// is a drive of MinIO. A directory that an earlier version has made a device stays usable.
func RefuseMinIO(paths ...string) error {
	var drives []string
	for _, path := range paths {
		has := func(name string) bool { _, err := os.Lstat(filepath.Join(path, name)); return err == nil }
		if has(".minio.sys") && !has(deviceFile) {
			drives = append(drives, path)
		}
	}
	if len(drives) == 0 {
		return nil
	}
	return fmt.Errorf("%s: %w: it holds MinIO's data, which was not changed; start the server on an empty directory, "+
		"and copy the data with: aureole migrate minio %s", drives[0], ErrForeign, strings.Join(drives, " "))
}
