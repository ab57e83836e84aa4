package quick

import (
	"bytes"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

const (
	enableVersioning = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
	denyAlice        = `{"Statement":{"Effect":"Deny","Principal":"*","Action":"s3:GetObject",` +
		`"Resource":"arn:aws:s3:::files/*","Condition":{"StringEquals":{"aws:username":"alice"}}}}`
	secretID = `{"SecretId":"db"}`
)

// sites is a pair of regions, with clients for the root of a shared account whose home is site-a.
type sites struct {
	*cloudtest.Cloud
	t       *testing.T
	a, b    *client
	account string
}

func withSites(t *testing.T, test func(s sites, a, b *client)) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, cloud *cloudtest.Cloud) {
		a, b := cloud.Start(cloudtest.RegionFlags("site-a")...), cloud.Start(cloudtest.RegionFlags("site-b")...)
		account := a.CreateAccount("shared")
		cloud.Pair([]*cloudtest.Node{a}, []*cloudtest.Node{b}, account.ID)
		s := sites{cloud, t, &client{a.ClientOf(account), t, a}, &client{b.ClientOf(account), t, b}, account.ID}
		test(s, s.a, s.b)
	})
}

func (s sites) replicateBuckets() {
	s.a.node.MustCLI("region", "replicate", s.account)
	s.b.node.MustCLI("region", "replicate", s.account)
}

// awaitLosses waits until site-b's status lists exactly these losses of site-a, each given as a regular expression.
func (s sites) awaitLosses(want ...string) {
	s.t.Helper()
	pattern := regexp.MustCompile(`^(\n  ` + strings.Join(want, `.*\n  `) + `.*)$`)
	s.b.eventually(func() error {
		_, list, _ := strings.Cut(s.b.node.MustCLI("region", "status"), "If site-a failed now")
		_, list, _ = strings.Cut(list, "would lose:")
		if want == nil && list == "" || want != nil && pattern.MatchString(list) {
			return nil
		}
		return fmt.Errorf("the status lists these losses, want %q:%s", want, list)
	})
}

func (c *client) awaitError(call tenant.Call, code string) {
	c.t.Helper()
	c.eventually(func() error {
		if reply, err := c.Send(call); err != nil || !strings.Contains(string(reply.Body), code) {
			return errors.Join(err, fmt.Errorf("%s did not fail with %s", call.Name, code))
		}
		return nil
	})
}

func onKey(action, id string) tenant.Call { return api("kms:"+action, `{"KeyId":%q}`, id) }

func (c *client) replicatedKey() string {
	id := c.must(api("kms:CreateKey", `{"MultiRegion":true}`)).Text("KeyId")
	c.must(api("kms:ReplicateKey", `{"KeyId":%q,"ReplicaRegion":"site-b"}`, id))
	return id
}

// encrypt returns the call that decrypts a new ciphertext to "dGVh".
func (c *client) encrypt(id string) tenant.Call {
	blob := c.must(api("kms:Encrypt", `{"KeyId":%q,"Plaintext":"dGVh"}`, id)).Text("CiphertextBlob")
	return api("kms:Decrypt", `{"CiphertextBlob":%q}`, blob)
}

func newSecret(value, more string) tenant.Call {
	return api("secretsmanager:CreateSecret", `{"Name":"db","SecretString":%q,"ClientRequestToken":"%032s"%s}`,
		value, value, more)
}

func putSecret(value string) tenant.Call {
	return api("secretsmanager:PutSecretValue", `{"SecretId":"db","SecretString":%q,"ClientRequestToken":"%032s"}`,
		value, value)
}

func underKey(call tenant.Call, id string) tenant.Call {
	return call.With("x-amz-server-side-encryption", "aws:kms").With("x-amz-server-side-encryption-aws-kms-key-id", id)
}

func TestBucketsReplicateWithTheirRestrictions(t *testing.T) {
	withSites(t, func(s sites, a, b *client) {
		alice := a.createUser(allow("s3:*", "")).Target
		aliceAtB := b.withKeys(alice.Access, alice.Secret, "")
		a.must(s3("PUT", "/files", "").With("x-amz-bucket-object-lock-enabled", "true"))
		a.must(s3("PUT", "/files/1-old", "data"))
		s.awaitLosses("bucket files +its policy and settings", "bucket files +1 object versions: no rule")
		a.node.MustCLI("region", "replicate", s.account)
		s.awaitLosses("bucket files +site-b: Bucket replication is off", "bucket files +1 object")
		s.replicateBuckets()
		aliceAtB.await(s3("GET", "/files", ""), "Key", "1-old")
		a.wantError(s3("GET", "/files?replication", ""), "ReplicationConfigurationNotFoundError")

		// While the new policy cannot arrive, neither may the object.
		b.node.MustCLI("region", "replicate", s.account, "--off")
		a.must(s3("PUT", "/files?policy", denyAlice))
		a.must(s3("PUT", "/files/2-denied", "data"))
		time.Sleep(5 * time.Second)
		b.want(s3("GET", "/files", ""), "Key", "1-old")
		s.replicateBuckets()
		b.await(s3("GET", "/files", ""), "Key", "1-old", "2-denied")
		aliceAtB.wantError(s3("GET", "/files/2-denied", ""), "AccessDenied")

		for name, body := range map[string]string{
			"cors":              "<CORSConfiguration><CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod></CORSRule></CORSConfiguration>",
			"lifecycle":         "<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/><Expiration><Days>9</Days></Expiration></Rule></LifecycleConfiguration>",
			"tagging":           "<Tagging><TagSet><Tag><Key>k</Key><Value>v</Value></Tag></TagSet></Tagging>",
			"publicAccessBlock": "<PublicAccessBlockConfiguration><IgnorePublicAcls>true</IgnorePublicAcls></PublicAccessBlockConfiguration>",
			"ownershipControls": "<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule></OwnershipControls>",
			"encryption":        "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>aws:kms</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>",
			"object-lock":       "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>",
		} {
			a.must(s3("PUT", "/files?"+name, body))
			time.Sleep(time.Second)
			b.wantBody(s3("GET", "/files?"+name, ""), string(a.must(s3("GET", "/files?"+name, ""))))
		}
		const block = "/v20180820/configuration/publicAccessBlock"
		a.must(s3("PUT", block, "<PublicAccessBlockConfiguration><BlockPublicPolicy>true</BlockPublicPolicy></PublicAccessBlockConfiguration>").
			With("x-amz-account-id", s.account))
		b.await(s3("GET", block, "").With("x-amz-account-id", s.account), "BlockPublicPolicy", "true")

		a.must(s3("PUT", "/files/3-default-key", "data"))
		a.must(underKey(s3("PUT", "/files/4-multi-region", "data"), a.replicatedKey()))
		s.awaitLosses()
		a.must(underKey(s3("PUT", "/files/5-single-region", "data"), a.must(api("kms:CreateKey", "{}")).Text("KeyId")))
		s.awaitLosses("key .* single-Region", "bucket files .* 1 failed versions: .*multi-Region")
		b.want(s3("GET", "/files", ""), "Key", "1-old", "2-denied", "3-default-key", "4-multi-region")
		b.wantBody(s3("GET", "/files/4-multi-region", ""), "data")

		a.must(s3("PUT", "/new", ""))
		b.await(s3("GET", "/", ""), "Name", "files", "new")
		a.must(s3("DELETE", "/new", ""))
		b.await(s3("GET", "/", ""), "Name", "files")
		a.want(s3("GET", "/", ""), "Name", "files")
	})
}

func TestPolicyOfALockedBucketKeepsBindingTheRootInItsOwnRegion(t *testing.T) {
	withSites(t, func(s sites, a, b *client) {
		read := s3("GET", "/files/key", "")
		a.must(s3("PUT", "/files", "").With("x-amz-bucket-object-lock-enabled", "true"))
		a.must(s3("PUT", "/files/key", "data"))
		a.must(s3("PUT", "/files?policy", strings.Replace(denyAlice, "StringEquals", "StringNotEquals", 1)))
		s.replicateBuckets()
		b.await(s3("GET", "/files", ""), "Key", "key")
		s.awaitLosses()
		a.wantError(read, "AccessDenied")
		b.wantBody(read, "data")
	})
}

func TestUnrelatedBucketsMergeOnlyByARule(t *testing.T) {
	withSites(t, func(s sites, a, b *client) {
		for _, c := range []*client{a, b} {
			c.must(s3("PUT", "/files", ""))
			c.must(s3("PUT", "/files?versioning", enableVersioning))
		}
		a.must(s3("PUT", "/files?policy", denyAlice))
		s.replicateBuckets()
		s.awaitLosses("bucket files .*different bucket")
		b.wantError(s3("GET", "/files?policy", ""), "NoSuchBucketPolicy")
		putRule := s3("PUT", "/files?replication", "<ReplicationConfiguration><Role>"+
			a.createRole("Service", "s3.amazonaws.com", "s3:*")+
			"</Role><Rule><Status>Enabled</Status><Prefix/><Destination><Bucket>arn:aws:s3:::files</Bucket></Destination></Rule></ReplicationConfiguration>")
		a.createUser(allow("*", `"StringNotEquals":{"aws:RequestedRegion":"site-b"}`)).must(putRule)
		s.awaitLosses("bucket files .*author lacks s3:Put")
		b.wantError(s3("GET", "/files?policy", ""), "NoSuchBucketPolicy")
		a.must(putRule)
		b.await(s3("GET", "/files?policy", ""), "Effect", "Deny")

		a.must(s3("PUT", "/files?encryption",
			"<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>aws:kms</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>"))
		a.must(newSecret("one", ""))
		a.must(api("sqs:CreateQueue", `{"QueueName":"q"}`))
		a.must(api("ec2:CreateVolume", "Size=1&AvailabilityZone=%s",
			a.must(api("ec2:DescribeAvailabilityZones", "")).Text("zoneName")))
		s.awaitLosses("bucket files .*SSE-KMS", "secret db +has no replica",
			"volume .*no snapshot", "regional .*queues 1")
	})
}

func TestMultiRegionKey(t *testing.T) {
	withSites(t, func(s sites, a, b *client) {
		id := a.replicatedKey()
		replicate := api("kms:ReplicateKey", `{"KeyId":%q,"ReplicaRegion":"site-b"}`, id)
		a.wantError(replicate, "AlreadyExistsException")
		alice := a.createUser(allow("kms:*", `"StringEquals":{"kms:MultiRegionKeyType":"PRIMARY"}`))
		b.await(api("iam:ListUserPolicies", "UserName=alice"), "member", "p")
		alice.wantError(replicate, "AccessDeniedException")
		b.want(a.encrypt(id), "Plaintext", "dGVh")
		b.wantError(onKey("RotateKeyOnDemand", id), "UnsupportedOperationException")

		s.Isolate(b.node)
		first := a.must(onKey("DescribeKey", id)).Text("CurrentKeyMaterialId")
		a.must(onKey("RotateKeyOnDemand", id))
		b.want(a.encrypt(id), "KeyMaterialId", first)
		s.Heal()
		a.await(onKey("ListKeyRotations", id), "KeyMaterialState", "CURRENT")
		b.want(a.encrypt(id), "Plaintext", "dGVh")

		swap := api("kms:UpdatePrimaryRegion", `{"KeyId":%q,"PrimaryRegion":"site-b"}`, id)
		alice.wantError(swap, "AccessDeniedException")
		a.must(swap)
		a.want(onKey("DescribeKey", id), "Region", "site-b", "site-a")
		b.must(onKey("EnableKeyRotation", id))
		if got := a.must(onKey("GetKeyRotationStatus", id)); !bytes.Contains(got, []byte(`Enabled":true`)) {
			s.t.Errorf("the replica has %s, want the rotation of its primary key", got)
		}
		b.node.MustCLI("region", "unlock", s.account)
		b.want(onKey("ScheduleKeyDeletion", id), "KeyState", "PendingReplicaDeletion")
		a.want(a.encrypt(id), "Plaintext", "dGVh")
	})
}

func TestSecretReplica(t *testing.T) {
	withSites(t, func(s sites, a, b *client) {
		get, describe := api("secretsmanager:GetSecretValue", secretID), api("secretsmanager:DescribeSecret", secretID)
		force := api("secretsmanager:ReplicateSecretToRegions",
			`{"SecretId":"db","AddReplicaRegions":[{"Region":"site-b"}],"ForceOverwriteReplicaSecret":true}`)
		b.must(newSecret("other", ""))
		arn := a.must(newSecret("one", `,"AddReplicaRegions":[{"Region":"site-b"}]`)).Text("ARN")
		a.await(describe, "Status", "Failed")
		b.want(get, "SecretString", "other")
		a.must(force)
		a.await(describe, "Status", "InSync")
		b.want(get, "ARN", strings.Replace(arn, "site-a", "site-b", 1))
		b.wantError(putSecret("two"), "InvalidParameterException")
		a.wantError(api("secretsmanager:DeleteSecret", secretID), "InvalidParameterException")

		alice := a.createUser(allow("secretsmanager:*", "")).Target
		a.must(api("secretsmanager:PutResourcePolicy", `{"SecretId":"db","ResourcePolicy":%q}`,
			strings.NewReplacer("s3:GetObject", "secretsmanager:*", "arn:aws:s3:::files/*", arn).Replace(denyAlice)))
		a.must(putSecret("two"))
		b.await(get, "SecretString", "two")
		b.withKeys(alice.Access, alice.Secret, "").awaitError(get, "explicit deny")

		a.must(api("secretsmanager:RemoveRegionsFromReplication",
			`{"SecretId":"db","RemoveReplicaRegions":["site-b"]}`))
		b.awaitError(get, "ResourceNotFoundException")
		a.must(force)
		b.await(get, "SecretString", "two")
		s.Isolate(a.node)
		b.must(api("secretsmanager:StopReplicationToReplica", secretID))
		b.must(putSecret("three"))
		a.must(putSecret("four"))
		s.Heal()
		a.await(describe, "Status")
		b.want(get, "SecretString", "three")
	})
}

func TestStackWithRolesIsDeployedInTheSecondary(t *testing.T) {
	withSites(t, func(s sites, a, b *client) {
		deploy := func(c *client, resources string) {
			c.must(api("cloudformation:CreateStack",
				"StackName=app&Capabilities.member.1=CAPABILITY_IAM&TemplateBody=%s",
				url.QueryEscape(`{"Resources":{`+resources+`}}`)))
			time.Sleep(10 * time.Second)
			events := c.must(api("cloudformation:DescribeStackEvents", "StackName=app"))
			if events.Text("ResourceStatus") != "CREATE_COMPLETE" {
				s.t.Fatalf("the stack in %s is not complete: %q", c.node.Region, events.Texts("ResourceStatusReason"))
			}
		}
		deploy(a, `"Key":{"Type":"AWS::KMS::Key","Properties":{"MultiRegion":true}}`)
		key := a.must(api("kms:ListKeys", "{}"))
		deploy(b, `"Role":{"Type":"AWS::IAM::Role","Properties":{"Path":"/standby/","AssumeRolePolicyDocument":
			{"Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"Service":"ec2.amazonaws.com"}}},
			"Policies":[{"PolicyName":"p","PolicyDocument":{"Statement":{"Effect":"Allow","Action":"s3:*","Resource":"*"}}}]}},
			"Profile":{"Type":"AWS::IAM::InstanceProfile","Properties":{"Roles":[{"Ref":"Role"}]}},
			"Secret":{"Type":"AWS::SecretsManager::Secret","Properties":
			{"Name":"db","SecretString":"one","ReplicaRegions":[{"Region":"site-a"}]}},
			"Key":{"Type":"AWS::KMS::ReplicaKey","DeletionPolicy":"Retain","Properties":{
			"PrimaryKeyArn":"`+key.Text("KeyArn")+`","KeyPolicy":{"Statement":
			{"Effect":"Allow","Action":"kms:*","Resource":"*","Principal":{"AWS":"`+s.account+`"}}}}}`)
		a.want(api("iam:ListRoles", ""), "Path", "/standby/")
		a.want(api("secretsmanager:GetSecretValue", secretID), "SecretString", "one")
		b.want(a.encrypt(key.Text("KeyId")), "Plaintext", "dGVh")
		b.must(api("cloudformation:DeleteStack", "StackName=app"))
		b.await(api("cloudformation:DescribeStacks", ""), "StackStatus")
		a.want(api("iam:ListRoles", ""), "Path")
		a.await(api("secretsmanager:ListSecrets", "{}"), "Name")

		profile := api("iam:CreateInstanceProfile", "InstanceProfileName=p")
		b.must(profile)
		b.wantError(profile, "EntityAlreadyExists")
		testutil.Must(s.t, a.node.Stop())
		b.wantError(profile, "ServiceUnavailable")
	})
}

func TestRestoreMovesNoReplicatedResourceBackwards(t *testing.T) {
	for i, name := range []string{"primary", "secondary"} {
		t.Run(name, func(t *testing.T) {
			withSites(t, func(s sites, a, b *client) {
				lost, intact := []*client{a, b}[i], []*client{b, a}[i]
				s.replicateBuckets()
				a.must(s3("PUT", "/files", ""))
				a.must(s3("PUT", "/deleted", ""))
				a.must(newSecret("one", `,"AddReplicaRegions":[{"Region":"site-b"}]`))
				id := a.replicatedKey()
				s.awaitLosses()
				backup := restored(s.Cloud, lost.node)
				a.must(s3("PUT", "/files?policy", denyAlice))
				a.must(s3("DELETE", "/deleted", ""))
				a.must(s3("PUT", "/newer", ""))
				a.must(putSecret("two"))
				a.must(onKey("RotateKeyOnDemand", id))
				rotated := a.encrypt(id)
				s.awaitLosses()

				testutil.Must(s.t, lost.node.Stop())
				lost.node.Data = backup.Data
				testutil.Must(s.t, lost.node.Start())
				lost.Close()
				lost.must(s3("PUT", "/files?versioning", enableVersioning))
				a.must(onKey("RotateKeyOnDemand", id)) // a restored primary reuses the version number
				time.Sleep(35 * time.Second)
				intact.want(s3("GET", "/files?versioning", ""), "Status")
				lost.node.MustCLI("admin", "confirm-original")
				time.Sleep(35 * time.Second)
				s.awaitLosses()
				for _, c := range []*client{a, b} {
					c.want(s3("GET", "/", ""), "Name", "files", "newer")
					c.want(s3("GET", "/files?policy", ""), "Effect", "Deny")
					c.want(s3("GET", "/files?versioning", ""), "Status", "Enabled")
					c.want(api("secretsmanager:GetSecretValue", secretID), "SecretString", "two")
					for _, decrypt := range []tenant.Call{rotated, a.encrypt(id), b.encrypt(id)} {
						c.want(decrypt, "Plaintext", "dGVh")
					}
				}
			})
		})
	}
}

func TestRebuiltRegionGetsItsResourcesBack(t *testing.T) {
	withSites(t, func(s sites, a, b *client) {
		s.replicateBuckets()
		a.must(s3("PUT", "/files", "").With("x-amz-bucket-object-lock-enabled", "true"))
		a.must(s3("PUT", "/files?policy", denyAlice))
		a.must(s3("PUT", "/files/key", "data"))
		a.must(newSecret("one", `,"AddReplicaRegions":[{"Region":"site-b"}]`))
		id, retired := a.replicatedKey(), a.replicatedKey()
		decrypt := a.encrypt(id)
		a.must(api("kms:UpdatePrimaryRegion", `{"KeyId":%q,"PrimaryRegion":"site-b"}`, retired))
		b.node.MustCLI("region", "unlock", s.account)
		b.must(onKey("ScheduleKeyDeletion", retired))
		s.awaitLosses()

		testutil.Must(s.t, a.node.Stop())
		a.node.Data = []string{s.TempDir()}
		testutil.Must(s.t, a.node.Start())
		a.Close()
		b.node.MustCLI("region", "cut")
		s.Pair([]*cloudtest.Node{b.node}, []*cloudtest.Node{a.node}, s.account)
		s.replicateBuckets()
		a.await(s3("GET", "/files", ""), "Key", "key")
		a.want(s3("GET", "/files?policy", ""), "Effect", "Deny")
		a.await(api("secretsmanager:GetSecretValue", secretID), "SecretString", "one")
		b.await(onKey("DescribeKey", retired), "KeyState", "PendingDeletion")
		b.await(onKey("DescribeKey", id), "MultiRegionKeyType", "PRIMARY")
		b.must(api("kms:ReplicateKey", `{"KeyId":%q,"ReplicaRegion":"site-a"}`, id))
		a.want(decrypt, "Plaintext", "dGVh")
	})
}

func TestSecretReplicationHonorsKeyPolicies(t *testing.T) {
	withSites(t, func(s sites, a, b *client) {
		get, describe := api("secretsmanager:GetSecretValue", secretID), api("secretsmanager:DescribeSecret", secretID)
		account := b.node.CreateAccount("lender")
		lender := &client{b.node.ClientOf(account), s.t, b.node}
		policy := func(accounts ...string) string {
			return `{"Statement":{"Effect":"Allow","Action":"kms:*","Resource":"*","Principal":{"AWS":["` +
				strings.Join(accounts, `","`) + `"]}}}`
		}
		key := lender.must(api("kms:CreateKey", `{"Policy":%q}`, policy(account.ID, s.account))).Text("Arn")
		a.must(newSecret("one", `,"AddReplicaRegions":[{"Region":"site-b","KmsKeyId":"`+key+`"}]`))
		b.await(get, "SecretString", "one")

		alice := a.createUser(allow("secretsmanager:*", "")).Target
		b.withKeys(alice.Access, alice.Secret, "").awaitError(
			api("secretsmanager:UpdateSecret", `{"SecretId":"db","KmsKeyId":"alias/aws/secretsmanager"}`),
			"Access to KMS is not allowed")

		lender.must(api("kms:PutKeyPolicy", `{"KeyId":%q,"PolicyName":"default","Policy":%q}`, key, policy(account.ID)))
		a.must(putSecret("two"))
		a.await(describe, "Status", "Failed")
	})
}
