package netfw

import "github.com/aureole-cloud/aureole/netfw/tunnel"

// followSecret gives a tunnel each new secret, until the tunnel or the host is closed.
func (h *Host) followSecret(t *tunnel.Tunnel, changed <-chan struct{}) {
	for open := true; open; {
		select {
		case <-changed:
		case <-h.done.Done():
			return
		}
		var secret []byte
		secret, changed = h.cfg.TunnelSecret()
		h.cluster.Lock()
		if open = h.cluster.tunnel == t; open {
			if err := t.SetSecret(secret); err != nil {
				h.log.Error("the tunnel to the other hosts has not taken its new key; restart the server", "err", err)
			}
		}
		h.cluster.Unlock()
	}
}
