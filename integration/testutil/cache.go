package testutil

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
)

// Cache returns the directory that has the programs of integration/setup.sh and the machine images of the tests. The
// directory is outside the repository, so that a new clone does not install everything again.
func Cache() (string, error) {
	if dir := os.Getenv("AUREOLE_TEST_CACHE"); dir != "" {
		return dir, nil
	}
	dir, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("find the test cache (AUREOLE_TEST_CACHE is not set): %w", err)
	}
	return filepath.Join(dir, "aureole-test"), nil
}

// Databases returns the directory in which integration/setup.sh installs MySQL, etcd and Vitess. The directory is
// outside root's cache, because Vitess refuses to run as root.
func Databases() string {
	return cmp.Or(os.Getenv("AUREOLE_TEST_DATABASES"), "/var/cache/aureole-databases")
}
