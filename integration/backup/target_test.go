//go:build long

package backup

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// The test runs the blocks of the how-to, and between them what its text says about pgBackRest.
func TestBackupBucketSurvivesTheThiefOfItsKey(t *testing.T) {
	s, dir, db := harness.Start(t, harness.Options{TLS: true}), t.TempDir(), harness.StartPostgres(t)
	defer db.Destroy()
	testutil.Must(t, os.Symlink(testutil.MustGet(harness.Build())(t), filepath.Join(dir, "aureole")))
	run := func(script string) string {
		return harness.Run(t, harness.Command{
			Path: "bash", Args: []string{"-ec", "unset AWS_CA_BUNDLE\n" + script}, Dir: dir,
			Env: append(s.AWSEnv(), "PATH="+dir+":"+os.Getenv("PATH"), "SSL_CERT_FILE="+s.CAFile,
				"RESTIC_PASSWORD=keep-this-somewhere-else"),
		})
	}
	configure := func(file string) {
		lines := ""
		for _, m := range regexp.MustCompile(`PGBACKREST_(\w+)='(.*)'`).FindAllStringSubmatch(run("cat "+file), -1) {
			lines += strings.ToLower(strings.ReplaceAll(m[1], "_", "-")) + "=" + m[2] + "\n"
		}
		db.Configure(lines)
	}
	page := string(testutil.MustGet(os.ReadFile("../../docs/how-to/backup-target.md"))(t))
	blocks := regexp.MustCompile("(?ms)^```sh\n(.*?)^```").FindAllStringSubmatch(page, -1)
	run(blocks[0][1] + blocks[1][1])
	configure("vault.env")
	db.Backrest("stanza-create")
	db.SQL("CREATE TABLE letters AS SELECT generate_series(1, 1000)")
	db.Backrest("backup")
	db.Destroy()

	const worse = `test -z "$(. ./vault.env; rclone ls backup:vault)"
		(. ./vault.env; echo ransom | rclone rcat backup:vault/restic/config)
		(. ./vault.env; rclone backend cleanup-hidden backup:vault 2>&1 | grep AccessDenied)
	`
	if out := run(blocks[2][1] + worse + blocks[3][1]); !strings.Contains(out, "the only copy") {
		t.Errorf("the restore printed %q, want the letter", out)
	}
	configure("rescued.env")
	db.Restore()
	if db.SQL("SELECT count(*) FROM letters") != "1000" {
		t.Error("the restored table does not have its 1000 rows")
	}
}
