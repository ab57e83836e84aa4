package regions

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

type step struct {
	name string
	do   func(*site)
}

func (m *operatorModel) steps() []step {
	confirm := func(s *site) { s.MustCLI("admin", "confirm-original") }
	return []step{
		{"create a key", m.createKey}, {"revoke a key", m.revokeKey}, {"revoke a key", m.revokeKey},
		{"delete a version", m.deleteVersion}, {"point-in-time restore", m.restoreToTime},
		{"backup", m.backUp}, {"disk snapshot", m.snapshot}, {"clone", m.clone},
		{"go back", m.goBack}, {"go back", m.goBack}, {"confirm", confirm},
		{"go back and confirm", func(s *site) {
			m.goBack(s)
			time.Sleep(time.Second)
			confirm(s)
		}},
		{"link down", func(*site) { m.link.Cut() }}, {"link up", func(*site) { m.link.Restore() }},
		{"cut", m.cut}, {"pair again", m.pairAgain},
		{"fail over or back", func(s *site) { s.MustCLI("region", "home", m.account) }},
		{"sync", m.sync}, {"corrupt", m.corrupt}, {"scrub", m.scrub}, {"reconnect", m.reconnect},
		{"wait", func(*site) { time.Sleep(70 * time.Second) }},
	}
}

// try runs a command that may fail, as any does that needs the other region or corrupt data.
func (m *operatorModel) try(s *site, args ...string) bool {
	_, err := s.CLI(args...)
	if err != nil {
		m.note("  %.300v", err)
	}
	return err == nil
}

func (m *operatorModel) write(s *site) {
	time.Sleep(time.Millisecond)
	v := &modelVersion{key: fmt.Sprint("key", m.random.IntN(12))}
	v.replaces = slices.ContainsFunc(m.held(s), func(old *modelVersion) bool { return old.key == v.key })
	if v.replaces && m.random.IntN(2) == 0 {
		v.id = *testutil.MustGet(s.bucket.DeleteObject(m.t.Context(),
			&s3.DeleteObjectInput{Bucket: s.bucket.name, Key: &v.key}))(m.t).VersionId
	} else {
		data := harness.Bytes(m.random.Uint64(), []int{100, 20_000, 20_000}[m.random.IntN(3)])
		v.id, v.etag = *s.bucket.put(v.key, string(data), s3.PutObjectInput{}), etagOf(data)
		m.contents[v.etag] = data
	}
	m.acknowledge(s, v)
}

func (m *operatorModel) acknowledge(s *site, v *modelVersion) {
	v.written, v.origin, m.versions[v.id], s.has[v.id] = time.Now(), s, v, true
	m.note("  %s has written %s %s %s", s.Region, v.key, v.id, v.etag)
}

// withVersion calls f with a random version of a region.
func (m *operatorModel) withVersion(s *site, f func(*modelVersion)) {
	if all := m.held(s); len(all) > 0 {
		v := all[m.random.IntN(len(all))]
		m.note("  version %s", v.id)
		f(v)
	}
}

func (m *operatorModel) deleteVersion(s *site) {
	m.withVersion(s, func(v *modelVersion) {
		s.bucket.delete(v.key, &v.id)
		v.deleted = true
	})
}

func (m *operatorModel) restoreToTime(s *site) {
	m.withVersion(s, func(to *modelVersion) {
		m.try(s, "admin", "restore-to-time", "data", to.written.Add(-time.Second).Format(time.RFC3339), "--apply")
		for _, v := range m.list(s) {
			if m.versions[v.id] == nil && (v.etag == "" || m.contents[v.etag] != nil) {
				m.acknowledge(s, v)
			}
		}
	})
}

func (m *operatorModel) createKey(s *site) {
	if home, _ := m.sharing(s); home {
		m.keys = append(m.keys, m.createUser(s.Node, fmt.Sprint(len(m.keys)), "AmazonS3ReadOnlyAccess"))
	}
}

func (m *operatorModel) revokeKey(s *site) {
	user, form := m.random.IntN(len(m.keys)), "UserName=%d&AccessKeyId=%s"
	k, action := m.keys[user], "DeleteAccessKey"
	if m.random.IntN(2) == 0 {
		action, form = "UpdateAccessKey", form+"&Status=Inactive"
	}
	if home, _ := m.sharing(s); home {
		_, err := call(s.Node, m.root, tenant.Query("iam", action, form, user, k.AccessKey))
		m.note("  %s %s: %.100v", action, k.AccessKey, err)
		if err == nil { // the region may have gone back to a time without the key
			s.revoked[k] = true
		}
	}
}

// savedSite is a backup or a disk snapshot.
type savedSite struct {
	siteState
	dir    string
	backup bool
}

func (m *operatorModel) backUp(s *site) {
	if dir := m.cloud.TempDir(); m.try(s, "backup", dir, "--keys", "clear") {
		s.saves = append(s.saves, savedSite{s.clone(), dir, true})
	}
}

func (m *operatorModel) snapshot(s *site) {
	testutil.Must(m.t, s.Abort())
	s.saves = append(s.saves, savedSite{s.clone(), m.cloud.CopyDisk(s.Data[0], true), false})
	testutil.Must(m.t, s.Start())
}

// startFromSave starts a stopped node from one of a region's backups or snapshots.
func (m *operatorModel) startFromSave(n *cloudtest.Node, s *site, blockLevel bool) siteState {
	i := m.random.IntN(len(s.saves))
	m.note("  from save %d", i)
	if saved := s.saves[i]; saved.backup {
		n.Data = []string{m.cloud.TempDir()}
		n.MustCLI("restore", saved.dir)
	} else {
		n.Data = []string{m.cloud.CopyDisk(saved.dir, blockLevel)}
	}
	testutil.Must(m.t, n.Start())
	return s.saves[i].clone()
}

func (m *operatorModel) goBack(s *site) {
	if len(s.saves) == 0 {
		[]func(*site){m.backUp, m.snapshot}[m.random.IntN(2)](s)
		return
	}
	testutil.Must(m.t, s.Abort())
	s.siteState = m.startFromSave(s.Node, s, true)
	for id, v := range m.versions {
		if v.origin == s && !s.has[id] {
			v.origin = nil
		}
	}
}

// clone tries out a copy beside the original. Block-level clones are left out, because not all can be detected.
func (m *operatorModel) clone(s *site) {
	if len(s.saves) == 0 {
		m.snapshot(s)
	}
	clone := m.cloud.NewNode(s.Flags...)
	clone.SecretKey = s.SecretKey
	m.startFromSave(clone, s, false)
	for _, method := range []string{"PUT", "DELETE"} {
		testutil.MustGet(call(clone, m.root, tenant.REST("s3", method, "/data/trial", nil)))(m.t)
	}
	time.Sleep(3 * time.Second)
	testutil.Must(m.t, clone.Stop())
}

func (m *operatorModel) cut(s *site) {
	s.MustCLI("region", "cut")
	s.pairing = 0
}

func (m *operatorModel) pairAgain(home *site) {
	m.pairings++
	for _, s := range m.sites {
		m.cut(s)
		time.Sleep(time.Millisecond)
		s.MustCLI("admin", "confirm-original")
		s.pairing = m.pairings
	}
	m.link.Restore()
	time.Sleep(time.Second)
	token := home.MustCLI("region", "token", "--address", m.addresses[home.Region])
	home.peer.MustCLI("region", "pair", token, "--address", m.addresses[home.peer.Region])
	home.MustCLI("region", "share", m.account, "--delete-markers", "send")
	home.peer.MustCLI("region", "follow", "--replace", m.account, "--delete-markers", "send")
	if m.service != nil {
		m.replicateBuckets()
	}
}

func (m *operatorModel) sync(s *site) { m.try(s, "admin", "replication", "sync", "--no-wait") }

// corrupt changes the data of a version on the disk, unless the metadata store holds it.
func (m *operatorModel) corrupt(s *site) {
	m.withVersion(s, func(v *modelVersion) {
		data := m.contents[v.etag]
		if len(data) < 20_000 {
			return
		}
		testutil.Must(m.t, s.Stop())
		testutil.Must(m.t, filepath.WalkDir(s.Data[0], func(path string, _ fs.DirEntry, _ error) error {
			if stored, _ := os.ReadFile(path); bytes.Contains(stored, data[:32]) {
				s.corrupted[v.etag] = true
				return os.WriteFile(path, bytes.ReplaceAll(stored, data[:32], make([]byte, 32)), 0o600)
			}
			return nil
		}))
		if !s.corrupted[v.etag] {
			m.t.Fatalf("no file of %s has the data of %s", s.Region, v.id)
		}
		testutil.Must(m.t, s.Start())
	})
}

func (m *operatorModel) scrub(s *site) {
	m.try(s, "admin", "scrub")
	time.Sleep(3 * time.Second)
	type problem struct{ Kind string }
	var status struct{ Attention []problem }
	testutil.Must(m.t, s.DecodeCLI(&status, "status", "--json"))
	for _, v := range m.held(s) {
		if !m.readable(s, v) && !slices.Contains(status.Attention, problem{"loss"}) {
			m.t.Fatalf("after a scrub, %s cannot read %s, but reports only %v", s.Region, v.id, status.Attention)
		}
	}
}

// reconnect does the least that gives a working pair. The identities must then converge by themselves.
func (m *operatorModel) reconnect(s *site) {
	if s.pairing == 0 || s.pairing != s.peer.pairing {
		m.pairAgain(s)
	}
	m.link.Restore()
	for range 3 { // a rollback is detected only once the other region is confirmed
		s.MustCLI("admin", "confirm-original")
		s.peer.MustCLI("admin", "confirm-original")
		time.Sleep(11 * time.Second)
	}
	if _, inSync := m.sharing(s); !inSync {
		m.t.Fatalf("the identities do not converge:\n%s", s.MustCLI("region", "status"))
	}
	maps.Copy(s.revoked, s.peer.revoked)
	maps.Copy(s.peer.revoked, s.revoked)
}

// recoverAll follows the runbooks, and gives up only the versions without a good copy.
func (m *operatorModel) recoverAll(first *site) {
	good := map[*modelVersion]bool{}
	m.reconnect(first)
	for _, s := range m.sites {
		m.checkVersions(s)
		for id := range s.has {
			v := m.versions[id]
			good[v] = !v.deleted && (m.readable(s, v) || good[v])
		}
	}
	for _, s := range m.sites {
		m.scrub(s)
	}
	for v, survives := range good {
		if !survives {
			first.bucket.delete(v.key, &v.id)
			first.peer.bucket.delete(v.key, &v.id)
			v.deleted = true
		}
	}
	for _, s := range m.sites {
		m.try(s, "admin", "replication", "sync", "--delete-markers")
	}
	synced := time.Now()
	time.Sleep(15 * time.Second)
	for _, s := range m.sites {
		for v, survives := range good {
			if survives && !m.readable(s, v) {
				m.t.Fatalf("%s cannot read %s, although a good copy had survived", s.Region, v.id)
			}
		}
		if m.recovery(s.Node).RecoveryPoint.Before(synced) {
			m.t.Fatalf("the recovery point does not catch up:\n%s", s.peer.MustCLI("region", "status"))
		}
	}
}
