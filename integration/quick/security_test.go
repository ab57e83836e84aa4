package quick

import (
	"time"
)

func policyGrantsAccessUntilDeadline(c *client) {
	c.must(s3("PUT", "/files", ""))
	c.must(s3("PUT", "/files/key", "data"))
	alice := c.createUser(allow("s3:GetObject", `"DateLessThan":{"aws:CurrentTime":"`+timestamp(time.Minute)+`"}`))
	get := s3("GET", "/files/key", "")
	alice.wantError(s3("DELETE", "/files/key", ""), "AccessDenied")
	alice.wantBody(get, "data")
	time.Sleep(time.Minute)
	alice.wantError(get, "AccessDenied")
	c.must(api("iam:DeleteAccessKey", "UserName=alice&AccessKeyId=%s", alice.Target.Access))
	alice.wantError(get, "InvalidAccessKeyId")
}

// assumeRole returns a client with a session of 15 minutes.
func (c *client) assumeRole(arn string) *client {
	alice := c.createUser(allow("sts:AssumeRole", ""))
	return c.as(alice.must(api("sts:AssumeRole", "RoleArn=%s&RoleSessionName=test&DurationSeconds=900", arn)))
}

func sessionExpires(c *client) {
	session := c.assumeRole(c.createRole("AWS", c.accountID(), "s3:ListAllMyBuckets"))
	time.Sleep(899 * time.Second)
	session.must(s3("GET", "/", ""))
	time.Sleep(2 * time.Second)
	session.wantError(s3("GET", "/", ""), "ExpiredToken")
}

func signOutRevokesSession(c *client) {
	alice := c.createUser(allow("s3:ListAllMyBuckets", ""))
	keys := alice.must(post("signin", "/_aureole/signin/access-key", "{}"))
	session := c.withKeys(keys.Text("accessKeyId"), keys.Text("secretAccessKey"), keys.Text("sessionToken"))
	session.must(s3("GET", "/", ""))
	session.must(post("signin", "/_aureole/signin/sign-out", "{}"))
	session.wantError(s3("GET", "/", ""), "InvalidToken")
	alice.must(s3("GET", "/", ""))
}

func closedAccountLosesAccess(c *client) {
	id := c.must(api("organizations:CreateAccount", `{"AccountName":"team","Email":"team@example.com"}`)).
		Text("AccountId")
	member := c.assumeRole("arn:aws:iam::" + id + ":role/OrganizationAccountAccessRole")
	member.must(s3("PUT", "/team", ""))
	c.wantError(s3("GET", "/team", ""), "AccessDenied")
	c.must(api("organizations:CloseAccount", `{"AccountId":%q}`, id))
	member.wantError(s3("GET", "/team", ""), "InvalidToken")
}

func disabledKeyLocksObject(c *client) {
	key := c.must(api("kms:CreateKey", "{}")).Text("KeyId")
	c.must(s3("PUT", "/files", ""))
	c.must(s3("PUT", "/files/key", "secret").With(
		"X-Amz-Server-Side-Encryption", "aws:kms", "X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id", key))
	c.must(api("kms:DisableKey", `{"KeyId":%q}`, key))
	c.wantError(s3("GET", "/files/key", ""), "KMS.DisabledException")
	c.must(api("kms:EnableKey", `{"KeyId":%q}`, key))
	c.wantBody(s3("GET", "/files/key", ""), "secret")
}

func secretKeepsPreviousVersionAndIsRestored(c *client) {
	c.must(api("secretsmanager:CreateSecret", `{"Name":"db","SecretString":"old","ClientRequestToken":"%032d"}`, 1))
	c.must(api("secretsmanager:PutSecretValue", `{"SecretId":"db","SecretString":"new","ClientRequestToken":"%032d"}`, 2))
	get := api("secretsmanager:GetSecretValue", `{"SecretId":"db"}`)
	c.must(api("secretsmanager:DeleteSecret", `{"SecretId":"db"}`))
	c.wantError(get, "InvalidRequestException")
	c.must(api("secretsmanager:RestoreSecret", `{"SecretId":"db"}`))
	c.want(get, "SecretString", "new")
	c.want(api("secretsmanager:GetSecretValue", `{"SecretId":"db","VersionStage":"AWSPREVIOUS"}`),
		"SecretString", "old")
}

func secureParameterSurvivesKeyRotation(c *client) {
	c.must(api("ssm:PutParameter", `{"Name":"/app/password","Value":"old","Type":"SecureString"}`))
	c.must(api("ssm:PutParameter", `{"Name":"/app/password","Value":"new","Overwrite":true}`))
	c.node.MustCLI("admin", "master-key", "rotate")
	c.want(api("ssm:GetParameterHistory", `{"Name":"/app/password","WithDecryption":true}`), "Value", "old", "new")
	if c.must(api("ssm:GetParameter", `{"Name":"/app/password"}`)).Text("Value") == "new" {
		c.t.Error("GetParameter returned the plaintext without WithDecryption")
	}
}
