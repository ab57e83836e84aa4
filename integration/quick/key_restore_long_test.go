//go:build long

package quick

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
)

func wantKeyless(c *client, n int) {
	c.t.Helper()
	const problem = " objects are encrypted with a KMS key that no longer exists"
	status := fmt.Sprint(c.node.CLI("status"))
	if n == 0 && strings.Contains(status, problem) || n > 0 && !strings.Contains(status, fmt.Sprint(n, problem)) {
		c.t.Fatalf("the status does not report %d objects without a key:\n%s", n, status)
	}
}

func TestKeyOfADeletedAccountIsReportedAndRestored(t *testing.T) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, cloud *cloudtest.Cloud) {
		node, backups := cloud.Start(), cloud.TempDir()
		keeper, writer := node.CreateAccount("keeper"), node.CreateAccount("writer")
		owner, user := &client{node.ClientOf(keeper), t, node}, &client{node.ClientOf(writer), t, node}
		backUp := func() string {
			id, _, _ := strings.Cut(node.MustCLI("backup", backups, "--keys", "clear"), ":")
			return id
		}
		// The grant is revoked later, so that the account is deleted without a waiting period.
		key := owner.must(api("kms:CreateKey", "{}")).Text("Arn")
		grant := owner.must(api("kms:CreateGrant", `{"KeyId":%q,"GranteePrincipal":"arn:aws:iam::%s:root",
			"Operations":["Decrypt","GenerateDataKey"]}`, key, writer.ID)).Text("GrantId")
		createLockedBucket(user, "/vault", "")
		all := storedObjects{"small": "data", "large": strings.Repeat(rand.Text(), 24_000), "rotated": "later"}
		put := func(name string) {
			user.must(s3("PUT", "/vault/"+name, all[name]).With("x-amz-server-side-encryption", "aws:kms").
				With("x-amz-server-side-encryption-aws-kms-key-id", key))
		}
		put("small")
		put("large")
		beforeRotation := backUp()
		node.MustCLI("admin", "kms", "rotate-key", key)
		put("rotated")
		backUp()

		node.MustCLI("admin", "kms", "disable-key", key)
		node.MustCLI("admin", "scrub")
		wantKeyless(user, 0)
		owner.must(api("kms:RevokeGrant", `{"KeyId":%q,"GrantId":%q}`, key, grant))
		node.MustCLI("admin", "account", "close", keeper.ID)
		node.MustCLI("admin", "account", "delete", keeper.ID, "--yes")
		node.MustCLI("admin", "master-key", "rotate")
		time.Sleep(time.Minute)
		backUp() // lacks the key
		node.MustCLI("admin", "scrub")
		wantKeyless(user, 3)
		wantLosses(user, 0)
		if losses := node.MustCLI("admin", "losses"); !strings.Contains(losses, key) {
			t.Fatalf("the losses do not name the key: %s", losses)
		}

		foreign := cloud.TempDir()
		cloud.Start().MustCLI("backup", foreign, "--keys", "clear")
		out, err := node.CLI("backup", "restore-key", key, "--from", foreign, "--id", "2", "--yes")
		if !strings.Contains(fmt.Sprint(out, err), "not signed by this server") {
			t.Fatalf("another server's backup was not refused: %s, %v", out, err)
		}
		restore := []string{"backup", "restore-key", key, "--from", backups}
		if out, err := node.CLI(restore...); err == nil || !strings.Contains(fmt.Sprint(out, err), writer.ID) {
			t.Fatalf("the preview succeeded, or does not show the grant: %s, %v", out, err)
		}
		out, err = node.CLI(append(restore, "--reset-access")...)
		if shown := fmt.Sprint(out, err); strings.Contains(shown, writer.ID) || !strings.Contains(shown, `"policy"`) {
			t.Fatalf("the preview with --reset-access shows the grant, or no policy: %s", shown)
		}
		user.wantError(s3("GET", "/vault/small", ""), "KMS.NotFoundException")

		node.MustCLI(append(restore, "--yes", "--id", beforeRotation)...)
		wantKeyless(user, 1)
		user.wantError(s3("GET", "/vault/small", ""), "KMS.DisabledException")
		node.MustCLI("admin", "kms", "enable-key", key)
		node.MustCLI(append(restore, "--yes")...)
		wantKeyless(user, 0)
		all.wantHealed(user, "/vault")
		if status, err := node.CLI("status"); err != nil {
			t.Fatalf("the status after the restore is %v:\n%s", err, status)
		}
	})
}
