package masterkey

import (
	"context"

	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// NewKeyless returns the Keyring of a node that does not get the master key. It uses only Store and Logger of c, and
// must not be given to a Rotator. fetch returns the HostKeys of the newest version. open opens secrets for its sealer.
func NewKeyless(
	c Config, fetch func(context.Context) (HostKeys, error), open func(string, []byte) (iam.Secret, error),
) *Keyring {
	return &Keyring{
		cfg: c, sealer: iam.NewKeylessSealer(open), fetch: fetch, changed: make(chan struct{}), stop: func() {},
	}
}
