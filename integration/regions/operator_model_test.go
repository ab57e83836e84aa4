package regions

import (
	"crypto/md5"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// An operator takes the steps of operator_steps_test.go in any order, while a tenant writes in both regions. The model
// knows only what clients have seen. After each step it checks that:
//
//   - A region loses no version that nobody has deleted, except by going back to a state without it.
//   - A region has everything up to its recovery point, and no deletion or overwrite without the earlier writes.
//   - No access key works in a region that knew of its revocation.
//   - Nothing that was written to a clone appears in either region.
//
// After a scrub, the status must report any unreadable version. After a full recovery, both regions must be able to
// read every version of which either had a good copy.

var sequences = flag.Uint64("operator.sequences", 2, "random sequences of the operator's steps")

const stepsPerSequence = 30

func TestOperatorStepsInAnyOrderLoseNothing(t *testing.T) {
	t.Parallel()
	first := testutil.Seed(t, 0)
	for seed := first; seed < first+*sequences; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, p *virtualPair) { newOperatorModel(p, seed).run() })
		})
	}
}

type operatorModel struct {
	*virtualPair
	seed     uint64
	random   *rand.Rand
	sites    [2]*site
	versions map[string]*modelVersion // by ID
	contents map[string][]byte        // by ETag
	keys     []accessKey              // the user's name is the index
	service  *serviceModel            // nil in every second sequence
	pairings int
	history  []string
}

type modelVersion struct {
	id, key, etag string // a delete marker has no ETag
	written       time.Time
	replaces      bool
	deleted       bool
	origin        *site // nil once the origin no longer owes the version to its peer
}

type site struct {
	*cloudtest.Node
	siteState
	bucket siteBucket
	peer   *site
	saves  []savedSite
}

// siteState is the part of the model that goes back with a region's data.
type siteState struct {
	has       map[string]bool // version IDs
	corrupted map[string]bool // ETags
	revoked   map[accessKey]bool
	pairing   int // 0 after a cut
	service   serviceState
}

func (s siteState) clone() siteState {
	return siteState{maps.Clone(s.has), maps.Clone(s.corrupted), maps.Clone(s.revoked), s.pairing, s.service.clone()}
}

func newOperatorModel(p *virtualPair, seed uint64) *operatorModel {
	m := &operatorModel{
		virtualPair: p, seed: seed, random: rand.New(rand.NewPCG(seed, 0)), pairings: 1,
		versions: map[string]*modelVersion{}, contents: map[string][]byte{},
	}
	a, b := p.mirroredBuckets()
	empty := siteState{map[string]bool{}, map[string]bool{}, map[accessKey]bool{}, 1, serviceState{}}
	m.sites[0] = &site{Node: p.a, bucket: a, siteState: empty}
	m.sites[1] = &site{Node: p.b, bucket: b, siteState: empty.clone(), peer: m.sites[0]}
	m.sites[0].peer = m.sites[1]
	return m
}

func (m *operatorModel) run() {
	defer func() {
		if m.t.Failed() {
			m.t.Logf("to repeat: AUREOLE_TEST_SEED=%d go test ./integration/regions -run OperatorSteps "+
				"-operator.sequences 1\n%s", m.seed, strings.Join(m.history, "\n"))
		}
	}()
	for _, s := range m.sites {
		m.createKey(m.sites[0])
		m.write(s)
	}
	if m.seed%2 == 1 {
		m.deployService()
	}
	steps := m.steps()
	for range stepsPerSequence {
		m.take(steps[m.random.IntN(len(steps))], m.sites[m.random.IntN(2)])
		m.write(m.sites[m.random.IntN(2)])
		if m.service != nil {
			m.changeService(m.sites[m.random.IntN(2)])
		}
		time.Sleep([]time.Duration{time.Millisecond, time.Second, 7 * time.Second}[m.random.IntN(3)])
	}
	m.take(step{"recover", m.recoverAll}, m.sites[0])
	if m.service != nil {
		m.checkServiceConverged()
	}
}

func (m *operatorModel) take(s step, at *site) {
	m.note("%s at %s", s.name, at.Region)
	s.do(at)
	for _, s := range m.sites {
		m.checkVersions(s)
		m.checkKeys(s)
		if m.service != nil {
			m.checkService(s)
		}
	}
}

func (m *operatorModel) note(format string, args ...any) {
	m.cloud.Logf(format, args...)
	m.history = append(m.history, time.Now().Format("15:04:05.000 ")+fmt.Sprintf(format, args...))
}

// call makes a request on a new connection, because the regions restart all the time.
func call(n *cloudtest.Node, k accessKey, c tenant.Call) (tenant.Body, error) {
	client := n.ClientOf(cloudtest.Account{AccessKey: k.AccessKey, SecretKey: k.SecretKey})
	defer client.Close()
	return client.Do(c)
}

func etagOf(data []byte) string { return fmt.Sprintf(`"%x"`, md5.Sum(data)) }

func (m *operatorModel) list(s *site) (all []*modelVersion) {
	page := testutil.MustGet(s.bucket.ListObjectVersions(m.t.Context(),
		&s3.ListObjectVersionsInput{Bucket: s.bucket.name}))(m.t)
	for _, v := range page.Versions {
		all = append(all, &modelVersion{id: *v.VersionId, key: *v.Key, etag: *v.ETag})
	}
	for _, v := range page.DeleteMarkers {
		all = append(all, &modelVersion{id: *v.VersionId, key: *v.Key})
	}
	return all
}

// held returns the versions that a region is known to have, oldest first.
func (m *operatorModel) held(s *site) (all []*modelVersion) {
	for _, id := range slices.Sorted(maps.Keys(s.has)) {
		if v := m.versions[id]; !v.deleted {
			all = append(all, v)
		}
	}
	return all
}

func (m *operatorModel) checkVersions(s *site) {
	point, listed := m.recovery(s.Node).RecoveryPoint, map[string]bool{}
	var overwritten time.Time
	for _, found := range m.list(s) {
		v := m.versions[found.id]
		if v == nil || v.key != found.key || v.etag != found.etag {
			m.t.Fatalf("%s lists %+v, which no client has written to either region", s.Region, found)
		}
		listed[v.id] = true
		if v.origin == s.peer && v.replaces && v.written.After(overwritten) {
			overwritten = v.written
		}
	}
	for id, v := range m.versions {
		switch {
		case listed[id] || v.deleted:
		case s.has[id]:
			m.t.Fatalf("%s has lost the version %s", s.Region, id)
		case v.origin == s.peer && v.written.Before(point):
			m.t.Fatalf("%s lacks the version %s, but reports the recovery point %v", s.Region, id, point)
		case v.origin == s.peer && v.written.Before(overwritten):
			m.t.Fatalf("%s lacks the version %s, but has a deletion or overwrite of %v", s.Region, id, overwritten)
		}
	}
	s.has = listed
}

func (m *operatorModel) accepts(s *site, k accessKey) bool {
	_, err := call(s.Node, k, tenant.Query("sts", "GetCallerIdentity", ""))
	if err != nil && !strings.Contains(err.Error(), "status 403") {
		m.t.Fatal(err)
	}
	return err == nil
}

func (m *operatorModel) checkKeys(s *site) {
	if home, inSync := m.sharing(s); inSync && !home {
		maps.Copy(s.revoked, s.peer.revoked)
	}
	for k := range s.revoked {
		if m.accepts(s, k) {
			m.t.Fatalf("the access key %s works in %s, which knew of its revocation", k.AccessKey, s.Region)
		}
	}
}

func (m *operatorModel) sharing(s *site) (home, inSync bool) {
	var status struct {
		Accounts []struct{ Home, State string }
	}
	testutil.Must(m.t, s.DecodeCLI(&status, "region", "status", "--json"))
	return status.Accounts[0].Home == s.Region, status.Accounts[0].State == "in sync"
}

// readable reports whether a version has its data. Only injected corruption excuses an error.
func (m *operatorModel) readable(s *site, v *modelVersion) bool {
	if v.etag == "" {
		return true
	}
	data, err := call(s.Node, m.root, tenant.REST("s3", "GET", "/data/"+v.key+"?versionId="+v.id, nil))
	if err == nil && etagOf(data) != v.etag || err != nil && !s.corrupted[v.etag] {
		m.t.Fatalf("reading %s in %s returned %s and %v, want %s", v.id, s.Region, etagOf(data), err, v.etag)
	}
	return err == nil
}
