package parameter

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"maps"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/arn"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/resource/preset"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// DefaultKey is the KMS key of a SecureString whose request specifies none.
const DefaultKey = "alias/aws/ssm"

// Service writes and reads the parameter values. It has no state of its own, and is safe for concurrent use.
type Service struct {
	Region string
	Tables table.Store
	IAM    *iam.Service
	KMS    *kms.Service
}

// ARN returns the ARN of a parameter, or of a path.
func (s *Service) ARN(account, name string) string {
	return arn.Format("ssm", s.Region, account, resource(name))
}

// Split parses a reference of the form name[:selector], where the selector is a version number or a label. The name may
// be an ARN.
func (s *Service) Split(account, ref string) (name, selector string) {
	if rest, ok := strings.CutPrefix(ref, s.ARN(account, "")); ok {
		ref = "/" + rest
	}
	name, selector, _ = strings.Cut(strings.TrimSpace(ref), ":")
	return name, selector
}

// Permission builds the IAM authorization request for an action on the named parameter. p is nil if it does not exist.
func (s *Service) Permission(account, action, name string, p *Parameter, keys tags.Conditions) iam.Request {
	q := iam.Request{Action: action, Resource: s.ARN(account, name), Context: maps.Collect(maps.All(keys))}
	tags.AddResource(q.Context, tags.FromMap(opt.Value(p).Tags), "ssm")
	return q
}

// Change describes a new version. Empty or nil settings are inherited from the previous version, except KeyID.
type Change struct {
	Name, Value                 string
	Type, DataType, Tier, KeyID string
	Description, AllowedPattern *string
	Tags                        []tags.Tag // tags of a new parameter
}

// Put adds a version to p, which is nil for a new parameter.
func (s *Service) Put(
	ctx context.Context, tx table.Tx, who iam.Principal, p *Parameter, c Change,
) (_ *Version, err error) {
	if err := checkName(c.Name, s.ARN(tx.Account, c.Name)); err != nil {
		return nil, err
	}
	if p == nil {
		// Preset tags come from a calling service, such as CloudFormation.
		p = &Parameter{Name: c.Name, Oldest: 1, Tags: preset.Of(ctx).Tags}
	}
	if p.Tags, err = tagRules.Add(p.Tags, c.Tags); err != nil {
		return nil, err
	}
	old := p.Latest
	v := &Version{
		Number: old.Number + 1, Type: cmp.Or(c.Type, old.Type), DataType: cmp.Or(c.DataType, old.DataType, "text"),
		KeyID: c.KeyID, Description: opt.Or(c.Description, old.Description),
		AllowedPattern: opt.Or(c.AllowedPattern, old.AllowedPattern),
		Modified:       time.Now().UTC().Truncate(time.Millisecond), ModifiedBy: who.ARN,
	}
	if v.Tier, err = chooseTier(c.Tier, old.Tier, len(c.Value)); err != nil {
		return nil, err
	}
	if err := v.checkValue(c.Value); err != nil {
		return nil, err
	}
	if err := p.dropOldest(tx); err != nil {
		return nil, err
	}
	if v.Type == SecureString {
		v.KeyID = cmp.Or(v.KeyID, DefaultKey)
		if c.Value, err = s.encrypt(ctx, who, p.Name, v, c.Value); err != nil {
			return nil, err
		}
	}
	// Copy before sealing, so that the parameter's own row holds no value.
	p.Latest = *v
	name := versionName(p.Name, v.Number)
	v.Sealed = s.IAM.Sealer().Seal(string(versions.Key(tx.Account, name)), iam.NewSecret(c.Value))
	if err := versions.Put(tx, name, v); err != nil {
		return nil, err
	}
	return v, parameters.Put(tx, Path(p.Name), p)
}

// dropOldest deletes the oldest version of a parameter that has MaxVersions.
func (p *Parameter) dropOldest(tx table.Tx) error {
	if p.Latest.Number-p.Oldest+1 < MaxVersions {
		return nil
	}
	if len(p.LabelsOf(p.Oldest)) > 0 {
		return errs.New(errs.Limit, "ParameterMaxVersionLimitExceeded", "You attempted to create a new version of %s "+
			"by calling the PutParameter API with the overwrite flag. Version %d, the oldest version, can't be "+
			"deleted because it has a label associated with it. Move the label to another version of the parameter, "+
			"and try again.", p.Name, p.Oldest)
	}
	p.Oldest++
	return versions.Delete(tx, versionName(p.Name, p.Oldest-1))
}

// Value returns the value of a version. Without decrypt, a SecureString yields its ciphertext in base64.
func (s *Service) Value(
	ctx context.Context, who iam.Principal, p *Parameter, v *Version, decrypt bool,
) (string, error) {
	value, err := s.IAM.Sealer().Open(string(versions.Key(who.AccountID, versionName(p.Name, v.Number))), v.Sealed)
	if err != nil || v.Type != SecureString {
		return value.Reveal(), err
	}
	ciphertext := []byte(value.Reveal())
	if !decrypt {
		return base64.StdEncoding.EncodeToString(ciphertext), nil
	}
	use := s.use(&who, "kms:Decrypt", p.Name)
	key, err := s.KMS.KeyOf(ctx, ciphertext)
	if err == nil {
		err = key.AuthorizeService(ctx, s.IAM.Authorize, use)
	}
	if err != nil {
		return "", keyError(use, v.KeyID, err)
	}
	plain, err := s.KMS.Decrypt(key, use, ciphertext)
	return string(plain), keyError(use, v.KeyID, err)
}

func (s *Service) encrypt(
	ctx context.Context, who iam.Principal, name string, v *Version, value string,
) (string, error) {
	use := s.use(&who, "kms:Encrypt", name)
	if v.Tier == advanced { // the permission that AWS asks for
		use.Action = "kms:GenerateDataKey"
	}
	key, err := s.KMS.Find(ctx, who.AccountID, v.KeyID)
	if errs.ReasonOf(err) == kms.NotFound && kms.Foreign(who.AccountID, v.KeyID) {
		err = errs.New(errs.Denied, iam.AccessDenied, "") // do not reveal whether another account's key exists
	}
	if err == nil {
		err = key.AuthorizeService(ctx, s.IAM.Authorize, use)
	}
	if err == nil {
		err = key.CheckSealsDataKeys()
	}
	if err != nil {
		return "", keyError(use, v.KeyID, err)
	}
	ciphertext, err := s.KMS.Encrypt(key, use, []byte(value))
	return string(ciphertext), keyError(use, v.KeyID, err)
}

func (s *Service) use(who *iam.Principal, action, name string) kms.Use {
	bound := map[string]string{"PARAMETER_ARN": s.ARN(who.AccountID, name)}
	return kms.Use{Principal: who, Action: action, Via: "ssm", Context: bound}
}

// keyError translates a KMS error to the Systems Manager error code.
func keyError(use kms.Use, key string, err error) error {
	e, ok := errors.AsType[*errs.E](err)
	switch {
	case !ok || errs.OfServer(err):
		return err
	case e.Reason == iam.AccessDenied:
		denial := errs.New(errs.Denied, "AccessDeniedException", "User: %s is not authorized to perform: %s on the "+
			"key %s, or the key does not exist", use.Principal.ARN, use.Action, errs.Clip(key))
		denial.Err = err
		return denial
	}
	return errs.New(errs.Invalid, "InvalidKeyId", "%s", e.Msg)
}

// ImageID returns the image that a parameter of the data type [ImageType] names, for a launch with resolve:ssm:. The
// caller needs ssm:GetParameters. ref is as for [Service.Split]. The result is "" if there is no such parameter.
func (s *Service) ImageID(ctx context.Context, who iam.Principal, ref string) (id string, _ error) {
	name, selector := s.Split(who.AccountID, ref)
	err := s.Tables.Update(ctx, who.AccountID, func(tx table.Tx) error {
		p, err := Load(tx, name)
		if err != nil {
			return err
		}
		q := s.Permission(tx.Account, "ssm:GetParameters", name, p, nil)
		q.Principal = who
		if err := s.IAM.Authorize(ctx, q); err != nil || p == nil {
			return err
		}
		v, err := p.Version(tx, selector)
		if errs.ReasonOf(err) == VersionNotFound || err == nil && v.DataType != ImageType {
			return nil
		} else if err != nil {
			return err
		}
		id, err = s.Value(ctx, who, p, v, false)
		return err
	})
	return id, err
}
