package cluster

import (
	"context"
	"net/netip"

	"github.com/aureole-cloud/aureole/core/host/hostapi"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// HostAPI returns the client by which a compute-only node reports its work, and reads and writes content. It may be
// called after Resume.
func (n *Node) HostAPI() *hostapi.Client {
	p := n.Peer()
	return &hostapi.Client{Host: n.ID(), Store: n.store.KV, Call: p.CallStorageNode, Bulk: p.CallStorageNodeBulk}
}

// CertificateRequest is a request for a TLS certificate for the API endpoint.
type CertificateRequest struct {
	Key   []byte // the public key, as PKIX in DER
	Names []string
}

// Certificate holds a leaf certificate and its CA certificate, in DER. Both are empty if the cluster has no CA.
type Certificate struct{ Leaf, Authority []byte }

func certificateCall() peer.Endpoint[CertificateRequest, Certificate] {
	return peer.Endpoint[CertificateRequest, Certificate]{Method: 33, Callers: peer.AllNodes,
		Rule: peer.Rule{Name: "certificate", MaxRequest: 64 << 10, Rate: 2, Parallel: 1}}
}

// ServeCertificates serves compute-only nodes' certificate requests by calling issue. issue receives the address from
// which the node calls, or the zero value if that is not known or is also the address of a storage node.
func (n *Node) ServeCertificates(issue func(from netip.Addr, r *CertificateRequest) (Certificate, error)) {
	n.OnConnect(func(p *membership.Node) {
		certificateCall().Serve(p.Node, func(
			_ context.Context, from peer.Caller, r *CertificateRequest,
		) (Certificate, error) {
			for _, m := range p.Roster().StorageNodes() {
				if a, _ := netip.ParseAddrPort(m.Address); a.Addr() == from.Address {
					from.Address = netip.Addr{}
				}
			}
			return issue(from.Address, r)
		})
	})
}

// RequestCertificate asks a storage node for a certificate.
func (n *Node) RequestCertificate(ctx context.Context, r *CertificateRequest) (Certificate, error) {
	return certificateCall().Call(ctx, n.Peer().CallStorageNodeBulk, r)
}
