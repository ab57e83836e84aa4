// Package kms implements the AWS KMS actions. It authorizes requests, converts API types and calls core/identity/kms.
// It does not reveal whether another account's key exists to a caller who may not use it.
package kms

import (
	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/awsapi/kms/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/identity/region"
)

type service struct {
	keys    *kms.Service
	iam     *iam.Service
	regions *region.Service
	peer    awsapi.Forwarder[*model.ReplicateKeyRequest]
}

// Service returns KMS.
func Service() awsapi.Service {
	return awsapi.Service{Declaration: kms.Declaration(), Open: open}
}

func open(env awsapi.Environment) (awshttp.Service, error) {
	s := &service{keys: env.KMS, iam: env.IAM, regions: env.Regions}
	s.servePeer(env)
	tagging := awshttp.Tagging{Service: "kms", Action: tagAction}
	actions := map[string]awsjson.Action{
		"CreateKey":            awsjson.Do(s.findNewKey, s.createKey),
		"DescribeKey":          onKey(s, s.describeKey),
		"ListKeys":             awsjson.Do(awsjson.OnAccount, s.listKeys),
		"UpdateKeyDescription": onKey(s, s.updateKeyDescription),
		"EnableKey":            onKey(s, s.enableKey),
		"DisableKey":           onKey(s, s.disableKey),
		"ScheduleKeyDeletion":  awsjson.Do(s.findDeletion, s.scheduleKeyDeletion),
		"CancelKeyDeletion":    onKey(s, s.cancelKeyDeletion),
		"ReplicateKey":         awsjson.Do(s.findReplicated, s.replicateKey),
		"UpdatePrimaryRegion":  awsjson.Do(s.findPrimary, s.updatePrimaryRegion),

		"EnableKeyRotation":    awsjson.Do(s.findRotation, s.enableKeyRotation),
		"DisableKeyRotation":   onKey(s, s.disableKeyRotation),
		"GetKeyRotationStatus": onKey(s, s.getKeyRotationStatus),
		"RotateKeyOnDemand":    onKey(s, s.rotateKeyOnDemand),
		"ListKeyRotations":     onKey(s, s.listKeyRotations),

		"Encrypt":                         awsjson.Do(s.findEncryption, s.encrypt),
		"Decrypt":                         awsjson.Do(s.findDecryption, s.decrypt),
		"ReEncrypt":                       awsjson.Do(s.findReEncryption, s.reEncrypt),
		"GenerateDataKey":                 awsjson.Do(s.findDataKey, s.generateDataKey),
		"GenerateDataKeyWithoutPlaintext": awsjson.Do(s.findSealedDataKey, s.generateDataKeyWithoutPlaintext),
		"GenerateRandom":                  awsjson.Do(awsjson.OnAccount, s.generateRandom),

		"GenerateDataKeyPair":                 awsjson.Do(s.findPair, s.generateDataKeyPair),
		"GenerateDataKeyPairWithoutPlaintext": awsjson.Do(s.findSealedPair, s.generateDataKeyPairWithoutPlaintext),

		"GetPublicKey": onKey(s, s.getPublicKey),
		"Sign":         awsjson.Do(s.findSigning, s.sign),
		"Verify":       awsjson.Do(s.findVerifying, s.verify),
		"GenerateMac":  awsjson.Do(s.findMAC, s.generateMAC),
		"VerifyMac":    awsjson.Do(s.findVerifiedMAC, s.verifyMAC),

		"CreateAlias": awsjson.Do(s.findNewAlias, moveAlias),
		"UpdateAlias": awsjson.Do(s.findMovedAlias, moveAlias),
		"DeleteAlias": awsjson.Do(s.findDeletedAlias, moveAlias),
		"ListAliases": awsjson.Do(awsjson.OnAccount, s.listAliases),

		"TagResource":      awsjson.Do(s.findTagged, s.tagResource),
		"UntagResource":    awsjson.Do(s.findUntagged, s.untagResource),
		"ListResourceTags": onKey(s, s.listResourceTags),

		"GetKeyPolicy":        onKey(s, s.getKeyPolicy),
		"PutKeyPolicy":        awsjson.Do(s.findPolicy, s.putKeyPolicy),
		"ListKeyPolicies":     onKey(s, s.listKeyPolicies),
		"CreateGrant":         awsjson.Do(s.findNewGrant, s.createGrant),
		"ListGrants":          onKey(s, s.listGrants),
		"ListRetirableGrants": awsjson.Do(awsjson.OnAccount, s.listRetirableGrants),
		"RetireGrant":         awsjson.Do(s.findRetired, s.retireGrant),
		"RevokeGrant":         onKey(s, s.revokeGrant),
	}
	return awsjson.New(env.Config, awsjson.API{Model: model.Service(), Tagging: tagging, Actions: actions})
}

// orDryRun returns err, or DryRunOperationException if err is nil and dryRun is set. Call it before making any change.
func orDryRun(err error, dryRun *bool) error {
	if err == nil && opt.Value(dryRun) {
		return errs.New(errs.Precondition, "DryRunOperationException",
			"The request would have succeeded, but the DryRun option is set.")
	}
	return err
}

// page returns the items that a request for a list asks for, and the marker of the next page or nil.
func page[T any](all []T, name func(T) string, marker string, limit *int) (items []T, next *string, err error) {
	return awshttp.Page(all, name, marker, opt.Or(limit, 100),
		errs.New(errs.Invalid, "InvalidMarkerException", "Could not deserialize marker"))
}

func invalid(format string, args ...any) error {
	return errs.New(errs.Invalid, kms.ValidationError, format, args...)
}
