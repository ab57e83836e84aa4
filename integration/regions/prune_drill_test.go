//go:build long

package regions

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

var disasters = flag.Uint64("drill.disasters", 1, "how often the primary region is destroyed under restic and kopia")

// backupTool has the command lines of a backup program, with $VARIABLES.
type backupTool struct{ name, create, backUp, idPattern, forget, prune, connect, restore string }

func backupTools() []backupTool {
	const kopiaBucket = " s3 --bucket data --prefix kopia/ --endpoint $HOST --disable-tls"
	return []backupTool{{
		name: "restic", create: "init", backUp: "backup .", idPattern: `snapshot (\w+) saved`, forget: "forget $ID",
		prune: "prune --max-unused 0", connect: "unlock --remove-all", restore: "restore $ID --target .",
	}, {
		name: "kopia", create: "repository create" + kopiaBucket, backUp: "snapshot create . --pin keep",
		idPattern: `and ID (\w+)`, forget: "snapshot delete $ID --delete",
		prune:   "maintenance run --full --safety none",
		connect: "repository connect" + kopiaBucket, restore: "snapshot restore $ID .",
	}}
}

// repository is a client machine, with what its tool has reported.
type repository struct {
	backupTool
	p                 *processPair
	server            *harness.Server
	path, home, files string
	doing             string
	backups           uint64
	snapshots         map[string]savedTree // without those whose removal has begun
}

type savedTree struct {
	complete time.Time
	files    map[string]string
}

func (r *repository) moveTo(s *harness.Server) {
	r.server, r.home, r.files = s, r.p.t.TempDir(), r.p.t.TempDir()
}

func (r *repository) run(ctx context.Context, line, id string) (string, error) {
	r.doing = strings.NewReplacer("$HOST", r.server.Host, "$ID", id).Replace(line)
	c := exec.CommandContext(ctx, r.path, strings.Fields(r.doing)...)
	c.Dir, c.Env = r.files, []string{
		"HOME=" + r.home, "AWS_ACCESS_KEY_ID=" + r.p.root.AccessKey, "AWS_SECRET_ACCESS_KEY=" + r.p.root.SecretKey,
		"RESTIC_REPOSITORY=s3:" + r.server.Endpoint + "/data/restic", "RESTIC_PASSWORD=drill",
		"KOPIA_PASSWORD=drill", "KOPIA_CHECK_FOR_UPDATES=false",
	}
	out, err := c.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s %s: %w\n%s", r.name, r.doing, err, out)
	}
	return string(out), err
}

// backUpChanges replaces the first files, and takes a snapshot.
func (r *repository) backUpChanges(ctx context.Context, changed uint64) (string, error) {
	r.backups++
	for i := range changed {
		data := harness.Bytes(r.backups<<8+i, 30_000)
		if err := os.WriteFile(filepath.Join(r.files, fmt.Sprint(i)), data, 0o600); err != nil {
			return "", err
		}
	}
	out, err := r.run(ctx, r.backUp, "")
	if err != nil {
		return "", err
	}
	id := regexp.MustCompile(r.idPattern).FindStringSubmatch(out)[1]
	r.snapshots[id] = savedTree{time.Now(), r.tree()}
	return id, nil
}

func (r *repository) tree() map[string]string {
	files := map[string]string{}
	names, _ := filepath.Glob(r.files + "/*")
	for _, name := range names {
		data, err := os.ReadFile(name)
		files[filepath.Base(name)] = fmt.Sprint(string(data), err)
	}
	return files
}

// cycle takes two snapshots that share half of their files, and forgets the first. So the prune has to repack data that
// a complete snapshot needs.
func (r *repository) cycle(ctx context.Context) error {
	first, err := r.backUpChanges(ctx, 10)
	if err != nil {
		return err
	}
	if _, err := r.backUpChanges(ctx, 5); err != nil {
		return err
	}
	delete(r.snapshots, first)
	if _, err := r.run(ctx, r.forget, first); err != nil {
		return err
	}
	_, err = r.run(ctx, r.prune, "")
	return err
}

func TestSnapshotsUpToTheRecoveryPointSurviveADisaster(t *testing.T) {
	first := testutil.Seed(t, 0)
	for seed := first; seed < first+*disasters; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { destroyDuringBackups(t, rand.New(rand.NewPCG(seed, 0))) })
	}
}

func destroyDuringBackups(t *testing.T, random *rand.Rand) {
	p := startPair(t)
	p.mirroredBuckets()
	p.link.SetRoundTrip(100 * time.Millisecond)
	p.cli(p.a, "region", "limit", "256KiB")
	var repositories []*repository
	for _, tool := range backupTools() {
		r := &repository{backupTool: tool, p: p, path: harness.Tool(t, tool.name), snapshots: map[string]savedTree{}}
		r.moveTo(p.a)
		testutil.MustGet(r.run(t.Context(), r.create, ""))(t)
		testutil.MustGet(r.backUpChanges(t.Context(), 10))(t)
		repositories = append(repositories, r)
	}
	began := time.Now()
	working, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	for _, r := range repositories {
		clients.Go(func() {
			for working.Err() == nil {
				if err := r.cycle(working); err != nil && working.Err() == nil {
					t.Error(err)
					return
				}
			}
		})
	}
	testutil.Eventually(t, "the recovery point does not advance under load", func() bool {
		time.Sleep(time.Second)
		return p.recovery(p.b).RecoveryPoint.After(began.Add(time.Second))
	})
	time.Sleep(time.Duration(random.Int64N(int64(12 * time.Second))))
	stop()
	p.destroy(p.a)
	destroyed := time.Now()
	clients.Wait()

	point := p.recovery(p.b).RecoveryPoint.Truncate(time.Second) // as the operator sees it
	p.cli(p.b, "region", "home", p.account)
	t.Log("RPO", destroyed.Sub(point).Round(time.Second),
		p.cli(p.b, "admin", "restore-to-time", "data", point.Format(time.RFC3339), "--apply"))
	for _, r := range repositories {
		maps.DeleteFunc(r.snapshots, func(_ string, s savedTree) bool { return !s.complete.Before(point) })
		t.Logf("interrupted: %s %s; snapshots to restore: %d", r.name, r.doing, len(r.snapshots))
		r.moveTo(p.b)
		testutil.MustGet(r.run(t.Context(), r.connect, ""))(t)
		for id, saved := range r.snapshots {
			r.files = t.TempDir()
			testutil.MustGet(r.run(t.Context(), r.restore, id))(t)
			if !maps.Equal(r.tree(), saved.files) {
				t.Errorf("the %s snapshot %s has restored other files than were saved", r.name, id)
			}
		}
	}
}
