// Package hostsecrets gives a host without the master key the secrets that its instances need. The host asks a node
// that has the key, each time that it needs a secret.
//
// # Guarantees
//
// A [Server] returns only these, and never a key that decrypts another secret:
//
//   - the user data and the role credentials of an instance that the metadata store assigns to the calling host;
//   - the private key of a certificate that a load balancer on the calling host uses, and its secrets for OIDC;
//   - the data key of a volume that the calling host uses, or of a snapshot that the host reads for it;
//   - the key for the metadata tokens of such an instance, and the signature of its identity document.
//
// So the secrets of access keys, the material of KMS keys and the data keys of objects stay on the storage nodes. The
// package trusts the EC2 records, which package hostaccess protects.
package hostsecrets

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/metadata"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/netfw/imds"
	"github.com/aureole-cloud/aureole/storage/peer"
)

func secretCall() peer.Endpoint[request, response] {
	return peer.Endpoint[request, response]{Method: 21, Callers: peer.AllNodes,
		Rule: peer.Rule{Name: "secret", MaxRequest: 256 << 10, Rate: 1000, Parallel: 16}}
}

// signCall has limits of its own, because a signature takes milliseconds.
func signCall() peer.Endpoint[request, response] {
	return peer.Endpoint[request, response]{Method: 29, Callers: peer.AllNodes,
		Rule: peer.Rule{Name: "identity document", MaxRequest: 1 << 10, Rate: 50, Parallel: 2}}
}

// timeout bounds a call at the server.
const timeout = 30 * time.Second

// The operations.
const (
	opOpenSecret  = "user data"
	opCredentials = "credentials"
	opOpenKey     = "open key"
	opTokenKey    = "token key"
)

type request struct {
	Op       string               `json:"op"`
	KeyID    string               `json:"keyId,omitempty"`
	Context  []byte               `json:"context,omitempty"`
	Sealed   []byte               `json:"sealed,omitempty"`
	Instance string               `json:"instance,omitempty"`
	AsPKCS7  bool                 `json:"asPKCS7,omitempty"`
	Role     metadata.RoleRequest `json:"role,omitzero"`
}

type response struct {
	Plain       []byte           `json:"plain,omitempty"`
	Credentials imds.Credentials `json:"credentials,omitzero"`

	Error  string      `json:"error,omitempty"`
	Kind   errs.Kind   `json:"kind,omitempty"`
	Reason errs.Reason `json:"reason,omitempty"`
}

// Server serves the calls of hosts.
type Server struct {
	Region    string
	IAM       *iam.Service
	KMS       *kms.Service
	Instances metadata.Instances
	// NeedsKey reports whether a sealed secret is the private key of a load balancer on a host. nil means never.
	NeedsKey func(ctx context.Context, host, sealContext string, sealed []byte) (bool, error)
	// NeedsDataKey reports whether a host needs the data key that was made for a volume or a snapshot.
	NeedsDataKey func(ctx context.Context, host, id string) (bool, error)
	// TokenKey and Identity return the keys of imds.Config.
	TokenKey func() []byte
	Identity func() (*imds.Identity, error)
	// CatchUp returns once IAM and KMS have applied every change that was made through other nodes.
	CatchUp func(context.Context) error
}

// Serve registers the call handlers on a node.
func (s Server) Serve(n *peer.Node) {
	secretCall().Serve(n, s.handler(s.perform))
	signCall().Serve(n, s.handler(s.sign))
}

func (s Server) handler(
	perform func(ctx context.Context, host string, r *request) (response, error),
) func(context.Context, peer.Caller, *request) (response, error) {
	return func(ctx context.Context, from peer.Caller, r *request) (response, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		if err := s.CatchUp(ctx); err != nil {
			return response{}, err // the host asks another node
		}
		out, err := perform(ctx, from.ID, r)
		if err != nil {
			out = response{Error: err.Error(), Kind: errs.KindOf(err), Reason: errs.ReasonOf(err)}
			if e, ok := errors.AsType[*errs.E](err); ok && e.Msg != "" {
				out.Error = e.Msg
			}
		}
		return out, nil
	}
}

func denied() error {
	return errs.New(errs.Denied, "", "A compute-only node may not read this secret.")
}

// sign builds and signs the document from the instance's record, so a host cannot choose what is signed.
func (s Server) sign(ctx context.Context, host string, r *request) (response, error) {
	i, err := s.Instances.InstanceOn(ctx, host, r.Instance)
	if i == nil {
		return response{}, cmp.Or(err, denied())
	}
	identity, err := s.Identity()
	if err != nil {
		return response{}, err
	}
	text, err := identity.Sign(metadata.IdentityMetadata(i, s.Region), r.AsPKCS7)
	return response{Plain: []byte(text)}, err
}

// perform returns the requested secret if the calling host is entitled to it.
func (s Server) perform(ctx context.Context, host string, r *request) (out response, err error) {
	// The context is the authenticated data of the ciphertext, so a host cannot misstate whose secret it is.
	context := string(r.Context)
	instance, isUserData := strings.CutPrefix(context, records.UserDataContext(""))
	switch {
	case r.Op == opCredentials:
		out.Credentials, err = metadata.New(metadata.Config{
			Host: host, Region: s.Region, Instances: s.Instances, IAM: s.IAM,
		}).IssueCredentials(ctx, r.Role)
		return out, err
	case r.Op == opOpenSecret && isUserData:
		i, err := s.Instances.InstanceOn(ctx, host, instance)
		if err != nil {
			return out, err
		} else if i != nil {
			data, err := s.IAM.Sealer().Open(context, r.Sealed)
			return response{Plain: []byte(data.Reveal())}, err
		}
	case r.Op == opOpenSecret && s.NeedsKey != nil:
		if needs, err := s.NeedsKey(ctx, host, context, r.Sealed); err != nil {
			return out, err
		} else if needs {
			private, err := s.IAM.Sealer().Open(context, r.Sealed)
			return response{Plain: []byte(private.Reveal())}, err
		}
	case r.Op == opTokenKey:
		i, err := s.Instances.InstanceOn(ctx, host, r.Instance)
		if i == nil {
			return out, cmp.Or(err, denied())
		}
		return response{Plain: imds.InstanceKey(s.TokenKey(), i.ID)}, nil
	case r.Op == opOpenKey && r.KeyID != kms.ManagedKey &&
		(strings.HasPrefix(context, "vol-") || strings.HasPrefix(context, "snap-")):
		if needs, err := s.NeedsDataKey(ctx, host, context); err != nil {
			return out, err
		} else if !needs { // not errs.Denied, for which a host marks the volume as failed
			return out, errs.New(errs.Unavailable, "", "This compute-only node has no work on %.64s.", context)
		}
		key, err := s.KMS.Open(ctx, r.KeyID, r.Sealed, r.Context)
		return response{Plain: key[:]}, err
	}
	return out, denied()
}

// Client requests secrets from a storage node. It is safe for concurrent use.
type Client struct {
	// Call calls the nodes that have the metadata store until one responds. It gives up in bounded time.
	Call peer.Transport
}

func (c Client) call(ctx context.Context, r request) (response, error) {
	return result(secretCall().Call(ctx, c.Call, &r))
}

func result(out response, err error) (response, error) {
	if err != nil {
		return out, errs.Wrap("hostsecrets", errs.Unavailable, err)
	}
	if out.Error != "" {
		return out, errs.New(out.Kind, out.Reason, "%s", out.Error)
	}
	return out, nil
}

// OpenSecret is Sealer.Open for the user data of an instance, and for the private key of a load balancer.
func (c Client) OpenSecret(sealContext string, sealed []byte) (iam.Secret, error) {
	out, err := c.call(context.Background(), request{Op: opOpenSecret, Context: []byte(sealContext), Sealed: sealed})
	return iam.NewSecret(string(out.Plain)), err
}

// OpenDataKey implements kms.Delegate.
func (c Client) OpenDataKey(ctx context.Context, id string, sealed, context []byte) (key kms.DataKey, err error) {
	out, err := c.call(ctx, request{Op: opOpenKey, KeyID: id, Sealed: sealed, Context: context})
	copy(key[:], out.Plain)
	return key, err
}

// TokenKey is imds.Instance.TokenKey.
func (c Client) TokenKey(ctx context.Context, instance string) ([]byte, error) {
	out, err := c.call(ctx, request{Op: opTokenKey, Instance: instance})
	return out.Plain, err
}

// Sign is imds.Instance.Sign.
func (c Client) Sign(ctx context.Context, instance string, asPKCS7 bool) (string, error) {
	out, err := result(signCall().Call(ctx, c.Call, &request{Instance: instance, AsPKCS7: asPKCS7}))
	return string(out.Plain), err
}

// IssueCredentials implements metadata.Delegate.
func (c Client) IssueCredentials(ctx context.Context, r metadata.RoleRequest) (imds.Credentials, error) {
	out, err := c.call(ctx, request{Op: opCredentials, Role: r})
	return out.Credentials, err
}

// maxTokenKeys is the size of the token key cache. It exceeds the number of instances on any host.
const maxTokenKeys = 4096

// WithKeys returns a source whose instances get their keys and signatures from the client. The key for an instance's
// tokens is kept, so that the tokens stay valid when the master key is rotated.
func (c Client) WithKeys(source imds.Source) imds.Source {
	keys, _ := lru.New[string, []byte](maxTokenKeys) // fails only for a size below 1
	return func(ctx context.Context, network, iface string) (*imds.Instance, error) {
		i, err := source(ctx, network, iface)
		if err != nil {
			return nil, err
		}
		i.Sign = func(ctx context.Context, asPKCS7 bool) (string, error) { return c.Sign(ctx, i.ID, asPKCS7) }
		i.TokenKey = func(ctx context.Context) (key []byte, err error) {
			key, ok := keys.Get(i.ID)
			if !ok {
				if key, err = c.TokenKey(ctx, i.ID); err == nil {
					keys.Add(i.ID, key)
				}
			}
			return key, err
		}
		return i, nil
	}
}
