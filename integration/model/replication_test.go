package model

import (
	"fmt"
	"net/url"
	"slices"

	"github.com/aureole-cloud/aureole/integration/tenant"
)

// replicatedBucket models a versioned bucket that is replicated to the secondary region.
type replicatedBucket struct {
	*actor
	path      string
	versions  []version // acknowledged
	uncertain int       // writes that may have added a version
}

// version is an object version, or a delete marker if it has no digest.
type version struct{ key, id, digest string }

func (tenantFeatures) Replication(a *actor) workload {
	if a.account != a.shared {
		return workload{}
	}
	b := &replicatedBucket{actor: a}
	role := a.must(tenant.Query("iam", "CreateRole", "RoleName=replication&AssumeRolePolicyDocument=%s",
		url.QueryEscape(`{"Statement":{"Effect":"Allow","Principal":{"Service":"s3.amazonaws.com"},"Action":"sts:AssumeRole"}}`)))
	const rolePolicy = "RoleName=replication&PolicyName=p"
	a.must(tenant.Query("iam", "PutRolePolicy", rolePolicy+"&PolicyDocument=%s", policy("Allow", "s3:*")))
	a.eventually(workSucceeds, func() error {
		found := a.at(a.secondary).must(tenant.Query("iam", "GetRolePolicy", rolePolicy), "NoSuchEntity")
		return same("the role's policies in the secondary region", found.Texts("PolicyName"), []string{"p"})
	})
	for _, region := range []*actor{a, a.at(a.secondary)} {
		b.path = region.createBucket()
		region.must(s3("PUT", b.path+"?versioning",
			[]byte("<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")))
	}
	a.must(s3("PUT", b.path+"?replication", fmt.Appendf(nil, `<ReplicationConfiguration><Role>%s</Role>
		<Rule><Status>Enabled</Status><Priority>1</Priority><Filter/>
		<DeleteMarkerReplication><Status>Enabled</Status></DeleteMarkerReplication>
		<Destination><Bucket>arn:aws:s3:::%s</Bucket></Destination></Rule></ReplicationConfiguration>`,
		role.Text("Arn"), a.name)))
	put := func() { b.write("PUT", b.content()) }
	return workload{operations: []func(){put, put, put, func() { b.write("DELETE", nil) }}, verify: b.verify}
}

func (b *replicatedBucket) write(method string, data []byte) {
	v := version{key: pick(b.actor, "a", "b", "c")}
	r := b.try(s3(method, b.path+"/"+v.key, data))
	if r.unknown() {
		b.uncertain++
		return
	}
	v.id = r.header.Get("X-Amz-Version-Id")
	if data != nil {
		v.digest = digest(data)
	}
	b.versions = append(b.versions, v)
	_ = b.checkReplica(b.versions[max(0, len(b.versions)-2)]) // it may still be pending
}

// checkReplica returns an error while a version is pending. A version that counts as replicated must be readable.
func (b *replicatedBucket) checkReplica(v version) error {
	if v.digest == "" {
		return nil
	}
	path := b.path + "/" + v.key + "?versionId=" + v.id
	switch state := b.must(s3("HEAD", path, nil)).header.Get("X-Amz-Replication-Status"); state {
	case "PENDING":
		return fmt.Errorf("%s is pending", path)
	case "COMPLETED":
		b.wantObject(path, v.digest)
		b.at(b.secondary).wantObject(path, v.digest)
	default:
		b.violated(workSucceeds, "%s has the replication status %q", path, state)
	}
	return nil
}

func (b *replicatedBucket) verify() {
	listVersions := func(a *actor) []string { return a.must(s3("GET", b.path+"?versions", nil)).Texts("VersionId") }
	stored := listVersions(b.actor)
	if len(stored) > len(b.versions)+b.uncertain {
		b.violated(nothingLeaks, "%d writes have created %d versions", len(b.versions)+b.uncertain, len(stored))
	}
	for _, v := range b.versions {
		if !slices.Contains(stored, v.id) {
			b.violated(dataStays, "the version %v is not listed", v)
		}
		b.eventually(workSucceeds, func() error { return b.checkReplica(v) })
	}
	b.eventually(dataStays, func() error {
		if got, want := listVersions(b.at(b.secondary)), listVersions(b.actor); !slices.Equal(got, want) {
			return fmt.Errorf("the secondary region has the versions %v, want %v in this order", got, want)
		}
		return nil
	})
}
