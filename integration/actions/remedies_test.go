package actions

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/core/resource/budget"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Every action of every model is classified, by its verb or else by its name. A remedy frees space or revokes access.
const (
	remedyVerbs = `Cancel Close Deactivate Delete Deregister Detach Disable Disassociate Purge Reject Release Remove
		Reset Retire Revoke Schedule Stop Suspend Terminate Unassign Unlabel Unlock Unsubscribe Untag`
	otherVerbs = `Accept Add Allocate Assign Associate Assume Authorize Bundle Complete Configure Confirm Continue Copy
		Create Decode Decrypt Describe Detect Encrypt Enter Execute Exit Export Filter Generate Get Import Label List
		Lock Lookup Monitor Publish Re Reboot Receive Record Register Request Restore Resume Resync Rollback Rotate Run
		Send Sign Signal Simulate Start Subscribe Tag Test Unmonitor Upload Validate Verify`
	// With these verbs, the subject decides.
	settingVerbs  = `Apply Attach Change Enable Modify Put Replace Set Update`
	remedySubject = `(User|Group|Role|Key|Resource|Retention)Policy$|PolicyVersion|Boundary|PublicAccess|Password$|` +
		`LoginProfile|AccessKey|PublicKey|Credential|SigningCertificate|SecurityGroup(s|Rules)|NetworkAcl|` +
		`(Image|Snapshot|Instance|Queue|Topic)Attribute|(Deletion|Termination|Instance)Protection|DesiredCapacity`
)

func isRemedy(t *testing.T, a action) bool {
	verb := regexp.MustCompile(`^(?:Batch)?([A-Z][a-z]+)`).FindStringSubmatch(a.name)[1]
	switch {
	case slices.Contains(strings.Fields(remedyVerbs), verb):
		return true
	case slices.Contains(strings.Fields(settingVerbs), verb):
		return regexp.MustCompile(remedySubject).MatchString(a.name)
	case !slices.Contains(strings.Fields(otherVerbs), verb):
		t.Errorf("%s has the new verb %s; say in this file whether it frees space or revokes access", a, verb)
	}
	return false
}

func remedies(t *testing.T, services []*service) (all []action) {
	for _, s := range services {
		for _, name := range s.built {
			if a := (action{s, name}); isRemedy(t, a) {
				all = append(all, a)
			}
		}
	}
	return all
}

// The system tier calls these actions on a full disk, but does not have a resource for each.
func TestEveryRemedyMayUseTheReservedSpace(t *testing.T) {
	for _, a := range remedies(t, readServices(t)) {
		if kv.ReserveOf(budget.For(t.Context(), a.name)) == kv.ReserveNone {
			t.Errorf("%s frees space or revokes access, but a full disk would reject it; declare it in package budget", a)
		}
	}
}
