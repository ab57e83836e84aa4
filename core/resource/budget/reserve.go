package budget

import (
	"context"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// removalVerbs holds the prefixes of the actions that free space or revoke access by deleting a resource or changing
// its state. AWS uses these verbs consistently, so a new action is usually covered by its name.
var removalVerbs = [...]string{
	"Abort", "BatchDelete", "Cancel", "Close", "Deactivate", "Delete", "Deregister", "Detach", "Disable",
	"Disassociate", "Purge", "Reject", "Release", "Remove", "Reset", "Retire", "Revoke", "Stop", "Suspend",
	"Terminate", "Unassign", "Unlabel", "Unlock", "Unsubscribe", "Untag",
}

// WithReserve returns a context in which an action that frees space or revokes access works on a full disk.
func WithReserve(ctx context.Context, action string) context.Context {
	return kv.WithReserve(ctx, reserveFor(action))
}

// reserveFor declares which actions of the AWS APIs and the admin API work on a full disk, and returns how much of the
// metadata store's reserved space an action may use.
func reserveFor(action string) kv.Reserve {
	switch action {
	case // These free space, at once or later, but may add rows first.
		"DeleteObject", "DeleteObjects", "PutBucketLifecycleConfiguration", "PutRetentionPolicy", "SetDesiredCapacity",
		"UpdateAutoScalingGroup", "ModifyFleet", "ModifySpotFleetRequest", "SetQuota",
		// These lift a protection from deletion.
		"ModifyInstanceAttribute", "ModifyLoadBalancerAttributes", "PutLogGroupDeletionProtection",
		"PutObjectLegalHold", "SetInstanceProtection", "UpdateTerminationProtection",
		// These revoke access by adding or replacing a policy, an ACL or a rule.
		"AddTrustStoreRevocations", "ApplySecurityGroupsToLoadBalancer", "AttachGroupPolicy", "AttachRolePolicy",
		"AttachUserPolicy", "CreateNetworkAclEntry", "CreatePolicyVersion", "ModifyImageAttribute",
		"ModifyManagedPrefixList", "ModifyNetworkInterfaceAttribute", "ModifySecurityGroupRules",
		"ModifySnapshotAttribute", "ModifyVpcEndpoint", "PutBucketAcl", "PutBucketOwnershipControls", "PutBucketPolicy",
		"PutGroupPolicy", "PutKeyPolicy", "PutObjectAcl", "PutPolicy", "PutResourcePolicy",
		"PutRolePermissionsBoundary", "PutRolePolicy", "PutUserPermissionsBoundary", "PutUserPolicy",
		"ReplaceIamInstanceProfileAssociation", "ReplaceNetworkAclAssociation", "ReplaceNetworkAclEntry",
		"SetDefaultPolicyVersion", "SetQueueAttributes", "SetSecurityGroups", "SetTopicAttributes",
		"UpdateAssumeRolePolicy", "UpdateOpenIDConnectProviderThumbprint", "UpdateSAMLProvider",
		// This applies the revocations of the paired region.
		"ImportAccount",
		// This revokes the sessions that a leaked master key could forge.
		"RotateMasterKey":
		return kv.ReserveHalf
	case // These revoke access by changing a state or a credential.
		"ChangeKey", "ChangePassword", "ChangeSharedAccount", "CutRegion", "EnableImageBlockPublicAccess",
		"EnableSnapshotBlockPublicAccess", "PutAccountPublicAccessBlock", "PutPublicAccessBlock", "RecoverAccount",
		"ScheduleKeyDeletion", "SetAccountClosed", "SignOut", "UpdateAccessKey", "UpdateLoginProfile",
		"UpdateSSHPublicKey", "UpdateServiceSpecificCredential", "UpdateSigningCertificate",
		// With these the operator adds or frees space.
		"AddDevice", "ChangeDevice", "ChangeNode", "ConfirmClock", "ConfirmOriginal", "ForgetBackups",
		"ReplaceDevice", "SetRingMovement":
		return kv.ReserveAll
	}
	if slices.ContainsFunc(removalVerbs[:], func(verb string) bool { return strings.HasPrefix(action, verb) }) {
		return kv.ReserveAll
	}
	return kv.ReserveNone
}
