package metadata

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/compute/records"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/iam"
	"github.com/aureole-cloud/aureole/netfw/imds"
)

// credentialsOverlap is how long credentials stay valid after newer ones have replaced them. SDKs ask for new ones at
// most an hour before the end.
const credentialsOverlap = 5 * time.Hour

// roleCredentials holds the credentials that instances were given. Scripts read the key, the secret and the token by
// three requests, so these must get the same.
type roleCredentials struct {
	sync.Mutex
	byAssociation map[string]imds.Credentials // and by the id of the role and the version of the metadata service
}

// role returns the role that the profile of an instance has now, or nil. A later profile of the same name does not
// count, because passing its role was never authorized.
func (src *Source) role(ctx context.Context, i *records.Instance) *imds.Role {
	if i.Profile == nil {
		return nil
	}
	p, err := src.cfg.IAM.InstanceProfile(ctx, i.Account, i.Profile.ARN)
	if err != nil || p.ID != i.Profile.ID || p.Role == nil {
		return nil
	}
	return &imds.Role{
		Name: p.Role.Name, ProfileARN: p.ARN, ProfileID: p.ID,
		Credentials: func(ctx context.Context, withToken bool) (imds.Credentials, error) {
			return src.credentialsOf(ctx, i, p.Role, withToken)
		},
	}
}

// credentialsOf returns the present credentials of an instance, or new ones if they are due.
func (src *Source) credentialsOf(
	ctx context.Context, i *records.Instance, r *iam.Role, withToken bool,
) (imds.Credentials, error) {
	delivery := "1.0"
	if withToken {
		delivery = "2.0"
	}
	given, name := &src.credentials, i.Profile.Association+r.ID+delivery
	due := func(_ string, c imds.Credentials) bool { return time.Since(c.LastUpdated) >= src.cfg.RoleRotation }
	given.Lock()
	defer given.Unlock()
	if c := given.byAssociation[name]; !due(name, c) {
		if _, err := src.cfg.IAM.Credential(ctx, c.AccessKeyID, c.Token, time.Now()); err == nil {
			return c, nil // unless a rotation of the master key has ended the session
		}
	}
	arn := []string{"arn:aws:ec2:" + src.cfg.Region + ":" + i.Account + ":instance/" + i.ID}
	c, err := src.cfg.IAM.AssumeServiceRole(ctx, iam.ServiceRole{
		Service: "ec2.amazonaws.com", Account: i.Account, Role: r.ARN, Session: i.ID,
		Seconds: int((src.cfg.RoleRotation + credentialsOverlap).Seconds()),
		Context: map[string][]string{"aws:sourcearn": arn},
		Keys: map[string][]string{
			"ec2:roledelivery": {delivery}, "ec2:sourceinstancearn": arn, "aws:ec2instancesourcevpc": {i.VPC},
			"aws:ec2instancesourceprivateipv4": {i.PrivateIP},
		},
	})
	if errs.KindOf(err) == errs.Denied {
		err = imds.ErrNotTrusted
	}
	if err != nil {
		return imds.Credentials{}, err
	}
	if maps.DeleteFunc(given.byAssociation, due); given.byAssociation == nil {
		given.byAssociation = map[string]imds.Credentials{}
	}
	given.byAssociation[name] = imds.Credentials{
		AccessKeyID: c.Principal.AccessKeyID, SecretAccessKey: c.Secret.Reveal(),
		Token: c.SessionToken.Reveal(), LastUpdated: c.Principal.Issued, Expiration: c.Expires,
	}
	return given.byAssociation[name], nil
}
