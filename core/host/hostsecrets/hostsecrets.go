// Package hostsecrets gives a host without the master key the secrets that its instances need. The host asks a node
// that has the key, each time that it needs a secret.
//
// # Guarantees
//
// A [Server] returns only these, and never a key that opens another secret:
//
//   - the user data and the role credentials of an instance that the store assigns to the calling host;
//   - the private key of a certificate that a load balancer on the calling host uses;
//   - the data key of a volume that the calling host uses, or of a snapshot that the host reads or writes for it;
//   - data keys under kms.ManagedKey, because images and snapshots are objects, which may be encrypted with that key.
//
// So the secrets of access keys, the material of KMS keys and the data keys of SSE-KMS stay on the nodes with the
// store. The package trusts the records of EC2, which package hostaccess protects.
package hostsecrets

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/metadata"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/netfw/imds"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// Method is the method of the calls.
const Method peer.Method = 21

// timeout bounds a call at the server.
const timeout = 30 * time.Second

// The operations.
const (
	opOpenSecret  = "user data"
	opCredentials = "credentials"
	opOpenKey     = "open key"
	opGenerateKey = "generate key"
)

type request struct {
	Op      string               `json:"op"`
	KeyID   string               `json:"keyId,omitempty"`
	Context []byte               `json:"context,omitempty"`
	Sealed  []byte               `json:"sealed,omitempty"`
	Role    metadata.RoleRequest `json:"role,omitzero"`
}

type response struct {
	Plain       []byte           `json:"plain,omitempty"`
	Sealed      []byte           `json:"sealed,omitempty"`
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
	// CatchUp returns once IAM and KMS have applied every change that was made through other nodes.
	CatchUp func(context.Context) error
}

// Serve is the handler of Method.
func (s Server) Serve(ctx context.Context, c *peer.Conn, message []byte) ([]byte, error) {
	var r request
	if err := json.Unmarshal(message, &r); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := s.CatchUp(ctx); err != nil {
		return nil, err // the host asks another node
	}
	out, err := s.perform(ctx, c.NodeID(), &r)
	if err != nil {
		out = response{Error: err.Error(), Kind: errs.KindOf(err), Reason: errs.ReasonOf(err)}
		if e, ok := errors.AsType[*errs.E](err); ok && e.Msg != "" {
			out.Error = e.Msg
		}
	}
	return json.Marshal(out)
}

func (s Server) perform(ctx context.Context, host string, r *request) (out response, err error) {
	var key kms.DataKey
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
	case r.Op == opOpenKey &&
		(r.KeyID == kms.ManagedKey || strings.HasPrefix(context, "vol-") || strings.HasPrefix(context, "snap-")):
		if r.KeyID != kms.ManagedKey {
			if needs, err := s.NeedsDataKey(ctx, host, context); err != nil {
				return out, err
			} else if !needs { // not errs.Denied, for which a host marks the volume as failed
				return out, errs.New(errs.Unavailable, "", "This compute-only node has no work on %.64s.", context)
			}
		}
		key, err = s.KMS.Open(ctx, r.KeyID, r.Sealed, r.Context)
		return response{Plain: key[:]}, err
	case r.Op == opGenerateKey && r.KeyID == kms.ManagedKey:
		key, out.Sealed, err = s.KMS.Generate(ctx, r.KeyID, r.Context)
		out.Plain = key[:]
		return out, err
	}
	return out, errs.New(errs.Denied, "", "A compute-only node does not get this secret.")
}

// Client asks for secrets. It is safe for concurrent use.
type Client struct {
	// Call calls the nodes that have the store until one responds. It gives up in bounded time.
	Call func(ctx context.Context, m peer.Method, request []byte) ([]byte, error)
}

func (c Client) call(ctx context.Context, r request) (out response, err error) {
	message, err := json.Marshal(r)
	if err == nil {
		message, err = c.Call(ctx, Method, message)
	}
	if err == nil {
		err = json.Unmarshal(message, &out)
	}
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

// GenerateDataKey implements kms.Delegate.
func (c Client) GenerateDataKey(ctx context.Context, id string, context []byte) (key kms.DataKey, _ []byte, _ error) {
	out, err := c.call(ctx, request{Op: opGenerateKey, KeyID: id, Context: context})
	copy(key[:], out.Plain)
	return key, out.Sealed, err
}

// IssueCredentials implements metadata.Delegate.
func (c Client) IssueCredentials(ctx context.Context, r metadata.RoleRequest) (imds.Credentials, error) {
	out, err := c.call(ctx, request{Op: opCredentials, Role: r})
	return out.Credentials, err
}
