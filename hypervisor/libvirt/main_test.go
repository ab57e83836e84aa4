//go:build system

package libvirt_test

import (
	"os"
	"testing"

	"github.com/aureole-cloud/aureole/hypervisor/confine"
)

func TestMain(m *testing.M) {
	confine.Main()
	os.Exit(m.Run())
}
