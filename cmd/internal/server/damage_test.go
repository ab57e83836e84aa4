package server_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/cmd/internal/server"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/datadir"
)

var (
	damageCases = flag.Int("damage.cases", testutil.Size(12, 60), "how many damages TestDamagedDirectory tries")
	damageSeed  = flag.Uint64("damage.seed", 0, "chooses them; 0 is the default of the tier")
	damageOnly  = flag.String("damage.only", "", "only files with this in their path")
)

func damageSettings(dir string) config.Config {
	c := settings(dir)
	c.Hypervisor = "off"
	c.OrphanGrace, c.DeleteGrace = time.Nanosecond, time.Nanosecond
	return c
}

// realDirectory creates a data directory as a killed server leaves it: after several starts, with objects of all sizes,
// some of them encrypted.
func realDirectory(t *testing.T) (dir string, objects map[string][]byte) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "data")
	objects = make(map[string][]byte)
	for life := range 3 {
		r := start(t, damageSettings(dir))
		c := r.client(t)
		if life == 0 {
			testutil.MustGet(c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: aws.String("bucket")}))(t)
		}
		for i := range 60 {
			key, size := fmt.Sprintf("life%d/%03d", life, i), []int{10, 900, 9000, 70_000}[i%4]
			if i == 7 {
				size = 3 << 20
			}
			in := &s3.PutObjectInput{Bucket: aws.String("bucket"), Key: &key, Body: bytes.NewReader(randomBytes(size))}
			if i%8 == 1 {
				in.ServerSideEncryption = types.ServerSideEncryptionAes256
			}
			body := randomBytes(size)
			in.Body = bytes.NewReader(body)
			testutil.MustGet(c.PutObject(t.Context(), in))(t)
			objects[key] = body
		}
		if life == 2 {
			killed := filepath.Join(t.TempDir(), "killed")
			copyDirectory(t, killed, dir)
			dir = killed
		}
		r.stop()
		testutil.Must(t, r.wait(t))
	}
	return dir, objects
}

// filesOf lists the files below dir with their content.
func filesOf(t *testing.T, dir string) map[string][]byte {
	t.Helper()
	files := make(map[string][]byte)
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		rel, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		files[rel], err = os.ReadFile(path)
		return err
	})
	testutil.Must(t, err)
	return files
}

// damageFile applies one kind of damage to one or two files, and returns a description of the damage.
func damageFile(
	t *testing.T, rng *rand.Rand, deck *testutil.Deck, dir string, names []string, files map[string][]byte,
) (damaged []string, what string) {
	t.Helper()
	name := names[rng.IntN(len(names))]
	damaged = []string{name}
	p := slices.Clone(files[name])
	at, kind := 0, 0 // an empty file can only be missing
	if len(p) > 0 {
		at, kind = rng.IntN(len(p)), deck.Draw(rng, 8)
	}
	switch kind {
	case 0:
		testutil.Must(t, os.Remove(filepath.Join(dir, name)))
		return damaged, "missing"
	case 1:
		p, what = p[:at], "cut"
	case 2:
		clear(p[at:min(len(p), at+4096)])
		what = "zeros"
	case 3: // swap the ends of two files of the same kind
		other := name
		for _, n := range names {
			if n != name && filepath.Ext(n) == filepath.Ext(name) && filepath.Dir(n) == filepath.Dir(name) &&
				len(files[n]) > 0 {
				other = n
			}
		}
		q := slices.Clone(files[other])
		half := min(len(p), len(q)) / 2
		pe, qe := slices.Clone(p[half:]), slices.Clone(q[half:])
		p, q = append(p[:half], qe...), append(q[:half], pe...)
		testutil.Must(t, os.WriteFile(filepath.Join(dir, other), q, 0o600))
		damaged, what = append(damaged, other), "end exchanged with "+other
	default:
		p[at] ^= 1 << rng.IntN(8)
		what = "flip"
	}
	testutil.Must(t, os.WriteFile(filepath.Join(dir, name), p, 0o600))
	return damaged, fmt.Sprintf("%s at %d of %d", what, at, len(files[name]))
}

// TestDamagedDirectory damages the files of a real data directory, one at a time, and starts the server on it. Each
// acknowledged object is served unchanged, or the damage is reported: either the start fails without losing data, or
// reading that object fails. No object may appear to be absent, and no file that holds an object may be removed. "make
// test-long WHAT=damage" runs more cases.
func TestDamagedDirectory(t *testing.T) {
	dir, objects := realDirectory(t)
	files := filesOf(t, dir)
	var names []string
	for name := range files {
		if filepath.Base(name) != "LOCK" && strings.Contains(name, *damageOnly) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	rng := rand.New(rand.NewPCG(testutil.Seed(t, *damageSeed), 0))
	var refused, partly, whole int
	var deck testutil.Deck
	for n := range *damageCases {
		work := filepath.Join(t.TempDir(), "data")
		copyDirectory(t, work, dir)
		damaged, what := damageFile(t, rng, &deck, work, names, files)
		failed, err := serveDamaged(t, work, objects)
		switch {
		case errors.Is(err, errLost):
			t.Errorf("case %d, %s: %s: %v", n, damaged[0], what, err)
		case err != nil:
			refused++
			if !slices.ContainsFunc(damaged, func(name string) bool {
				return strings.Contains(err.Error(), strings.TrimSuffix(filepath.Base(name), filepath.Ext(name)))
			}) {
				t.Errorf("case %d, %s: %s: the refusal names another file: %v", n, damaged[0], what, err)
			}
			for _, name := range damaged {
				testutil.Must(t, os.WriteFile(filepath.Join(work, name), files[name], 0o600))
			}
			if failed, again := serveDamaged(t, work, objects); again != nil || failed > 0 {
				t.Errorf("case %d, %s: %s: after the refused start the file was put back: "+
					"%d objects cannot be read, %v (refused: %v)", n, damaged[0], what, failed, again, err)
			}
		case failed > 0:
			partly++
		default:
			whole++
		}
		testutil.Must(t, os.RemoveAll(work))
	}
	if testutil.Long && !deck.Complete() {
		t.Errorf("some kinds of corruption did not occur in %d cases; raise -damage.cases", *damageCases)
	}
	t.Logf("%d files, %d objects: %d starts refused, %d served with errors for some objects, %d served all", len(names),
		len(objects), refused, partly, whole)
}

var errLost = errors.New("lost without a word")

// serveDamaged starts a server, runs garbage collection, and reads all objects. It returns how many reads were refused.
func serveDamaged(t *testing.T, dir string, objects map[string][]byte) (failed int, err error) {
	t.Helper()
	log := new(bytes.Buffer)
	s, err := server.Open(context.Background(), damageSettings(dir), slog.New(slog.NewTextHandler(log, nil)))
	if err != nil {
		return 0, err
	}
	r := &running{Server: s, done: make(chan error, 1), log: log}
	ctx, stop := context.WithCancel(context.Background())
	go func() { r.done <- r.Run(ctx, nil) }()
	defer func() {
		stop()
		if werr := r.wait(t); werr != nil && err == nil && failed == 0 {
			err = fmt.Errorf("stop: %w", werr)
		}
	}()
	collect(t, dir)
	c := r.client(t)
	for key, want := range objects {
		have, err := get(c, key)
		var api smithy.APIError
		switch {
		case err == nil && bytes.Equal(have, want):
		case err == nil:
			return failed, fmt.Errorf("%w: %s came with other bytes", errLost, key)
		case errors.As(err, &api) && api.ErrorCode() != "InternalError" && api.ErrorCode() != "ServiceUnavailable" &&
			api.ErrorCode() != "SlowDown":
			return failed, fmt.Errorf("%w: %s: %s\n%s", errLost, key, api.ErrorCode(), log)
		default:
			failed++
		}
	}
	return failed, nil
}

// collect runs the collector, which removes bodies that no object refers to.
func collect(t *testing.T, dir string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	cl := adminapi.NewClient(func(ctx context.Context) (net.Conn, error) { return datadir.DialAdmin(ctx, dir) })
	defer cl.Close()
	_, _ = cl.ConfirmOriginal(ctx) // a copied directory would keep its orphans anyway
	_, _ = cl.RunTask(ctx, "gc")   // the damage may make it fail
}

// copyDirectory copies files and directories, and leaves out sockets.
func copyDirectory(t *testing.T, to, from string) {
	t.Helper()
	for name, p := range filesOf(t, from) {
		testutil.Must(t, os.MkdirAll(filepath.Dir(filepath.Join(to, name)), 0o700))
		testutil.Must(t, os.WriteFile(filepath.Join(to, name), p, 0o600))
	}
}
