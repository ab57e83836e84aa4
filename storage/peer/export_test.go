package peer

import "crypto/tls"

func (n *Node) Certificates() []tls.Certificate { return n.identity.certificates }

func (n *Node) DisableMultiplexing() { n.handlers[multiplex].Store(nil) }
