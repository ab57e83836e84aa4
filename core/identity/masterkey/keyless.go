package masterkey

import "github.com/aureole-cloud/aureole/core/identity/iam"

// NewKeyless returns the Keyring of a node that does not get the master key. It uses only Store and Logger of c, and
// must not be given to a Rotator. Its sealer decrypts secrets by calling open.
func NewKeyless(c Config, open func(string, []byte) (iam.Secret, error)) *Keyring {
	return &Keyring{cfg: c, sealer: iam.NewKeylessSealer(open), stop: func() {}}
}
