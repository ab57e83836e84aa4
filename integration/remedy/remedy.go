// Package remedy tells tests which actions of the API models free space or revoke access, and so must work on a full
// disk. It must not depend on what the server declares, because tests compare the two.
package remedy

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Every action of every model is classified, by its verb or else by its name.
const (
	remedyVerbs = `Cancel Close Deactivate Delete Deregister Detach Disable Disassociate Purge Reject Release Remove
		Reset Retire Revoke Schedule Stop Suspend Terminate Unassign Unlabel Unlock Unsubscribe Untag`
	otherVerbs = `Accept Add Allocate Assign Associate Assume Authorize Bundle Complete Configure Confirm Continue Copy
		Create Decode Decrypt Describe Detect Encrypt Enter Execute Exit Export Filter Generate Get Import Label List
		Lock Lookup Monitor Publish Re Reboot Receive Record Register Replicate Request Restore Resume Resync Rollback
		Rotate Run Send Sign Signal Simulate Start Subscribe Tag Test Unmonitor Upload Validate Verify`
	// Actions with these verbs qualify only if their name matches remedySubject.
	settingVerbs  = `Apply Attach Change Enable Modify Put Replace Set Update`
	remedySubject = `(User|Group|Role|Key|Resource|Retention)Policy$|PolicyVersion|Boundary|PublicAccess|Password$|` +
		`LoginProfile|AccessKey|PublicKey|Credential|SigningCertificate|SecurityGroup(s|Rules)|NetworkAcl|` +
		`(Image|Snapshot|Instance|Queue|Topic)Attribute|(Deletion|Termination|Instance)Protection|DesiredCapacity`
)

// Is reports whether an action frees space or revokes access. It fails the test for a verb that it does not know.
func Is(t testing.TB, action string) bool {
	verb := regexp.MustCompile(`^(?:Batch)?([A-Z][a-z]+)`).FindStringSubmatch(action)[1]
	switch {
	case slices.Contains(strings.Fields(remedyVerbs), verb):
		return true
	case slices.Contains(strings.Fields(settingVerbs), verb):
		return regexp.MustCompile(remedySubject).MatchString(action)
	case !slices.Contains(strings.Fields(otherVerbs), verb):
		t.Errorf("%s has the new verb %s; say in package remedy whether it frees space or revokes access", action, verb)
	}
	return false
}
