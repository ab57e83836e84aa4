package minio

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/cmd/internal/migrate"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

const (
	maxIdentities = 50_000   // in one file
	maxInherited  = 32 << 20 // bytes of the policies that all service accounts copy from their parents
	userName      = "${aws:username}"
	userID        = "${aws:userid}" // the same as userName in MinIO
	allOfS3       = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:*","Resource":"*"}]}`
)

// callerCondition matches the conditions on keys that differ between a service account and the user that it becomes.
var callerCondition = regexp.MustCompile(`(?i)"aws:username"|aws:principaltype`)

// record is an entry in any file of MinIO's export-iam archive except policies.json. Each file uses a subset of the
// fields.
type record struct {
	SecretKey, Status string
	Members           []string // members of a group
	Policy            string   // comma-separated policy names of a user or group mapping

	Parent        string // parent of a service account
	SessionPolicy json.RawMessage
	Expiration    time.Time
}

func (r record) disabled() bool { return r.Status == "disabled" || r.Status == "off" }

// translation holds the state of one Identities call.
type translation struct {
	migrate.Identities
	run       *migrate.Run
	originals map[string]json.RawMessage // policies
	used      map[string]bool            // policies that were translated or reported
	users     map[string]migrate.User
	inherited int // see maxInherited
}

// Identities translates the files of MinIO's export-iam archive, keyed by base name. MinIO's root, which is in no file,
// becomes a user with all permissions in S3, unless rootUser is empty. Each service account becomes a user too.
func Identities(run *migrate.Run, files map[string][]byte, rootUser, rootPassword string) *migrate.Identities {
	t := &translation{run: run, originals: builtInPolicies(), used: map[string]bool{}, users: map[string]migrate.User{}}
	t.Policies, t.Groups = map[string]string{}, map[string][]string{}
	var users, accounts, groups, ofUsers, ofGroups, external map[string]record
	var policies map[string]json.RawMessage
	unknownRights := false
	for name, into := range map[string]any{
		"users.json": &users, "svcaccts.json": &accounts, "groups.json": &groups, "policies.json": &policies,
		"user_mappings.json": &ofUsers, "group_mappings.json": &ofGroups, "stsuser_mappings.json": &external,
	} {
		if err := decodeFile(files[name], into); err != nil {
			run.Skip("file", name, err.Error())
			t.Partial = true
			// An unreadable list of users only omits those users. Any other file could hide a Deny.
			if into == &users || into == &accounts || into == &external {
				clear(*into.(*map[string]record))
			} else {
				unknownRights = true
			}
		}
	}
	if unknownRights {
		run.Skip("users", "all", "their permissions are unknown, because a file could not be read")
		return &t.Identities
	}
	for name, document := range policies {
		_, builtIn := t.originals[name]
		t.originals[name] = document
		// Built-in policies are copied only if something uses them.
		if !builtIn {
			t.usePolicy(name)
		}
	}
	for name, u := range users {
		t.users[name] = migrate.User{
			Name: name, AccessKey: name, SecretKey: u.SecretKey, Disabled: u.disabled(),
			Policies: t.mapped(ofUsers[name]),
		}
	}
	for _, difference := range []string{
		"a key that begins with a slash is another key here; MinIO has stored /k as k",
		`a client that names a KMS key needs it here: "aureole admin kms create-key --alias NAME"`,
		"a read of a missing key gets 403 instead of 404 without s3:ListBucket",
	} {
		run.Note("behaviour", "for all clients", difference)
	}
	t.addGroups(groups, ofGroups)
	for name := range external {
		run.Skip("user", name, "belongs to LDAP or OpenID; give the user a role")
	}
	// Add a root user, unless the given keys belong to an administrator who is already in the export.
	if rootUser != "" && users[rootUser].SecretKey+accounts[rootUser].SecretKey == "" && !t.Partial {
		t.users[rootUser] = migrate.User{
			Name: rootUser, AccessKey: rootUser, SecretKey: rootPassword, Inline: map[string]string{"root": allOfS3},
		}
		run.Note("user", rootUser, "was MinIO's root, and has full S3 access in the account; delete the key when no "+
			"client needs it, and at once if its password is weak")
	}
	t.Users = slices.Collect(maps.Values(t.users))
	for _, key := range slices.Sorted(maps.Keys(accounts)) {
		if err := t.addServiceAccount(key, accounts[key]); err != nil {
			run.Skip("service account", key, err.Error())
			t.Skipped = append(t.Skipped, key)
		}
	}
	slices.SortFunc(t.Users, func(a, b migrate.User) int { return cmp.Compare(a.Name, b.Name) })
	return &t.Identities
}

// decodeFile decodes an exported JSON file. Its errors never quote the input, which contains secrets.
func decodeFile(data []byte, into any) error {
	if bytes.Count(data, []byte(",")) > 10*maxIdentities {
		return errors.New("the file has too many entries")
	}
	if len(data) > 0 && json.Unmarshal(data, into) != nil {
		return errors.New("the file is not the expected JSON")
	}
	return nil
}

func (t *translation) usePolicy(name string) {
	if t.used[name] {
		return
	}
	t.used[name] = true
	document, notes, err := translatePolicy(t.originals[name], false)
	if t.originals[name] == nil {
		err = errors.New("is attached, but the source does not have it")
	} else if len(document) > iam.MaxManagedBytes { // checked here so that a dry run reports it too
		err = fmt.Errorf("its translation has more than %d bytes; split the policy", iam.MaxManagedBytes)
	}
	if err != nil {
		t.run.Skip("policy", name, err.Error())
		return
	}
	for _, note := range notes {
		t.run.Note("policy", name, note)
	}
	t.Policies[name] = cmp.Or(document, noPermissions)
}

// mapped returns the policies of a mapping.
func (t *translation) mapped(mapping record) (names []string) {
	for name := range strings.SplitSeq(mapping.Policy, ",") {
		if name = strings.TrimSpace(name); name != "" {
			t.usePolicy(name)
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (t *translation) addGroups(groups, mappings map[string]record) {
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		t.Groups[name] = t.mapped(mappings[name])
		if groups[name].disabled() {
			t.Groups[name] = nil
			t.run.Note("group", name, "is disabled, so it has no policies, and its members have no active keys")
		}
		for _, member := range groups[name].Members {
			if u, ok := t.users[member]; ok {
				u.Groups = append(u.Groups, name)
				u.Disabled = u.Disabled || groups[name].disabled() // MinIO then ignores their own policies too
				t.users[member] = u
			}
		}
	}
	for name := range mappings {
		if _, ok := groups[name]; !ok {
			t.run.Skip("group", name, "belongs to LDAP or OpenID; give its members a role")
		}
	}
}

// addServiceAccount adds a user with the permissions of the parent. A policy of the service account can only restrict
// these permissions, which is what a permissions boundary does.
func (t *translation) addServiceAccount(key string, a record) error {
	parent, ok := t.users[a.Parent]
	if !ok {
		return fmt.Errorf("its parent %s is neither a user of MinIO nor the root whose keys were given", a.Parent)
	}
	if err := iam.CheckUserName(a.Parent); err != nil {
		return errors.New("IAM does not allow the name of its parent")
	}
	if len(parent.Groups) > iam.MaxGroupsOfUser || len(parent.Policies) > iam.MaxAttachedPolicies {
		return errors.New("its parent has more groups or policies than IAM allows")
	}
	u := parent
	u.Name, u.AccessKey, u.SecretKey, u.Disabled = key, key, a.SecretKey, a.disabled() || parent.Disabled
	u.Inline = map[string]string{}
	maps.Copy(u.Inline, parent.Inline)
	all := slices.Clone(parent.Policies)
	for _, group := range parent.Groups {
		all = append(all, t.Groups[group]...)
	}
	if callerCondition.Match(a.SessionPolicy) ||
		slices.ContainsFunc(all, func(name string) bool { return callerCondition.MatchString(t.Policies[name]) }) {
		return errors.New("a policy has a condition on the name or the type of the caller, which change in the target")
	}
	// For a service account, MinIO expands ${aws:username} to the parent's name.
	asParent := strings.NewReplacer(userName, a.Parent, userID, a.Parent)
	if slices.ContainsFunc(all, func(name string) bool { return strings.Contains(t.Policies[name], userName) }) {
		u.Groups, u.Policies = nil, nil
		size := 0
		for _, name := range all {
			u.Inline["policy-"+name] = asParent.Replace(t.Policies[name])
			if size += len(u.Inline["policy-"+name]); t.Policies[name] == "" || size > iam.MaxPolicyBytes {
				return fmt.Errorf("needs the policy %s, which was skipped or is too large", name)
			}
		}
		if t.inherited += size; t.inherited > maxInherited {
			return errors.New("the policies of all service accounts together are too large")
		}
	}
	var own struct {
		Version   string // with a version, a policy without statements allows nothing
		Statement []struct{}
	}
	// Only an absent or entirely empty policy leaves the parent's permissions unrestricted.
	if len(a.SessionPolicy) > 0 &&
		(json.Unmarshal(a.SessionPolicy, &own) != nil || own.Version != "" || len(own.Statement) > 0) {
		if u.Boundary = "service-account-" + key; t.used[u.Boundary] {
			return fmt.Errorf("the name of its policy, %s, is taken", u.Boundary)
		}
		t.originals[u.Boundary] = []byte(asParent.Replace(string(a.SessionPolicy)))
		t.usePolicy(u.Boundary)
	}
	if a.Expiration.Unix() > 0 {
		u.Inline["expiration"] = `{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Action":"*","Resource":"*",` +
			`"Condition":{"DateGreaterThan":{"aws:CurrentTime":"` + a.Expiration.UTC().Format(time.RFC3339) + `"}}}]}`
	}
	t.Users = append(t.Users, u)
	return nil
}
