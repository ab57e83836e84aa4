//go:build !linux

package server

import (
	"context"
	"crypto/ecdh"
	"errors"
	"net/netip"

	"github.com/aureole-cloud/aureole/core/host/agent/hostnet"
	"github.com/aureole-cloud/aureole/netfw/imds"
)

func (*Server) openHostNetwork(context.Context, *ecdh.PrivateKey) func(imds.Source, bool) (hostnet.Driver, error) {
	return func(imds.Source, bool) (hostnet.Driver, error) { return nil, errors.ErrUnsupported }
}

func takenAddresses() ([]netip.Addr, error) { return nil, errors.ErrUnsupported }
