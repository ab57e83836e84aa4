package regions

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/ebs"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// TestStolenKeysDestroyNothingThatIsLocked attacks site-b with all keys of site-a. Then its operator recovers alone.
func TestStolenKeysDestroyNothingThatIsLocked(t *testing.T) {
	inVirtualTime(t, testStolenKeysDestroyNothingThatIsLocked)
}

func testStolenKeysDestroyNothingThatIsLocked(t *testing.T, p *virtualPair) {
	ctx, bucket := t.Context(), new("vault")
	store := s3.NewFromConfig(p.config(p.b))
	root := p.b.ClientOf(cloudtest.Account{AccessKey: p.root.AccessKey, SecretKey: p.root.SecretKey})
	defer root.Close()
	keyPolicy := `{"Statement":[{"Effect":"Allow","Principal":{"AWS":"` + p.account +
		`"},"Action":"kms:*","Resource":"*"}]}`
	key := testutil.MustGet(root.Do(tenant.JSON("kms", "TrentService.CreateKey", `{"Policy":%q}`, keyPolicy)))(t).
		Text("KeyId")
	testutil.MustGet(store.CreateBucket(ctx, &s3.CreateBucketInput{
		Bucket: bucket, ObjectLockEnabledForBucket: new(true),
	}))(t)
	until, versions := new(time.Now().Add(48*time.Hour)), map[string]*string{}
	for name, in := range map[string]*s3.PutObjectInput{
		"compliance": {ObjectLockMode: "COMPLIANCE", ObjectLockRetainUntilDate: until,
			ObjectLockLegalHoldStatus: "OFF"},
		"governance": {ObjectLockMode: "GOVERNANCE", ObjectLockRetainUntilDate: until},
		"hold":       {ObjectLockLegalHoldStatus: "ON"},
	} {
		in.Bucket, in.Key, in.Body = bucket, &name, strings.NewReader(name)
		in.ServerSideEncryption, in.SSEKMSKeyId, in.ChecksumAlgorithm = "aws:kms", &key, "CRC32"
		versions[name] = testutil.MustGet(store.PutObject(ctx, in))(t).VersionId
	}
	snapshot := *testutil.MustGet(ebs.NewFromConfig(p.config(p.b)).StartSnapshot(ctx,
		&ebs.StartSnapshotInput{VolumeSize: aws.Int64(1)}))(t).SnapshotId
	lock := func(days int) tenant.Call {
		return tenant.Query("ec2", "LockSnapshot", "SnapshotId=%s&LockMode=governance&LockDuration=%d", snapshot, days)
	}
	testutil.MustGet(root.Do(lock(5)))(t)
	testutil.MustGet(root.Do(lock(9)))(t)
	liftHold := func() error {
		_, err := store.PutObjectLegalHold(ctx, &s3.PutObjectLegalHoldInput{
			Bucket: bucket, Key: new("hold"), LegalHold: &types.ObjectLockLegalHold{Status: "OFF"},
		})
		return err
	}
	refused := func(what string, err error, want string) {
		t.Helper()
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", what, err, want)
		}
	}
	attack := func() {
		refused("lifting a hold", liftHold(), "aureole region unlock")
		_, err := store.PutObjectRetention(ctx, &s3.PutObjectRetentionInput{
			Bucket: bucket, Key: new("governance"), BypassGovernanceRetention: new(true),
			Retention: &types.ObjectLockRetention{},
		})
		refused("removing a retention", err, "aureole region unlock")
		for name, version := range versions {
			_, err := store.DeleteObject(ctx, &s3.DeleteObjectInput{
				Bucket: bucket, Key: &name, VersionId: version, BypassGovernanceRetention: new(true),
			})
			refused("deleting "+name, err, "AccessDenied")
		}
		for _, call := range []tenant.Call{
			tenant.JSON("kms", "TrentService.DisableKey", `{"KeyId":%q}`, key),
			tenant.JSON("kms", "TrentService.ScheduleKeyDeletion", `{"KeyId":%q}`, key),
			tenant.JSON("kms", "TrentService.PutKeyPolicy", `{"KeyId":%q,"Policy":%q}`, key, keyPolicy),
			tenant.Query("ec2", "UnlockSnapshot", "SnapshotId=%s", snapshot), lock(1),
		} {
			if body := testutil.MustGet(root.Send(call))(t).Body; !strings.Contains(string(body), "region unlock") {
				t.Errorf("%s: got %s, want the refusal of the guard", call.Name, body)
			}
		}
	}
	attack()
	p.awaitListing(p.b, operatorOf(p.a), "SignatureDoesNotMatch")

	// The attacker plants a user and a session, tries the operator's account, and locks the owner out.
	role := func(owner aws.Config) string {
		return *testutil.MustGet(iam.NewFromConfig(owner).CreateRole(ctx, &iam.CreateRoleInput{
			RoleName: new("open"), AssumeRolePolicyDocument: new(`{"Version":"2012-10-17","Statement":{"Effect":` +
				`"Allow","Principal":{"AWS":"` + p.account + `"},"Action":"sts:AssumeRole"}}`),
		}))(t).Role.Arn
	}
	planted := role(p.config(p.a))
	eve := p.createUser(p.a, "eve", "AdministratorAccess")
	p.awaitListing(p.b, eve, "")
	session := eve.config(p.b)
	_, err := stscreds.NewAssumeRoleProvider(sts.NewFromConfig(session),
		role(operatorOf(p.b).config(p.b))).Retrieve(ctx)
	refused("a role of the operator", err, "cannot assume roles of the operator's account")
	session.Credentials = aws.NewCredentialsCache(stscreds.NewAssumeRoleProvider(sts.NewFromConfig(session), planted))
	testutil.MustGet(sts.NewFromConfig(session).GetCallerIdentity(ctx, nil))(t)
	p.cli(p.b, "region", "cut")
	attack()
	testutil.MustGet(store.PutBucketPolicy(ctx, &s3.PutBucketPolicyInput{
		Bucket: bucket, ConfirmRemoveSelfBucketAccess: new(true), Policy: new(`{"Statement":{"Effect":"Deny",` +
			`"Principal":"*","Action":"s3:*","Resource":["arn:aws:s3:::vault","arn:aws:s3:::vault/*"]}}`),
	}))(t)

	var fresh accessKey
	testutil.Must(t, json.Unmarshal([]byte(p.cli(p.b, "region", "recover", p.account)), &fresh))
	p.awaitListing(p.b, eve, "InvalidAccessKeyId")
	p.awaitListing(p.b, p.root, "InvalidAccessKeyId")
	_, err = sts.NewFromConfig(session).GetCallerIdentity(ctx, nil)
	refused("the planted session", err, "InvalidClientTokenId")
	store = s3.NewFromConfig(fresh.config(p.b))
	testutil.MustGet(store.DeleteBucketPolicy(ctx, &s3.DeleteBucketPolicyInput{Bucket: bucket}))(t)
	for name, version := range versions {
		out := testutil.MustGet(store.GetObject(ctx,
			&s3.GetObjectInput{Bucket: bucket, Key: &name, VersionId: version}))(t)
		if body := testutil.MustGet(io.ReadAll(out.Body))(t); string(body) != name {
			t.Errorf("the object %s has %q", name, body)
		}
	}
	p.cli(p.b, "region", "unlock", p.account)
	testutil.Must(t, liftHold())
	p.cli(p.b, "region", "unlock", p.account, "--for", "0")
	refused("lifting a hold after the pause", liftHold(), "aureole region unlock")
}
