package provider

import (
	"crypto/rand"
	"net/url"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// withNoun returns calls with a noun in place of each %.
func withNoun(noun string, lines ...string) (out calls) {
	for _, line := range lines {
		out = append(out, strings.ReplaceAll(line, "%", noun))
	}
	return out
}

// identity adds the calls that IAM roles, users and groups share to r. noun is "Role", "User" or "Group". See doc.go
// for the call notation.
func identity(noun string, r resource) *resource {
	r.service, r.name, r.id, r.length = "iam", noun+"Name", "{"+noun+"Name}", 64
	r.create, r.read = withNoun(noun, "Create% *"), withNoun(noun, "Get% %Name={id} > %")
	if noun != "Group" {
		r.view = "PermissionsBoundary={PermissionsBoundary.PermissionsBoundaryArn}"
		r.update = slices.Concat(r.update, tagCalls("Tag%", "Untag%", "%Name={id}"), calls{
			"Put%PermissionsBoundary %Name={id} PermissionsBoundary if={PermissionsBoundary}",
			"Delete%PermissionsBoundary %Name={id} unless={PermissionsBoundary} ignore=NotFound",
		})
	}
	r.update = withNoun(noun, append(r.update,
		"Put%Policy %Name={id} PolicyName={item.PolicyName} PolicyDocument={item.PolicyDocument} added=Policies",
		"Delete%Policy %Name={id} PolicyName={item.PolicyName} removed=Policies key=PolicyName",
		"Detach%Policy %Name={id} PolicyArn={item} removed=ManagedPolicyArns",
		"Attach%Policy %Name={id} PolicyArn={item} added=ManagedPolicyArns")...)
	r.details = withNoun(noun, append(r.details,
		"ListAttached%Policies %Name={id} as=ManagedPolicyArns > AttachedPolicies.PolicyArn")...)
	r.remove = withNoun(noun, append(r.remove,
		"List%Policies %Name={id} > PolicyNames", "Delete%Policy %Name={id} PolicyName={item} each={result}",
		"ListAttached%Policies %Name={id} > AttachedPolicies.PolicyArn",
		"Detach%Policy %Name={id} PolicyArn={item} each={result}", "Delete% %Name={id}")...)
	r.observe = func(j *job, d object) {
		d["Policies"] = mapItems(j.given["Policies"], func(policy object) any {
			place := object{"Kind": noun, "Name": j.ID, "PolicyName": policy["PolicyName"]}
			var found any
			j.try("NotFound", func() { found = inlinePolicy(j, place) })
			if _, isText := policy["PolicyDocument"].(string); !isText {
				found = document(found)
			}
			return object{"PolicyName": policy["PolicyName"], "PolicyDocument": found}
		})
	}
	return &r
}

func identityTypes() resources {
	const provider, certificate = "OpenIDConnectProviderArn={id}", "ServerCertificateName={id}"
	return resources{
		"AWS::IAM::Role": identity("Role", resource{update: calls{
			"UpdateAssumeRolePolicy RoleName={id} PolicyDocument={AssumeRolePolicyDocument}",
			"UpdateRole RoleName={id} Description| MaxSessionDuration|3600",
		}}),
		"AWS::IAM::Group": identity("Group", resource{
			volatile: "Arn", update: calls{"UpdateGroup GroupName={id} NewPath={Path|/}"},
		}),
		"AWS::IAM::User": identity("User", resource{
			volatile: "Arn",
			update: calls{
				"UpdateUser UserName={id} NewPath={Path|/}",
				"RemoveUserFromGroup UserName={id} GroupName={item} removed=Groups",
				"AddUserToGroup UserName={id} GroupName={item} added=Groups",
				"CreateLoginProfile UserName={id} *=LoginProfile if={LoginProfile} ignore=EntityAlreadyExists",
				"UpdateLoginProfile UserName={id} PasswordResetRequired=false *=LoginProfile if={LoginProfile} " +
					"unless={result}",
				"DeleteLoginProfile UserName={id} unless={LoginProfile} ignore=NotFound",
			},
			details: calls{"ListGroupsForUser UserName={id} as=Groups > Groups.GroupName"},
			remove: calls{
				"DeleteLoginProfile UserName={id} if={LoginProfile}",
				"ListGroupsForUser UserName={id} > Groups.GroupName",
				"RemoveUserFromGroup UserName={id} GroupName={item} each={result}",
			},
		}),
		"AWS::IAM::UserToGroupAddition": byCalls("{Users}", "{GroupName}", "member",
			"GetGroup GroupName={item.Parent} > Users.UserName={item.Name}.UserName",
			"AddUserToGroup GroupName={item.Parent} UserName={item.Name}",
			"RemoveUserFromGroup GroupName={item.Parent} UserName={item.Name}").resource("iam", "GroupName Users"),
		"AWS::IAM::AccessKey": {
			service: "iam", newID: func(*job) string { return "AKIA" + rand.Text()[:16] },
			imported: "-", handled: "Serial",
			// The secret is chosen and saved before the call, because IAM cannot return it again if the response is
			// lost.
			prepare: func(j *job) { j.Memo[memoSecret] = (rand.Text() + strings.ToLower(rand.Text()))[:40] },
			create:  calls{"CreateAccessKey UserName if={UserName}"},
			update:  calls{"UpdateAccessKey UserName AccessKeyId={id} Status|Active"},
			read:    calls{"ListAccessKeys UserName > AccessKeyMetadata.AccessKeyId={id}"},
			remove:  calls{"DeleteAccessKey UserName AccessKeyId={id}"},
			apply: func(j *job) {
				j.Attributes["SecretAccessKey"], j.Confidential = j.Memo[memoSecret], []string{"SecretAccessKey"}
			},
		},
		"AWS::IAM::InstanceProfile": {
			service: "iam", name: "InstanceProfileName", id: "{InstanceProfileName}", view: "Roles={Roles.RoleName}",
			defaults: "Path=/",
			create:   calls{"CreateInstanceProfile *"},
			update: calls{
				"RemoveRoleFromInstanceProfile InstanceProfileName={id} RoleName={item} removed=Roles",
				"AddRoleToInstanceProfile InstanceProfileName={id} RoleName={item} added=Roles have={now.Roles.RoleName}",
			},
			read: calls{"GetInstanceProfile InstanceProfileName={id} > InstanceProfile"},
			remove: calls{
				"RemoveRoleFromInstanceProfile InstanceProfileName={id} RoleName={item} each={now.Roles.RoleName}",
				"DeleteInstanceProfile InstanceProfileName={id}",
			},
		},
		"AWS::IAM::ServiceLinkedRole": {
			service: "iam", id: "{RoleName}",
			derive: func(_ *job, p object) {
				_, p["RoleName"] = iam.LinkedRoleName(text(p["AWSServiceName"]), text(p["CustomSuffix"]))
			},
			create: calls{"CreateServiceLinkedRole *"},
			update: calls{"UpdateRoleDescription RoleName={id} Description|"},
			read:   calls{"GetRole RoleName={id} > Role"},
			remove: calls{"DeleteServiceLinkedRole RoleName={id}"},
		},
		"AWS::IAM::OIDCProvider": {
			service: "iam", id: "arn:aws:iam::{account}:oidc-provider/{Host}", refused: "IdentityStoreArn",
			view:   "Arn={id} ClientIdList={ClientIDList} -Url",
			derive: func(_ *job, p object) { p["Host"] = strings.TrimPrefix(text(p["Url"]), "https://") },
			create: calls{"CreateOpenIDConnectProvider *"},
			update: append(tagCalls("TagOpenIDConnectProvider", "UntagOpenIDConnectProvider", provider),
				"UpdateOpenIDConnectProviderThumbprint ThumbprintList if={ThumbprintList} "+provider,
				"AddClientIDToOpenIDConnectProvider ClientID={item} added=ClientIdList "+provider,
				"RemoveClientIDFromOpenIDConnectProvider ClientID={item} removed=ClientIdList "+provider),
			read:   calls{"GetOpenIDConnectProvider " + provider},
			remove: calls{"DeleteOpenIDConnectProvider " + provider},
		},
		"AWS::IAM::ServerCertificate": {
			service: "iam", name: "ServerCertificateName", id: "{ServerCertificateName}", volatile: "Arn",
			view: "Arn={ServerCertificateMetadata.Arn} Path={ServerCertificateMetadata.Path} -CertificateBody " +
				"-CertificateChain",
			create: calls{"UploadServerCertificate *"},
			update: append(tagCalls("TagServerCertificate", "UntagServerCertificate", certificate),
				"UpdateServerCertificate NewPath={Path|/} "+certificate),
			read:   calls{"GetServerCertificate " + certificate + " > ServerCertificate"},
			remove: calls{"DeleteServerCertificate retry=DeleteConflict " + certificate},
		},
	}
}

const holders = "Role User Group"

func policyTypes() resources {
	managed := &resource{
		service: "iam", name: "ManagedPolicyName", id: "arn:aws:iam::{account}:policy{Path|/}{ManagedPolicyName}",
		view: "PolicyArn={id}", volatile: "AttachmentCount DefaultVersionId UpdateDate",
		handled: "PolicyDocument", apply: addPolicyVersion,
		create:  calls{"CreatePolicy * PolicyName={ManagedPolicyName}"},
		read:    calls{"GetPolicy PolicyArn={id} > Policy"},
		details: calls{defaultVersion},
	}
	inline := attachment{get: inlinePolicy, put: putInlinePolicy, places: func(j *job) object {
		places := object{}
		for _, noun := range words(holders) {
			for _, name := range list(j.given[noun+"s"]) {
				place := object{"Kind": noun, "Name": name, "PolicyName": j.given["PolicyName"]}
				places[text(place)] = text(j.given["PolicyDocument"])
			}
		}
		if len(places) == 0 {
			j.fail("At least one of [Groups,Roles,Users] must be non-empty.")
		}
		return places
	}}
	all := resources{
		"AWS::IAM::ManagedPolicy": managed,
		"AWS::IAM::Policy":        inline.resource("iam", "PolicyName PolicyDocument Roles Users Groups"),
	}
	for _, noun := range words(holders) {
		all["AWS::IAM::"+noun+"Policy"] = &resource{
			service: "iam", id: "{PolicyName}|{" + noun + "Name}",
			create: withNoun(noun, "Put%Policy *"), update: withNoun(noun, "Put%Policy *"),
			read:   withNoun(noun, "Get%Policy PolicyName={1} %Name={2}"),
			remove: withNoun(noun, "Delete%Policy PolicyName={1} %Name={2}"),
		}
		attached := "ListEntitiesForPolicy PolicyArn={id} PolicyUsageFilter=PermissionsPolicy as=%s > Policy%s.%Name"
		managed.details = append(managed.details, withNoun(noun, attached)...)
		managed.update = append(managed.update, withNoun(noun, "Attach%Policy PolicyArn={id} %Name={item} added=%s",
			"Detach%Policy PolicyArn={id} %Name={item} removed=%s")...)
		managed.remove = append(managed.remove,
			withNoun(noun, "Detach%Policy PolicyArn={id} %Name={item} each={%s} ignore=NotFound")...)
	}
	managed.remove = append(managed.remove, otherVersions,
		"DeletePolicyVersion PolicyArn={id} VersionId={item} each={result}", "DeletePolicy PolicyArn={id}")
	return all
}

const (
	defaultVersion = "GetPolicyVersion PolicyArn={id} VersionId={now.DefaultVersionId} as=PolicyDocument" +
		" > PolicyVersion.Document"
	otherVersions = "ListPolicyVersions PolicyArn={id} > Versions.IsDefaultVersion=false.VersionId"
)

// addPolicyVersion makes a changed PolicyDocument the default version. At IAM's limit of five versions, it first
// deletes the oldest non-default one.
func addPolicyVersion(j *job) {
	// Skip a new policy, an unchanged document, and a version that an earlier attempt already added.
	if j.Previous == nil || !j.changed("PolicyDocument") ||
		unescape(j.do(defaultVersion)) == text(j.given["PolicyDocument"]) {
		return
	}
	if others := list(j.do(otherVersions)); len(others) >= 4 {
		oldest := slices.MinFunc(others, func(a, b any) int { return number(after(a, "v")) - number(after(b, "v")) })
		j.with(oldest, "DeletePolicyVersion PolicyArn={id} VersionId={item}")
	}
	j.do("CreatePolicyVersion PolicyArn={id} PolicyDocument SetAsDefault=true")
}

// unescape decodes a URL-encoded policy document from an IAM response.
func unescape(v any) string {
	s, _ := url.PathUnescape(text(v))
	return s
}

func inlinePolicy(j *job, place object) any {
	return unescape(j.with(place, withNoun(text(place["Kind"]),
		"Get%Policy *=item %Name={item.Name} > PolicyDocument")[0]))
}

func putInlinePolicy(j *job, place object, policy any) {
	action := "Put"
	place["PolicyDocument"] = policy
	if policy == nil {
		action = "Delete"
	}
	j.with(place, withNoun(text(place["Kind"]), action+"%Policy *=item %Name={item.Name}")[0])
}
