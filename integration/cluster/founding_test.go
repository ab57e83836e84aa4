//go:build long

package cluster

import (
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func (m *node) wipe() {
	m.Kill()
	sh(m.t, `rm -rf "$1"/*`, m.disk)
}

func TestWipedFirstNodeFoundsNoSecondRegion(t *testing.T) {
	for sign, named := range map[string]bool{"is configured as a cluster node": true,
		"is contacting this machine": false} {
		t.Run(sign, func(t *testing.T) {
			a := newNode(t)
			if !named {
				a.opts.Args = nil
			}
			testutil.Must(t, a.serve())
			a.add()
			a.wipe()
			wantError(t, a.Start(), sign)
		})
	}
}
