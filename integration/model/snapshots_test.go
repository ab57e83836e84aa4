package model

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/url"
	"time"

	"github.com/aureole-cloud/aureole/integration/tenant"
)

// snapshots models a chain of incremental EBS snapshots. A snapshot must keep its blocks when its parent is deleted.
type snapshots struct {
	*actor
	latest string
	blocks [3]string // digests
}

func (tenantFeatures) Snapshots(a *actor) workload {
	s := &snapshots{actor: a}
	return workload{operations: []func(){s.replace}, pause: time.Minute, verify: s.verify}
}

func (s *snapshots) replace() {
	parent := ""
	if s.latest != "" {
		parent = fmt.Sprintf(`,"ParentSnapshotId":%q`, s.latest)
	}
	id := s.must(tenant.REST("ebs", "POST", "/snapshots",
		fmt.Appendf(nil, `{"VolumeSize":1,"ClientToken":%q%s}`, s.unique(), parent))).Text("SnapshotId")
	index, data := s.random.IntN(len(s.blocks)), s.randomBytes(512<<10)
	sum := sha256.Sum256(data)
	s.must(tenant.REST("ebs", "PUT", fmt.Sprintf("/snapshots/%s/blocks/%d", id, index), data).With(
		"X-Amz-Data-Length", fmt.Sprint(len(data)), "X-Amz-Checksum-Algorithm", "SHA256",
		"X-Amz-Checksum", base64.StdEncoding.EncodeToString(sum[:])))
	s.must(tenant.REST("ebs", "POST", "/snapshots/completion/"+id, nil).With("X-Amz-ChangedBlocksCount", "1"))
	if s.latest != "" {
		s.must(ec2("DeleteSnapshot", "SnapshotId=%s", s.latest), "InvalidSnapshot.NotFound")
	}
	s.latest, s.blocks[index] = id, digest(data)
	s.verify()
}

func (s *snapshots) verify() {
	if s.latest == "" {
		return
	}
	listed := s.must(ec2("DescribeSnapshots", "Owner.1=self")).Texts("snapshotId")
	s.require(nothingLeaks, same("the snapshots", listed, []string{s.latest}))
	path := "/snapshots/" + s.latest + "/blocks"
	tokens := s.must(tenant.REST("ebs", "GET", path, nil)).Texts("BlockToken")
	for index, want := range s.blocks {
		if want == "" {
			continue
		}
		if len(tokens) == 0 {
			s.violated(dataStays, "%s lacks a block", s.latest)
		}
		block := fmt.Sprintf("%s/%d?blockToken=%s", path, index, url.QueryEscape(tokens[0]))
		if got := digest(s.must(tenant.REST("ebs", "GET", block, nil)).Body); got != want {
			s.violated(dataStays, "block %d of %s is %s, want %s", index, s.latest, got, want)
		}
		tokens = tokens[1:]
	}
}
