//go:build long

package backup

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/aureole-cloud/aureole/integration/harness"
)

// TestKilled kills backups and restores at random moments. The last good backup stays good, no server starts on half a restore, and the same command
// run again finishes the work.
func TestKilled(t *testing.T) {
	s := harness.Start(t, harness.Options{Devices: 2})
	fill(t, s)
	before := describe(t, client(t, s))
	place, env := filepath.Join(t.TempDir(), "backups"), []string{passphrase}
	kill := func(after time.Duration, args ...string) {
		t.Helper()
		cmd := command(t, env, args...)
		must(t, cmd.Start())
		time.Sleep(after)
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}
	backup := []string{"backup", place, "--data", s.Data[0], "--rate", "100MiB"}
	_, err := aureole(t, env, backup...)
	must(t, err)
	c := client(t, s)
	for i := range 6 {
		key := fmt.Sprint("more/", i)
		_, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: aws.String("plain"), Key: &key, Body: bytes.NewReader(harness.Bytes(uint64(i), 10<<20))})
		must(t, err)
		kill(time.Duration(rand.IntN(600))*time.Millisecond, backup...)
	}
	_, err = aureole(t, nil, "backup", "verify", place)
	must(t, err)
	first := list(t, nil, place)[0]
	now := describe(t, c)
	_, err = aureole(t, env, backup...)
	must(t, err)
	last := list(t, nil, place)
	noSnapshots(t, s)

	for _, want := range []struct{ id, state string }{{first.ID, before}, {last[len(last)-1].ID, now}} {
		to := folders(t, 2)
		restore := []string{"restore", place, "--id", want.id, "--data", to[0], "--data", to[1]}
		for range 4 {
			kill(time.Duration(50+rand.IntN(600))*time.Millisecond, restore...)
			if _, err := os.Stat(filepath.Join(to[0], "aureole-restore.json")); err != nil {
				continue // not begun, or done
			}
			out, err := aureole(t, nil, "serve", "--data", to[0], "--listen", "127.0.0.1:0", "--admin-listen", "off")
			if exitCode(err) != 4 || !strings.Contains(out, "restore again") {
				t.Errorf("a server on half a restore: %v", err)
			}
		}
		if _, err := aureole(t, env, restore...); err != nil && !strings.Contains(err.Error(), "not empty") {
			t.Fatal(err)
		}
		restart(t, s, to...)
		same(t, want.state, describe(t, client(t, s)))
	}
}
