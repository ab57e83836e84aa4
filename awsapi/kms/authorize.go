package kms

import (
	"cmp"
	"context"
	"maps"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/kms"
)

// conditionKeys maps lowercase IAM condition keys to their values.
type conditionKeys = map[string][]string

// takesAlias reports whether an action accepts an alias for its key. Those that manage a key do not.
func takesAlias(action string) bool {
	switch action {
	case "kms:DescribeKey", "kms:Encrypt", "kms:Decrypt", "kms:ReEncrypt", "kms:GenerateDataKey",
		"kms:GenerateDataKeyWithoutPlaintext", "kms:GenerateDataKeyPair", "kms:GenerateDataKeyPairWithoutPlaintext",
		"kms:GetPublicKey", "kms:Sign", "kms:Verify", "kms:GenerateMac", "kms:VerifyMac":
		return true
	}
	return false
}

// crossesAccounts reports whether a key policy can allow an action to another account.
func crossesAccounts(action string) bool {
	switch action {
	case "kms:CreateGrant", "kms:ListGrants", "kms:RetireGrant", "kms:RevokeGrant", "kms:GetKeyRotationStatus":
		return true
	}
	return takesAlias(action)
}

// aliasIn returns the alias in a key identifier, or "" if it is not an alias name or alias ARN.
func aliasIn(name string) string {
	if name = name[strings.LastIndexByte(name, ':')+1:]; strings.HasPrefix(name, "alias/") {
		return name
	}
	return ""
}

// call is a request with its KMS key and the authorized use of that key.
type call struct {
	*awsjson.Request
	key kms.Key
	use kms.Use
}

// key looks up a key by name, and requires permission for the use u. Its action defaults to the request's.
func (s *service) key(ctx context.Context, r *awsjson.Request, name string, u kms.Use) (call, error) {
	k, err := s.find(ctx, r, name)
	if err != nil {
		return call{}, err
	}
	u.Action = cmp.Or(u.Action, r.Action)
	if u.Action == "kms:DisableKey" || u.Action == "kms:ScheduleKeyDeletion" {
		all := conditionKeys{"kms:trailingdayswithoutkeyusage": {strconv.FormatInt(s.keys.DaysWithoutUse(k), 10)}}
		maps.Copy(all, u.ContextKeys)
		u.ContextKeys = all
	}
	return call{r, k, u}, require(r, k, name, u)
}

// onKey builds an action that operates on the key named by the KeyId parameter, without condition keys of its own.
func onKey[In, Out any](s *service, perform func(context.Context, call, In) (Out, error)) awsjson.Action {
	return awsjson.Do(func(ctx context.Context, r *awsjson.Request, in In) (call, error) {
		return s.key(ctx, r, awshttp.Text(in, "KeyId"), kms.Use{})
	}, perform)
}

// find looks up a key by ID, ARN or alias. It does not check permissions.
func (s *service) find(ctx context.Context, r *awsjson.Request, name string) (kms.Key, error) {
	if aliasIn(name) != "" && !takesAlias(r.Action) {
		return kms.Key{}, errs.New(errs.Invalid, "InvalidArnException",
			"Key Aliases are not supported for this operation.")
	}
	k, err := s.keys.Find(ctx, r.Who.AccountID, name)
	if errs.ReasonOf(err) == kms.NotFound && kms.Foreign(r.Who.AccountID, name) {
		err = crossAccountDenied(r, nil)
	}
	return k, err
}

// require requires permission for a use of a key. name is the key identifier from the request.
func require(r *awsjson.Request, k kms.Key, name string, u kms.Use) error {
	u.Principal, u.Action = &r.Who, cmp.Or(u.Action, r.Action)
	foreign := k.Account != r.Who.AccountID
	if foreign && !crossesAccounts(r.Action) {
		return crossAccountDenied(r, nil)
	}
	q := k.Request(u)
	if alias := aliasIn(name); alias != "" {
		q.Context["kms:requestalias"] = []string{alias}
	}
	if u.Action == "kms:ListGrants" || u.Action == "kms:RevokeGrant" { // no service uses grants here
		q.Context["kms:grantisforawsresource"] = []string{"false"}
	}
	if foreign {
		r.RequireOr(q, func(cause error) error { return crossAccountDenied(r, cause) })
	} else {
		r.Require(q)
	}
	return nil
}

// crossAccountDenied returns the error for another account's key. It does not reveal whether the key is missing or
// access is denied.
func crossAccountDenied(r *awsjson.Request, cause error) error {
	e := errs.New(errs.Denied, awsjson.AccessDenied,
		"User: %s is not authorized to perform: %s on this resource because the resource does "+
			"not exist in this Region, no resource-based policies allow access, or a resource-based policy explicitly "+
			"denies access", r.Who.ARN, r.Action)
	e.Err = cause
	return e
}
