// Package kms has the actions of AWS KMS. It converts their input and output, and asks for permission before it calls
// core/identity/kms. To an account that may not use a key of another account, the key does not seem to exist.
package kms

import (
	"github.com/aureole-cloud/aureole/awsapi/kms/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
)

type service struct {
	keys *kms.Service
	iam  *iam.Service
}

// New returns the front end of KMS.
func New(c awshttp.Config, keys *kms.Service) (awshttp.Service, error) {
	s := &service{keys, c.IAM}
	return awsjson.New(c, awsjson.API{Model: model.Service(), Actions: map[string]awsjson.Action{
		"CreateKey":            awsjson.Do(s.createKey),
		"DescribeKey":          awsjson.Do(s.describeKey),
		"ListKeys":             awsjson.Do(s.listKeys),
		"UpdateKeyDescription": awsjson.Do(s.updateKeyDescription),
		"EnableKey":            awsjson.Do(s.enableKey),
		"DisableKey":           awsjson.Do(s.disableKey),
		"ScheduleKeyDeletion":  awsjson.Do(s.scheduleKeyDeletion),
		"CancelKeyDeletion":    awsjson.Do(s.cancelKeyDeletion),

		"EnableKeyRotation":    awsjson.Do(s.enableKeyRotation),
		"DisableKeyRotation":   awsjson.Do(s.disableKeyRotation),
		"GetKeyRotationStatus": awsjson.Do(s.getKeyRotationStatus),
		"RotateKeyOnDemand":    awsjson.Do(s.rotateKeyOnDemand),
		"ListKeyRotations":     awsjson.Do(s.listKeyRotations),

		"Encrypt":                         awsjson.Do(s.encrypt),
		"Decrypt":                         awsjson.Do(s.decrypt),
		"ReEncrypt":                       awsjson.Do(s.reEncrypt),
		"GenerateDataKey":                 awsjson.Do(s.generateDataKey),
		"GenerateDataKeyWithoutPlaintext": awsjson.Do(s.generateDataKeyWithoutPlaintext),
		"GenerateRandom":                  awsjson.Do(s.generateRandom),

		"GenerateDataKeyPair":                 awsjson.Do(s.generateDataKeyPair),
		"GenerateDataKeyPairWithoutPlaintext": awsjson.Do(s.generateDataKeyPairWithoutPlaintext),

		"GetPublicKey": awsjson.Do(s.getPublicKey),
		"Sign":         awsjson.Do(s.sign),
		"Verify":       awsjson.Do(s.verify),
		"GenerateMac":  awsjson.Do(s.generateMAC),
		"VerifyMac":    awsjson.Do(s.verifyMAC),

		"CreateAlias": awsjson.Do(s.createAlias),
		"UpdateAlias": awsjson.Do(s.updateAlias),
		"DeleteAlias": awsjson.Do(s.deleteAlias),
		"ListAliases": awsjson.Do(s.listAliases),

		"TagResource":      awsjson.Do(s.tagResource),
		"UntagResource":    awsjson.Do(s.untagResource),
		"ListResourceTags": awsjson.Do(s.listResourceTags),

		"GetKeyPolicy":        awsjson.Do(s.getKeyPolicy),
		"PutKeyPolicy":        awsjson.Do(s.putKeyPolicy),
		"ListKeyPolicies":     awsjson.Do(s.listKeyPolicies),
		"CreateGrant":         awsjson.Do(s.createGrant),
		"ListGrants":          awsjson.Do(s.listGrants),
		"ListRetirableGrants": awsjson.Do(s.listRetirableGrants),
		"RetireGrant":         awsjson.Do(s.retireGrant),
		"RevokeGrant":         awsjson.Do(s.revokeGrant),
	}})
}

// orDryRun returns the error of an action that has changed nothing so far: err, or the result of a dry run.
func orDryRun(err error, dryRun *bool) error {
	if err == nil && awsjson.Value(dryRun) {
		return errs.New(errs.Precondition, "DryRunOperationException",
			"The request would have succeeded, but the DryRun option is set.")
	}
	return err
}

// page returns the items that a request for a list asks for, and the marker of the next page or nil.
func page[T any](all []T, name func(T) string, marker string, limit *int) (items []T, next *string, err error) {
	items, token, ok := awsjson.Page(all, name, marker, awsjson.Or(limit, 100))
	if !ok {
		return nil, nil, errs.New(errs.Invalid, "InvalidMarkerException", "Could not deserialize marker")
	}
	return items, awsjson.Optional(token), nil
}

func invalid(format string, args ...any) error {
	return errs.New(errs.Invalid, kms.ValidationError, format, args...)
}
