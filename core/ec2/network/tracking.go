package network

import (
	"cmp"

	"github.com/aureole-cloud/aureole/core/base/opt"
)

// IsZero reports whether no timeout was ever set.
func (t Tracking) IsZero() bool { return t == Tracking{} }

// NewTracking validates the connection tracking timeouts of a request. Any of them may be nil.
func NewTracking(tcp, udp, udpStream *int) (t Tracking, err error) {
	check := func(name string, given *int, least, most int) int {
		if given != nil && (*given < least || *given > most) {
			err = invalid("Value (%d) for parameter %s is invalid. Expecting %d to %d.", *given, name, least, most)
		}
		return opt.Value(given)
	}
	t.TCP = check("tcpEstablishedTimeout", tcp, 60, 432_000)
	t.UDP, t.UDPStream = check("udpTimeout", udp, 30, 60), check("udpStreamTimeout", udpStream, 60, 180)
	return t, err
}

// Or returns t with its unset timeouts taken from another Tracking.
func (t Tracking) Or(o Tracking) Tracking {
	return Tracking{cmp.Or(t.TCP, o.TCP), cmp.Or(t.UDP, o.UDP), cmp.Or(t.UDPStream, o.UDPStream)}
}

// InForce returns t with AWS's defaults for its unset timeouts, unless no timeout was ever set.
func (t Tracking) InForce() Tracking {
	if t.IsZero() {
		return t
	}
	return t.Or(Tracking{TCP: 432_000, UDP: 30, UDPStream: 180})
}
