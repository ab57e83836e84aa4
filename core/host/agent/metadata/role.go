package metadata

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/netfw/imds"
)

// credentialsOverlap is how long credentials stay valid after newer ones have replaced them. SDKs ask for new ones at
// most an hour before expiry.
const credentialsOverlap = 5 * time.Hour

// roleCredentials holds the credentials that instances were given. Scripts read the key, the secret and the token by
// three requests, so these must get the same.
type roleCredentials struct {
	sync.Mutex
	byAssociation map[string]imds.Credentials // also keyed by role ID and IMDS version
}

// maxDelegated is the maximum lifetime of credentials issued for another host. A host may set up to six hours as its
// Config.RoleRotation.
const maxDelegated = 6*time.Hour + credentialsOverlap

// profile returns the profile of an instance if that profile has a role now, or nil. A later profile of the same name
// does not count, because passing its role was never authorized.
func (src *Source) profile(ctx context.Context, i *records.Instance) *iam.InstanceProfile {
	if i.Profile == nil {
		return nil
	}
	p, err := src.cfg.IAM.InstanceProfile(ctx, i.Account, i.Profile.ARN)
	if err != nil || p.ID != i.Profile.ID || p.Role == nil {
		return nil
	}
	return &p
}

// role returns the role of an instance, or nil.
func (src *Source) role(ctx context.Context, i *records.Instance) *imds.Role {
	p := src.profile(ctx, i)
	if p == nil {
		return nil
	}
	return &imds.Role{
		Name: p.Role.Name, ProfileARN: p.ARN, ProfileID: p.ID,
		Credentials: func(ctx context.Context, withToken bool) (imds.Credentials, error) {
			return src.credentialsOf(ctx, i, p.Role, withToken)
		},
	}
}

// RoleRequest is a request for the credentials of an instance.
type RoleRequest struct {
	Instance  string           `json:"instance"`
	WithToken bool             `json:"withToken"` // the guest has used version 2 of the metadata service
	Valid     time.Duration    `json:"valid"`     // how long new credentials are valid, in nanoseconds
	Have      imds.Credentials `json:"have"`      // these are returned if they are still valid
}

// Delegate performs IssueCredentials on another node, for a host without the master key.
type Delegate interface {
	IssueCredentials(context.Context, RoleRequest) (imds.Credentials, error)
}

// credentialsOf returns the current credentials of an instance, or new ones if they are due.
func (src *Source) credentialsOf(
	ctx context.Context, i *records.Instance, r *iam.Role, withToken bool,
) (c imds.Credentials, err error) {
	given, name := &src.credentials, fmt.Sprint(i.Profile.Association, r.ID, withToken)
	due := func(_ string, c imds.Credentials) bool { return time.Since(c.LastUpdated) >= src.cfg.RoleRotation }
	request := RoleRequest{Instance: i.ID, WithToken: withToken, Valid: src.cfg.RoleRotation + credentialsOverlap}
	given.Lock()
	before := given.byAssociation[name]
	given.Unlock()
	if !due(name, before) {
		request.Have = before
	}
	if src.cfg.IAM.Sealer().Keyless() {
		c, err = src.cfg.Delegate.IssueCredentials(ctx, request)
	} else {
		c, err = src.issue(ctx, i, r, request)
	}
	if errs.KindOf(err) == errs.Denied {
		err = imds.ErrNotTrusted
	}
	if err != nil || c.Token == before.Token {
		return c, err
	}
	given.Lock()
	defer given.Unlock()
	if now := given.byAssociation[name]; now.Token != before.Token && now.Token != "" {
		return now, nil // a concurrent request has renewed them
	}
	maps.DeleteFunc(given.byAssociation, due)
	if given.byAssociation == nil {
		given.byAssociation = map[string]imds.Credentials{}
	}
	given.byAssociation[name] = c
	return c, nil
}

// IssueCredentials serves the Delegate of Config.Host. The error has the kind errs.Denied unless the instance is on
// that host and may use its role.
func (src *Source) IssueCredentials(ctx context.Context, r RoleRequest) (imds.Credentials, error) {
	i, err := src.cfg.Instances.InstanceOn(ctx, src.cfg.Host, r.Instance)
	if err != nil {
		return imds.Credentials{}, err
	}
	if i != nil {
		if p := src.profile(ctx, i); p != nil {
			r.Valid = min(r.Valid, maxDelegated)
			return src.issue(ctx, i, p.Role, r)
		}
	}
	return imds.Credentials{}, errs.New(errs.Denied, "", "The instance is not on this host, or has no role.")
}

// issue returns the credentials of the request, or new ones if those are no longer valid, as after a master key
// rotation.
func (src *Source) issue(
	ctx context.Context, i *records.Instance, r *iam.Role, request RoleRequest,
) (imds.Credentials, error) {
	if have := request.Have; have.Token != "" {
		if _, err := src.cfg.IAM.Credential(ctx, have.AccessKeyID, have.Token, time.Now()); err == nil {
			return have, nil
		}
	}
	delivery := "1.0"
	if request.WithToken {
		delivery = "2.0"
	}
	arn := []string{"arn:aws:ec2:" + src.cfg.Region + ":" + i.Account + ":instance/" + i.ID}
	c, err := src.cfg.IAM.AssumeServiceRole(ctx, iam.ServiceRole{
		Service: "ec2.amazonaws.com", Account: i.Account, Role: r.ARN, Session: i.ID, Work: i.RoleWork(),
		Seconds: int(request.Valid.Seconds()),
		Context: map[string][]string{"aws:sourcearn": arn},
		Keys: map[string][]string{
			"ec2:roledelivery": {delivery}, "ec2:sourceinstancearn": arn, "aws:ec2instancesourcevpc": {i.VPC},
			"aws:ec2instancesourceprivateipv4": {i.PrivateIP},
		},
	})
	return imds.Credentials{
		AccessKeyID: c.Principal.AccessKeyID, SecretAccessKey: c.Secret.Reveal(),
		Token: c.SessionToken.Reveal(), LastUpdated: c.Principal.Issued, Expiration: c.Expires,
	}, err
}
