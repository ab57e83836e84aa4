package provider

import (
	"regexp"
	"slices"
	"strings"
)

// secretTypes declares the KMS, SSM and Secrets Manager resource types, in the call notation of doc.go.
func secretTypes() resources {
	const parameter = "ResourceType=Parameter ResourceId={id}"
	const removeReplica = "RemoveRegionsFromReplication SecretId={id} RemoveReplicaRegions="
	return resources{
		"AWS::KMS::Key":        keyResource(),
		"AWS::KMS::ReplicaKey": replicaKeyResource(),
		"AWS::KMS::Alias": {
			service: "kms", id: "{AliasName}",
			create:  calls{"CreateAlias *"},
			read:    calls{"ListAliases > Aliases.AliasName={id}"},
			update:  calls{"UpdateAlias *"},
			remove:  calls{"DeleteAlias AliasName={id}"},
			observe: func(j *job, _ object) { j.given["TargetKeyId"] = after(j.given["TargetKeyId"], ":key/") },
		},
		"AWS::SSM::Parameter": {
			service: "ssm", name: "Name", id: "{Name}", attributes: "Type Value", view: "Arn={ARN}",
			derive: func(j *job, p object) {
				if isEmpty(j.Properties["Name"]) { // omit the stack name, which may begin with the reserved aws or ssm
					p["Name"] = "CFN-" + j.LogicalID + "-" + after(p["Name"], "-")
				}
			},
			prepare: func(j *job) {
				if j.given["Type"] == "SecureString" {
					j.fail("SSM Parameters of type SecureString cannot be created using CloudFormation")
				}
			},
			settle: func(j *job) {
				j.Confidential = nil
				// Shown masks secrets, so a value that differs there is secret.
				if text(j.Shown()["Value"]) != text(j.given["Value"]) {
					j.Confidential = []string{"Value"}
				}
			},
			create: calls{"PutParameter *"},
			update: append(tagCalls("AddTagsToResource", "RemoveTagsFromResource", parameter),
				"PutParameter Name={id} Overwrite=true Type Value Description| AllowedPattern| DataType|text Tier Policies"),
			read: calls{"GetParameters Names={id} > Parameters"},
			details: calls{
				"ListTagsForResource " + parameter + " as=Tags > TagList",
				"DescribeParameters ParameterFilters.Key=Name ParameterFilters.Values={id} as=Description" +
					" > Parameters.0.Description",
			},
			remove: calls{"DeleteParameter Name={id}"},
		},
		"AWS::SecretsManager::Secret": {
			service: "secretsmanager", name: "Name", handled: "GenerateSecretString", apply: generateSecret,
			updating: func(j *job) {
				if j.old["GenerateSecretString"] != nil && j.changed("GenerateSecretString") {
					j.checkpoint([]string{secretVersion(j, "AWSCURRENT")}, memoStable)
				}
			},
			find: "DescribeSecret SecretId={Name} > ARN", unique: "{Name}",
			create: calls{"CreateSecret * ClientRequestToken=stack-{step} > ARN"},
			update: append(tagCalls("TagResource", "UntagResource", "SecretId={id}"),
				"UpdateSecret SecretId={id} Description|", "UpdateSecret SecretId={id} KmsKeyId|",
				"UpdateSecret SecretId={id} ClientRequestToken=stack-{step} SecretString if={SecretString}",
				removeReplica+"{item.Region} removed=ReplicaRegions ignore=InvalidParameter",
				"ReplicateSecretToRegions SecretId={id} added=ReplicaRegions AddReplicaRegions={items}"),
			read: calls{"DescribeSecret SecretId={id}"},
			remove: calls{
				removeReplica + "{item.Region} each={ReplicaRegions} ignore=InvalidParameter",
				"DeleteSecret SecretId={id} ForceDeleteWithoutRecovery=true",
			},
		},
		"AWS::SecretsManager::ResourcePolicy": {
			service: "secretsmanager", id: "{SecretId}",
			create: calls{"PutResourcePolicy *"},
			update: calls{"PutResourcePolicy *"},
			remove: calls{"DeleteResourcePolicy SecretId={id}"},
			describe: func(j *job) any {
				// A response without a policy counts as a resource that does not exist.
				return without(j.do("GetResourcePolicy SecretId={id}"), object{}, "ResourcePolicy")
			},
		},
	}
}

// stackVersion matches the ids of the versions that stacks write, which end with a StepID.
var stackVersion = regexp.MustCompile(`^(stack|[0-9a-f]{16})-[A-Z2-7]{26}$`)

// secretVersion returns the id of the version that has a staging label, or "".
func secretVersion(j *job, stage string) string {
	for id, stages := range copyOf(j.describeExisting()["VersionIdsToStages"]) {
		if slices.Contains(texts(stages), stage) {
			return id
		}
	}
	return ""
}

// generateSecret creates a version with a random password. The version's id begins with the hash of the options, so
// that a rollback can restore the earlier password, instead of generating a third one.
func generateSecret(j *job) {
	options := j.given["GenerateSecretString"]
	// During a rollback, stable holds the ID of the version that was current before the update.
	stable := j.stableState()
	if options == nil || !j.changed("GenerateSecretString") && len(stable) == 0 {
		return
	}
	version := hash(j.Shown()["GenerateSecretString"]) + "-" + j.StepID
	current, previous := secretVersion(j, "AWSCURRENT"), secretVersion(j, "AWSPREVIOUS")
	const restore = "UpdateSecretVersionStage SecretId={id} VersionStage=AWSCURRENT *=item"
	if len(stable) > 0 {
		// Keep a current version that the stack did not write, such as one from a rotation.
		if current != stable[0] && stackVersion.MatchString(current) {
			j.with(object{"MoveToVersionId": stable[0], "RemoveFromVersionId": current}, restore)
		}
		return
	}
	if j.RollingBack && j.Previous != nil {
		// Without a checkpoint, restore AWSPREVIOUS only if the current version's ID shows that the failed update wrote
		// it.
		if old := j.Previous.Shown()["GenerateSecretString"]; old != nil && strings.HasPrefix(current, hash(old)) ||
			j.old["SecretString"] != nil && strings.HasPrefix(current, "stack-") {
			j.with(object{"MoveToVersionId": previous, "RemoveFromVersionId": current}, restore)
		}
		return
	}
	// An earlier attempt of this step already wrote the version.
	if current == version {
		return
	}
	secret := j.do("GetRandomPassword *=GenerateSecretString > RandomPassword")
	key, pattern := text(get(options, "GenerateStringKey")), get(options, "SecretStringTemplate")
	switch _, isObject := document(pattern).(object); {
	case j.given["SecretString"] != nil:
		j.fail("A secret can have only one of SecretString and GenerateSecretString.")
	case key != "" && isObject:
		members := copyOf(document(pattern))
		members[key], secret = secret, members
	case key != "" || pattern != nil:
		j.fail("GenerateStringKey and SecretStringTemplate must be specified together, and the template must be a " +
			"JSON object.")
	}
	j.with(object{"SecretString": secret, "ClientRequestToken": version}, "PutSecretValue SecretId={id} *=item")
}
