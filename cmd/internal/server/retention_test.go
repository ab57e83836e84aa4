package server_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func keyPolicy(accounts ...string) string {
	return `{"Statement":{"Effect":"Allow","Principal":{"AWS":["` + strings.Join(accounts, `","`) +
		`"]},"Action":"kms:*","Resource":"*"}}`
}

func lockFor(mode string, days int) []string {
	until := time.Now().UTC().AddDate(0, 0, days).Format(time.RFC3339)
	return []string{"x-amz-object-lock-mode", mode, "x-amz-object-lock-retain-until-date", until}
}

// deleteAccount closes and deletes an account, and waits until it is gone or retained.
func (s *cloud) deleteAccount(account string, keyDays int) (d adminapi.Deletion) {
	s.t.Helper()
	s.setClosed(account, true)
	testutil.Must(s.t, s.admin.DeleteAccount(s.t.Context(), account, keyDays))
	testutil.Eventually(s.t, "the deletion ends", func() bool {
		d = testutil.MustGet(s.admin.AccountDeletion(s.t.Context(), account))(s.t)
		return d.Done || d.Retained
	})
	return d
}

func (r *resident) wantObject(path, want string) {
	r.t.Helper()
	if got := r.must(tenant.REST("s3", "GET", path, nil)); string(got) != want {
		r.t.Errorf("%s has %q, want %q", path, got, want)
	}
}

func TestAccountDeletionKeepsOnlyLockedData(t *testing.T) {
	inVirtualTime(t, testAccountDeletionKeepsOnlyLockedData)
}

func testAccountDeletionKeepsOnlyLockedData(t *testing.T, s *cloud) {
	r := s.newResident("A", 1)
	r.useEveryService()
	locked := r.completedSnapshot()
	r.ec2("LockSnapshot", "SnapshotId=%s&LockMode=compliance&LockDuration=1", locked)
	r.put("/vault", "", "x-amz-bucket-object-lock-enabled", "true")
	r.put("/vault/k", "older", lockFor("GOVERNANCE", 9)...)
	r.put("/vault/k", "locked", append(lockFor("COMPLIANCE", 9), "x-amz-server-side-encryption", "aws:kms")...)
	r.put("/vault/k", "newer")
	r.put("/vault/other", "unlocked")
	r.must(tenant.REST("s3", "POST", "/vault/unfinished?uploads", nil))

	for range 2 { // the server repeats the deletion daily
		if d := s.deleteAccount(r.Account, 0); d.Waiting != "buckets with locks, snapshots with locks" {
			t.Fatalf("the deletion ended with %+v, want buckets and snapshots to be retained", d)
		}
	}
	left := testutil.MustGet(s.admin.AccountInventory(t.Context(), r.Account))(t).Resources
	maps.DeleteFunc(left, func(kind string, _ int64) bool {
		return strings.HasPrefix(kind, "iam-") || kind == "kms-keys" || kind == "record-bytes"
	})
	if want := map[string]int64{"buckets": 1, "objects": 1, "bytes": 6, "snapshots": 1}; !maps.Equal(left, want) {
		t.Errorf("the retained account has %v, want %v", left, want)
	}
	s.setClosed(r.Account, false)
	r.wantObject("/vault/k", "locked")
	r.ec2("CreateVolume", "SnapshotId=%s&AvailabilityZone=us-east-1a", locked)
	r.ec2("CreateVpc", "CidrBlock=10.1.0.0/16")
}

func TestRetainedAccountIsDeletedAfterItsLegalHoldIsReleased(t *testing.T) {
	inVirtualTime(t, testRetainedAccountIsDeletedAfterItsLegalHoldIsReleased)
}

func testRetainedAccountIsDeletedAfterItsLegalHoldIsReleased(t *testing.T, s *cloud) {
	r := s.newResident("A", 0)
	r.put("/vault", "", "x-amz-bucket-object-lock-enabled", "true")
	r.put("/vault/k", "held", "x-amz-object-lock-legal-hold", "ON")
	if d := s.deleteAccount(r.Account, 0); !d.Retained {
		t.Fatalf("the deletion ended with %+v, want the account to be retained", d)
	}
	s.setClosed(r.Account, false)
	r.put("/vault/k?legal-hold", "<LegalHold><Status>OFF</Status></LegalHold>")
	if d := s.deleteAccount(r.Account, 0); !d.Done {
		t.Errorf("without the hold, the deletion ended with %+v", d)
	}
}

func TestSharedKeysNeedConsentAndOutlastAccountDeletion(t *testing.T) {
	inVirtualTime(t, testSharedKeysNeedConsentAndOutlastAccountDeletion)
}

func testSharedKeysNeedConsentAndOutlastAccountDeletion(t *testing.T, s *cloud) {
	owner, user := s.newResident("A", 0), s.newResident("B", 0)
	newKey := func(accounts ...string) string {
		create := tenant.JSON("kms", "TrentService.CreateKey", `{"Policy":%q}`, keyPolicy(accounts...))
		return owner.must(create).Text("Arn")
	}
	byPolicy, byGrant, private := newKey(owner.Account, user.Account), newKey(owner.Account), newKey(owner.Account)
	for key, account := range map[string]string{byGrant: user.Account, private: owner.Account} {
		owner.must(tenant.JSON("kms", "TrentService.CreateGrant",
			`{"KeyId":%q,"GranteePrincipal":"arn:aws:iam::%s:root","Operations":["Decrypt"]}`, key, account))
	}
	const path = "/vault/k"
	user.put("/vault", "")
	user.put(path, "data", "x-amz-server-side-encryption", "aws:kms",
		"x-amz-server-side-encryption-aws-kms-key-id", byPolicy)

	s.setClosed(owner.Account, true)
	s.wantNoDeletion(owner.Account, "--delete-shared-keys-after")
	got := testutil.MustGet(s.admin.AccountInventory(t.Context(), owner.Account))(t).SharedKeys
	if len(got) != 2 || !slices.Contains(got, byPolicy) || !slices.Contains(got, byGrant) {
		t.Errorf("the preview names the keys %v, want %s and %s", got, byPolicy, byGrant)
	}
	if d := s.deleteAccount(owner.Account, 7); !d.Retained {
		t.Fatalf("the deletion ended with %+v, want the account to be retained", d)
	}
	s.setClosed(owner.Account, false)
	user.wantObject(path, "data")
}

func TestRetentionQuotaLimitsOnlyNewComplianceLocks(t *testing.T) {
	s := startCloud(t, settings(t.TempDir()))
	r := s.newResident("A", 0)
	retention := func(lock []string) string {
		return fmt.Sprintf("<Retention><Mode>%s</Mode><RetainUntilDate>%s</RetainUntilDate></Retention>", lock[1], lock[3])
	}
	const byDefault = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>" +
		"<Mode>COMPLIANCE</Mode><Days>%d</Days></DefaultRetention></Rule></ObjectLockConfiguration>"
	old := lockFor("COMPLIANCE", 100)
	r.put("/vault", "", "x-amz-bucket-object-lock-enabled", "true")
	r.put("/vault/old", "x", old...)
	r.put("/vault?object-lock", fmt.Sprintf(byDefault, 100))
	s.setQuota(r, "retention-days", 30)

	for _, call := range []tenant.Call{
		putCall("/vault/new", "x"),
		putCall("/vault/new", "x", lockFor("COMPLIANCE", 31)...),
		putCall("/vault/new", "x", lockFor("COMPLIANCE", 1000*365)...),
		putCall("/vault/old?retention", retention(lockFor("COMPLIANCE", 101))),
		putCall("/vault?object-lock", fmt.Sprintf(byDefault, 31)),
	} {
		r.wantError(call, 403, "QuotaExceeded")
	}
	const lockSnapshot = "SnapshotId=%s&LockMode=compliance&LockDuration=%d"
	r.wantError(tenant.Query("ec2", "LockSnapshot", lockSnapshot, r.Snapshot, 31), 400, "ResourceLimitExceeded")

	r.ec2("LockSnapshot", lockSnapshot, r.Snapshot, 30)
	r.put("/vault/old?retention", retention(old))
	r.put("/vault/new", "x", lockFor("COMPLIANCE", 30)...)
	r.put("/vault/new", "x", lockFor("GOVERNANCE", 31)...)
	r.put("/vault?object-lock", fmt.Sprintf(byDefault, 30))
	r.put("/vault/new", "x")
}
