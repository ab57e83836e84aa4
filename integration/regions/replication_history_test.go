package regions

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// writeHistory is what the clients of both regions were told.
type writeHistory struct {
	mu       sync.Mutex
	versions []*writtenVersion
	unsure   int // writes and deletes without a response, which may have made a version
	changes  int
}

type writtenVersion struct {
	key, id string

	// The least protection that it must end with.
	until            time.Time
	compliance, held bool
}

// step makes one random request. Requests fail while a server is down, or lacks the version yet.
func (h *writeHistory) step(b siteBucket, random *rand.Rand) {
	ctx, v := b.t.Context(), &writtenVersion{key: fmt.Sprint("key", random.IntN(6))}
	kind := random.IntN(10)
	h.mu.Lock()
	if n := len(h.versions); n == 0 {
		kind = 0
	} else if kind > 3 { // a few versions, so that both regions change the same ones
		v = h.versions[random.IntN(n)/8*8]
	}
	h.mu.Unlock()
	var err error
	var change writtenVersion
	switch kind {
	case 0, 1, 2:
		var out *s3.PutObjectOutput
		body := strings.Repeat(fmt.Sprint(random.Uint64()), []int{1, 100, 2000, 60_000}[random.IntN(31)/10])
		if out, err = b.PutObject(ctx,
			&s3.PutObjectInput{Bucket: b.name, Key: &v.key, Body: strings.NewReader(body)}); err == nil {
			v.id = *out.VersionId
		}
	case 3:
		var out *s3.DeleteObjectOutput
		if out, err = b.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: b.name, Key: &v.key}); err == nil {
			v.id = *out.VersionId
		}
	case 4, 5:
		err = b.tag(v.key, &v.id, fmt.Sprint(random.Uint64()))
	case 6, 7:
		mode := types.ObjectLockRetentionMode("").Values()[kind-6]
		change.until, change.compliance = inHours(1+random.IntN(1000)), mode == "COMPLIANCE"
		err = b.retain(v.key, &v.id, mode, change.until)
	case 8:
		change.held, err = true, b.hold(v.key, &v.id, "ON")
	case 9:
		_, err = b.PutObjectAcl(ctx, &s3.PutObjectAclInput{
			Bucket: b.name, Key: &v.key, VersionId: &v.id,
			ACL: []types.ObjectCannedACL{"private", "aws-exec-read"}[random.IntN(2)],
		})
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case kind <= 3 && err == nil:
		h.versions = append(h.versions, v)
	case kind <= 3 && !errors.Is(err, syscall.ECONNREFUSED):
		h.unsure++
	case err == nil:
		h.changes++
		v.compliance, v.held = v.compliance || change.compliance, v.held || change.held
		if change.until.After(v.until) {
			v.until = change.until
		}
	}
}

func TestHistoriesInBothRegionsConvergeThroughCutsAndKills(t *testing.T) {
	t.Parallel()
	p, seed := startPair(t), testutil.Seed(t, 0)
	a, b := p.mirroredBuckets()
	p.link.SetRoundTrip(20 * time.Millisecond)
	var h writeHistory
	for round := range testutil.Size(4, 40) {
		fault := []func(){p.link.Cut, p.a.Kill, p.b.Kill, func() { p.b.Kill(); p.a.Kill() }}[round%4]
		var clients sync.WaitGroup
		var steps atomic.Int64
		for i, bucket := range []siteBucket{a, a, b, b} {
			random := rand.New(rand.NewPCG(seed, uint64(4*round+i)))
			clients.Go(func() {
				for range 40 {
					h.step(bucket, random)
					if steps.Add(1) == 90 {
						fault()
					}
					time.Sleep(5 * time.Millisecond)
				}
			})
		}
		clients.Wait()
		p.link.Restore()
		for _, s := range []*harness.Server{p.a, p.b} {
			if !s.Running() {
				testutil.Must(t, s.Start())
			}
		}
		if round%3 == 0 { // otherwise the next fault meets a backlog
			p.awaitReplicas()
		}
	}
	p.awaitReplicas()
	lines := a.wantSame(b, true)
	t.Logf("%d versions; acknowledged: %d versions and %d changes", len(lines), len(h.versions), h.changes)
	if len(lines) > len(h.versions)+h.unsure || h.changes == 0 {
		t.Errorf("%d versions after %d writes, %d more without a response, and %d changes", len(lines),
			len(h.versions), h.unsure, h.changes)
	}
	bodies := map[string]bool{}
	for _, line := range lines {
		if body := strings.Split(line, ",")[2]; body[0] == '"' && bodies[body] {
			t.Errorf("a body is there twice: %s", line)
		} else {
			bodies[body] = true
		}
	}
	for _, v := range h.versions {
		if !slices.ContainsFunc(lines, func(line string) bool { return strings.Contains(line, v.id) }) {
			t.Errorf("the version %+v is lost", v)
		} else if v.held || !v.until.IsZero() {
			got := b.head(v.key, &v.id)
			if aws.ToTime(got.ObjectLockRetainUntilDate).Before(v.until) ||
				v.compliance && got.ObjectLockMode != "COMPLIANCE" || v.held && got.ObjectLockLegalHoldStatus != "ON" {
				t.Errorf("%+v has the weaker lock %s %v %s", v, got.ObjectLockMode, got.ObjectLockRetainUntilDate,
					got.ObjectLockLegalHoldStatus)
			}
		}
	}
}
