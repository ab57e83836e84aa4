//go:build !linux

package netfw

import (
	"context"
	"net"
)

// Only Linux has a Host. These declarations let its callers compile on other platforms.

// Connection is a tracked connection.
type Connection struct{ Timeout uint32 }

// Endpoint is a listener for the connections of guests.
type Endpoint struct{ net.Listener }

// NewEndpoint returns nil, because there are no guests.
func NewEndpoint(EndpointConfig) *Endpoint { return nil }

// Purge always returns an error on this platform.
func Purge(ctx context.Context, prefix, owner string) error { return ErrUnsupported }
