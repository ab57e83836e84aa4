package provider

import (
	"cmp"
	"slices"
	"strings"

	"github.com/google/uuid"

	kms "github.com/aureole-cloud/aureole/awsapi/kms/model"
	"github.com/aureole-cloud/aureole/core/base/opt"
)

type keyProperties struct {
	Description                                                *string
	KeyPolicy, KeySpec, KeyUsage                               string
	Enabled, EnableKeyRotation, BypassPolicyLockoutSafetyCheck *bool
	PendingWindowInDays, RotationPeriodInDays                  *int
	Tags                                                       []tag
	MultiRegion                                                *bool
	PrimaryKeyArn                                              string // of a replica key
}

func (p *keyProperties) enabled() bool { return opt.Or(p.Enabled, true) }

// rotation returns the rotation period in days, or nil if the key is not rotated.
func (p *keyProperties) rotation() *int {
	if !opt.Value(p.EnableKeyRotation) {
		return nil
	}
	return cmp.Or(p.RotationPeriodInDays, new(365))
}

func (p *keyProperties) validWindow() bool {
	days := opt.Or(p.PendingWindowInDays, 30)
	return 7 <= days && days <= 30
}

func (t tag) forKMS() kms.Tag { return kms.Tag{TagKey: t.Key, TagValue: &t.Value} }

// checkKeyWindow checks early, because KMS sees the value only when the key is deleted.
func checkKeyWindow(j *job) {
	if !desired[keyProperties](j).validWindow() {
		j.fail("PendingWindowInDays must be between 7 and 30.")
	}
}

func keyType(create func(*job, *keyProperties) string) typed[keyProperties, kms.KeyMetadata] {
	return typed[keyProperties, kms.KeyMetadata]{
		create: create, update: updateKey, remove: deleteKey,
		complete: func(j *job, want *keyProperties) { updateKeyState(j, &keyProperties{}, want) },
		describe: func(j *job) *kms.KeyMetadata {
			id := cmp.Or(j.ID, j.Memo[memoID])
			return fetch[kms.DescribeKeyResponse](j, &kms.DescribeKeyRequest{KeyId: id}).KeyMetadata
		},
		view: func(_ *job, k *kms.KeyMetadata) object {
			return object{
				"Arn": k.Arn, "KeyId": k.KeyId, "KeyState": k.KeyState, "Description": k.Description,
				"Enabled": k.Enabled, "KeySpec": k.KeySpec, "KeyUsage": k.KeyUsage, "MultiRegion": k.MultiRegion,
			}
		},
	}
}

func keyResource() *resource {
	return keyType(createKey).resource(resource{
		service: "kms", newID: newKeyID, state: "KeyState", immutable: "KeySpec KeyUsage MultiRegion",
		refused: "Origin=AWS_KMS", prepare: checkKeyWindow, updating: checkKeyWindow, observe: observeKey,
	})
}

func newKeyID(j *job) string {
	if opt.Value(desired[keyProperties](j).MultiRegion) {
		return "mrk-" + strings.ReplaceAll(uuid.NewString(), "-", "")
	}
	return uuid.NewString()
}

func replicaKeyResource() *resource {
	return keyType(replicateKey).resource(resource{
		service: "kms", id: "{KeyId}", state: "KeyState",
		derive:  func(_ *job, p object) { p["KeyId"] = after(p["PrimaryKeyArn"], ":key/") },
		prepare: checkKeyWindow, updating: checkKeyWindow, observe: observeKey,
	})
}

// replicateKey makes a call that KMS forwards to the primary key's region.
func replicateKey(j *job, p *keyProperties) string {
	j.call(&kms.ReplicateKeyRequest{
		KeyId: p.PrimaryKeyArn, ReplicaRegion: text(j.value("{region}")), Description: p.Description,
		Policy: p.KeyPolicy, Tags: opt.Map(p.Tags, tag.forKMS),
	})
	return j.Memo[memoID]
}

func createKey(j *job, p *keyProperties) string {
	request := &kms.CreateKeyRequest{
		Description: p.Description, Policy: p.KeyPolicy, KeySpec: p.KeySpec, KeyUsage: p.KeyUsage,
		BypassPolicyLockoutSafetyCheck: p.BypassPolicyLockoutSafetyCheck, MultiRegion: p.MultiRegion,
	}
	for _, t := range p.Tags {
		request.Tags = append(request.Tags, t.forKMS())
	}
	j.call(request)
	// The key ID was chosen by newID and saved before the call.
	return j.Memo[memoID]
}

func updateKey(j *job, old, want *keyProperties) {
	if old.enabled() != want.enabled() {
		j.checkpoint([]string{opt.Value(current[kms.KeyMetadata](j).KeyState)}, memoStable)
	}
	if slices.Contains(j.stableState(), "Disabled") { // disabled before the update, possibly outside the stack
		want.Enabled = new(false)
	}
	for _, t := range missingFrom(want.Tags, old.Tags, tag.key) {
		j.undoInvalid(func() { j.call(&kms.UntagResourceRequest{KeyId: j.ID, TagKeys: []string{t.Key}}) })
	}
	if added := missingFrom(old.Tags, want.Tags, itself); added != nil {
		j.call(&kms.TagResourceRequest{KeyId: j.ID, Tags: opt.Map(added, tag.forKMS)})
	}
	if differs(old.Description, want.Description) {
		j.call(&kms.UpdateKeyDescriptionRequest{KeyId: j.ID, Description: new(opt.Value(want.Description))})
	}
	updateKeyState(j, old, want)
	if old.KeyPolicy != want.KeyPolicy { // last, because the new policy may deny the calls above
		j.call(&kms.PutKeyPolicyRequest{
			KeyId: j.ID, Policy: cmp.Or(want.KeyPolicy, defaultKeyPolicy(j.Who.AccountID)),
			BypassPolicyLockoutSafetyCheck: want.BypassPolicyLockoutSafetyCheck,
		})
	}
}

// updateKeyState applies Enabled and the rotation. Only an enabled key can change its rotation, so a key that the
// template disables is enabled for that moment. A key that somebody else has disabled stays so, and the update fails.
func updateKeyState(j *job, old, want *keyProperties) {
	if j.err != nil {
		return
	}
	rotate := differs(old.rotation(), want.rotation())
	enable := !old.enabled() && want.enabled() || rotate && !want.enabled()
	if enable && !opt.Value(current[kms.KeyMetadata](j).Enabled) {
		j.call(&kms.EnableKeyRequest{KeyId: j.ID})
	}
	switch {
	// A rollback skips the rotation of a disabled key rather than fail.
	case !rotate, j.RollingBack && !opt.Value(current[kms.KeyMetadata](j).Enabled):
	case want.rotation() == nil:
		j.call(&kms.DisableKeyRotationRequest{KeyId: j.ID})
	default:
		j.call(&kms.EnableKeyRotationRequest{KeyId: j.ID, RotationPeriodInDays: want.rotation()})
	}
	if !want.enabled() && (old.enabled() || rotate) {
		failure := j.err // disable the key even if an earlier call failed
		j.err = nil
		j.call(&kms.DisableKeyRequest{KeyId: j.ID})
		j.err = cmp.Or(failure, j.err)
	}
}

func defaultKeyPolicy(account string) string {
	return `{"Version":"2012-10-17","Id":"key-default-1","Statement":[{"Sid":"Enable IAM User Permissions",` +
		`"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::` + account + `:root"},"Action":"kms:*","Resource":"*"}]}`
}

func deleteKey(j *job, p *keyProperties) {
	request := &kms.ScheduleKeyDeletionRequest{KeyId: j.ID}
	if p.validWindow() { // the default is the longest window
		request.PendingWindowInDays = p.PendingWindowInDays
	}
	j.call(request)
}

func observeKey(j *job, d object) {
	j.detail(d, "KeyPolicy", func() any {
		return fetch[kms.GetKeyPolicyResponse](j, &kms.GetKeyPolicyRequest{KeyId: j.ID}).Policy
	})
	j.detail(d, "Tags", func() any {
		return fetch[kms.ListResourceTagsResponse](j, &kms.ListResourceTagsRequest{KeyId: j.ID}).Tags
	})
	j.detail(d, "EnableKeyRotation", func() any {
		request := &kms.GetKeyRotationStatusRequest{KeyId: j.ID}
		return fetch[kms.GetKeyRotationStatusResponse](j, request).KeyRotationEnabled
	})
}
