package peer

import (
	"crypto/ed25519"
	"crypto/x509"
	"errors"
	"fmt"
	"net/netip"
)

// Trust defines which nodes belong to the cluster. With the zero value, everybody who knows the cluster secret does.
//
// A node that was unreachable does not know the nodes that have joined meanwhile, and may need one of them to catch up.
// So a node that is not listed is accepted if a listed node has endorsed it (signed a certificate for it), directly or
// through other nodes that are not listed. An endorsement counts only if the endorser has the metadata store and was
// not removed.
type Trust struct {
	Nodes map[string]Trusted // keyed by id
	// KeysOnly indicates that the cluster secret admits no node, except a listed node without a key.
	KeysOnly bool
	// Partial means that Nodes may omit restricted nodes, including removed ones. An endorsement alone then does not
	// admit a restricted node.
	Partial bool

	sources map[netip.Addr]bool // IP addresses from which the nodes dial
}

// Trusted is the trust information about another node.
type Trusted struct {
	Key     PublicKey // zero if the node proves who it is with the cluster secret
	Stores  bool      // it has a replica of the metadata store
	Removed bool
	// Restricted indicates that the node may call only the methods of HandleRestricted. A node without the metadata
	// store that is known only by its endorsement is restricted too.
	Restricted bool

	Address string // host:port; may be empty
	// OnDemand indicates that the node is dialed and pinged only while there are calls to it, and otherwise costs
	// nothing.
	OnDemand bool
}

// The reasons to refuse a node, besides ErrRemoved. Unlike that error, they do not make the node give up.
var (
	errForeign  = errors.New("its certificate is not of this cluster")
	errUnlisted = errors.New("it is not among the nodes that this node knows now")
	errOtherKey = errors.New("its key is not the key that the roster lists for it")
)

// verdict is the result of examining the certificates of the other end.
type verdict struct {
	restricted bool
	refusal    error
}

// examine decides whether to accept the owner of the first certificate, and whether it is restricted. TLS has proved
// that the owner has the private key.
func (t *Trust) examine(certs []*x509.Certificate, authority ed25519.PublicKey) verdict {
	leaf := certs[0]
	switch known, listed := t.Nodes[leaf.Subject.CommonName]; {
	case leaf.Subject.CommonName == "":
		return verdict{refusal: errForeign}
	case known.Removed:
		return verdict{refusal: ErrRemoved}
	case !known.Key.IsZero() && !known.Key.Signing().Equal(keyOf(leaf)):
		return verdict{refusal: errOtherKey}
	case !known.Key.IsZero():
		return verdict{restricted: known.Restricted}
	// The authority's key derives from the cluster secret, so its signature proves knowledge of that secret.
	case (listed || !t.KeysOnly) && signedBy(leaf, authority):
		return verdict{restricted: known.Restricted}
	case listed || !t.KeysOnly:
		return verdict{refusal: errForeign}
	}
	v := t.verifyEndorsements(leaf, certs[1:min(len(certs), 1+maxEndorsements)])
	if t.Partial && (v.restricted || v.refusal != nil) {
		return verdict{refusal: errUnlisted}
	}
	return v
}

// verifyEndorsements accepts an unlisted node if its endorsement chain leads to a listed storage node. Each
// endorsement is signed with the key in the next.
func (t *Trust) verifyEndorsements(leaf *x509.Certificate, chain []*x509.Certificate) verdict {
	refused := verdict{refusal: ErrRemoved}
	if len(chain) == 0 || chain[0].Subject.CommonName != leaf.Subject.CommonName || keyOf(leaf) == nil ||
		!keyOf(leaf).Equal(keyOf(chain[0])) {
		return refused
	}
	for i, c := range chain {
		if endorser, listed := t.Nodes[c.Issuer.CommonName]; listed {
			if endorser.Removed || !endorser.Stores || endorser.Key.IsZero() || !signedBy(c, endorser.Key.Signing()) {
				return refused
			}
			// Only a storage node's endorsement has IsCA set.
			return verdict{restricted: !chain[0].IsCA}
		}
		if i+1 == len(chain) {
			break
		}
		if next := chain[i+1]; next.Subject.CommonName != c.Issuer.CommonName || !next.IsCA ||
			!signedBy(c, keyOf(next)) {
			return refused
		}
	}
	return verdict{refusal: errForeign} // the endorsements that were cut off might have led to a listed node
}

// SetTrust sets who belongs to the cluster, and retains the map. Connections that were made before are examined again:
// a node that is refused now can begin no call, and its running calls end within Config.Timeout.
func (n *Node) SetTrust(t Trust) {
	t.sources = sourcesOf(t.Nodes)
	n.trusting.Lock()
	defer n.trusting.Unlock()
	n.trust.Store(&t)
	for c, certs := range n.examined {
		v := t.examine(certs, n.identity.authority)
		if v.refusal != nil {
			v.restricted = c.Restricted() // a running call must gain no permissions
		}
		switch was := c.verdict.Swap(&v); {
		case v.refusal == nil || was.refusal != nil:
		// The peer is newly refused. An outgoing connection (one with a link) is closed at once.
		case c.link != nil:
			_ = c.raw.Close()
		default:
			c.Expect(n.cfg.Timeout) // meanwhile its next call learns the reason
		}
	}
}

// examine authenticates the other end of c. If the other end is accepted, SetTrust examines it again until forget is
// called.
func (n *Node) examine(c *Conn, certs []*x509.Certificate) error {
	for {
		t := n.trust.Load()
		v := t.examine(certs, n.identity.authority) // without the lock, because anybody can cause this work
		c.verdict.Store(&v)
		if v.refusal != nil {
			return v.refusal
		}
		n.trusting.Lock()
		current := n.trust.Load() == t
		if current {
			n.examined[c] = certs
		}
		n.trusting.Unlock()
		if current {
			return nil
		}
	}
}

// examineCaller is like examine, but if the node is unlisted, it calls the resolver and tries again.
func (n *Node) examineCaller(c *Conn, certs []*x509.Certificate) error {
	if err := n.examine(c, certs); err != errUnlisted {
		return err
	}
	n.resolve(n.lifetime, certs[0].Subject.CommonName)
	return n.examine(c, certs)
}

func (n *Node) forget(c *Conn) {
	n.trusting.Lock()
	defer n.trusting.Unlock()
	delete(n.examined, c)
}

// examineServer returns an error unless the other end of c is the node that was dialed.
func (n *Node) examineServer(c *Conn, certs []*x509.Certificate) error {
	if err := n.examine(c, certs); err != nil {
		return fmt.Errorf("the server is refused: %s", err.Error()) // not ErrRemoved, which is about this node
	}
	if id := certs[0].Subject.CommonName; id != c.nodeID {
		return fmt.Errorf("node %s responds at that address", id)
	}
	return nil
}

// Restricted reports whether the other end is a restricted node; see Trusted.
func (c *Conn) Restricted() bool {
	v := c.verdict.Load()
	return v != nil && v.restricted
}
