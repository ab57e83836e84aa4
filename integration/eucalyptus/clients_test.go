//go:build long

package eucalyptus

import (
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
)

func TestBotoAndLibcloud(t *testing.T) {
	c := start(t)
	c.register("disk", makeBundle(t, "disk", "machine", c.certificate(), c.certificate()), "")
	for _, run := range [][2]string{
		{"/usr/bin/python3", "testdata/old_boto.py"}, {harness.Tool(t, "python-long"), "testdata/libcloud_driver.py"},
	} {
		harness.Run(t, harness.Command{Path: run[0], Args: []string{run[1], c.Host}, Env: c.AWSEnv()})
	}
}
