package object

import (
	"strings"

	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

// conditionActions returns the actions that support an S3 condition key, in lower case. limited is false for keys that
// all actions support. With any other action the condition would never be true, so a statement that denies something by
// it would have no effect. Source: Service Authorization Reference, "Actions, resources, and condition keys for Amazon
// S3" (August 2026). According to the User Guide ("Bucket policy examples using condition keys"), all actions on
// annotations also support s3:annotation-prefix.
func conditionActions(key string) (actions string, limited bool) {
	const (
		listings = ` listbucket listbucketversions `
		lists    = ` bypassgovernanceretention createbucket putbucketacl putobject putobjectacl putobjectversionacl `
		writes   = ` bypassgovernanceretention putobject `
	)
	const annotationLists = ` listobjectannotations listobjectversionannotations `
	const annotationWrites = ` deleteobjectannotation deleteobjectversionannotation putobjectannotation putobjectversionannotation `
	switch key {
	case "delimiter", "max-keys", "prefix":
		return listings, true
	case "annotation-prefix":
		return annotationLists + annotationWrites + `getobjectannotation getobjectversionannotation `, true
	case "max-annotation-results":
		return annotationLists, true
	case "x-amz-object-if-match":
		return annotationWrites, true
	case "versionid":
		return ` deleteobjectversion deleteobjectversionannotation deleteobjectversiontagging getobjectversion getobjectversionacl
			getobjectversionannotation getobjectversionattributes getobjectversiontagging getobjectversiontorrent
			listobjectversionannotations putobjectversionacl putobjectversionannotation putobjectversiontagging `, true
	case "x-amz-acl", "x-amz-grant-full-control", "x-amz-grant-read", "x-amz-grant-read-acp", "x-amz-grant-write",
		"x-amz-grant-write-acp":
		return lists, true
	case "x-amz-copy-source", "x-amz-metadata-directive", "x-amz-website-redirect-location":
		return writes, true
	case "x-amz-server-side-encryption", "x-amz-server-side-encryption-aws-kms-key-id":
		return writes + `replicateobject updateobjectencryption `, true
	case "x-amz-server-side-encryption-customer-algorithm":
		return writes + `replicateobject `, true
	case "x-amz-storage-class":
		return writes + `putobjectacl putobjectversionacl `, true
	case "requestobjecttagkeys":
		return writes + `putobjecttagging putobjectversiontagging `, true
	case "if-match":
		return ` deleteobject putobject `, true
	case "if-none-match", "objectcreationoperation", "x-amz-object-annotation-directive":
		return ` putobject `, true
	case "object-lock-legal-hold":
		return ` putobject putobjectlegalhold `, true
	case "object-lock-event-hold", "object-lock-event-hold-duration-days":
		return ` putobject putobjectretention replicateobject `, true
	case "object-lock-mode", "object-lock-remaining-retention-days", "object-lock-retain-until-date":
		return ` putobject putobjectretention `, true
	case "inventoryaccessibleoptionalfields":
		return ` putinventoryconfiguration `, true
	case "isreplicationpauserequest":
		return ` putreplicationconfiguration `, true
	case "destinationregion":
		return ` pausereplication `, true
	case "deliverysourcearn", "logtype", "resourcearnbeingauthorized":
		return ` allowvendedlogdeliveryforresource `, true
	case "locationconstraint", "x-amz-bucket-namespace", "x-amz-object-ownership":
		return ` createbucket `, true
	}
	switch {
	case strings.HasPrefix(key, "requestobjecttag/"):
		return writes + `putobjecttagging putobjectversiontagging `, true
	case strings.HasPrefix(key, "existingobjecttag/"):
		return annotationLists + annotationWrites +
			`deleteobjecttagging deleteobjectversiontagging getobject getobjectacl getobjectannotation
			getobjectattributes getobjecttagging getobjectversion getobjectversionacl getobjectversionannotation getobjectversionattributes
			getobjectversiontagging putobjectacl putobjecttagging putobjectversionacl putobjectversiontagging updateobjectencryption `, true
	}
	return "", false
}

// checkConditions returns an error if an action of the statement does not support one of its conditions on any of its
// resources. For a pattern it is enough if one of the matching actions supports the condition.
func checkConditions(st *policy.Statement, onObjects, onBucket bool) error {
	if st.NotAction {
		return nil
	}
	for i := range st.Conditions {
		key, ours := strings.CutPrefix(st.Conditions[i].Key, "s3:")
		if !ours {
			continue
		}
		// knowing lists the actions that support the key.
		knowing, limited := conditionActions(key)
		if !limited {
			continue
		}
		for _, a := range st.Actions {
			pattern := strings.TrimPrefix(strings.ToLower(a), "s3:")
			applies := false
			for word := range strings.FieldsSeq(knowing) {
				present := onObjects && matchesAnyWord(objectActions, word) || onBucket &&
					matchesAnyWord(bucketActions, word)
				applies = applies || present && policy.Matches(pattern, word)
			}
			if !applies {
				return malformedPolicy("Conditions do not apply to combination of actions and resources in statement")
			}
		}
	}
	return nil
}
