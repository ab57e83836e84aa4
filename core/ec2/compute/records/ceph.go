package records

import (
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/table"
)

// CephWorkPrefix is followed by an account and a volume whose RBD images or hosts have changed. Package cephpool then
// removes the images and revokes the keys that are no longer needed. So no request waits for Ceph.
const CephWorkPrefix = "ceph.w"

// CephPool is an RBD pool that the operator has registered. No compute-only host can read the record.
type CephPool struct {
	Name     string   `json:"name"` // the name of the volume backend
	Pool     string   `json:"pool"` // the pool's name in Ceph
	FSID     string   `json:"fsid"`
	Monitors []string `json:"monitors"`
	User     string   `json:"user"` // without "client."
	// Prefix begins the name of every image and Ceph user that this region creates. It has a random part.
	Prefix string `json:"prefix"`

	SealedKey  []byte `json:"key"`
	SealedSeed []byte `json:"seed"` // the keys for volumes are derived from the seed

	Health CephHealth `json:"health,omitzero"`
}

// CephHealth is the result of the last check of a pool. The zero value means healthy.
type CephHealth struct {
	State  string `json:"state,omitempty"`
	Detail string `json:"detail,omitempty"` // for the operator
}

// The states of an unhealthy pool.
const (
	CephDown     = "unreachable"
	CephFull     = "full"
	CephNearFull = "nearly full"
	CephSlow     = "slow"
)

// CephPools holds the pools by name, under the empty account.
var CephPools = table.Table[CephPool]{
	Prefix: "ceph.p", NoAuthority: true,
	Secrets: func(p *CephPool) []*[]byte { return []*[]byte{&p.SealedKey, &p.SealedSeed} },
}

func cephDeclaration() table.Declaration {
	return table.Join(CephPools.Declaration(), table.Declaration{
		Prefixes: []string{CephWorkPrefix}, Authority: table.NoAuthority(CephWorkPrefix),
		Families: controlstore.Unowned(CephPools.Prefix, CephWorkPrefix),
	})
}

// CheckCapacity returns the error for the owner of a new volume if the pool cannot take the volume now.
func (p *CephPool) CheckCapacity() error {
	if s := p.Health.State; s == CephDown || s == CephFull {
		return errs.New(errs.Unavailable, NoVolumeCapacity,
			"The Ceph pool for this volume type is %s. Try again later, or choose another volume type.", s)
	}
	return nil
}

// RBDImage identifies an image of a volume. Name begins with the volume's ID.
type RBDImage struct{ Pool, Name string }

// RBDImage returns the image that holds the data of a volume with a Pool.
func (d *Volume) RBDImage() RBDImage { return RBDImage{d.Pool, d.DataName()} }

// RBDImages returns the images that the volume needs. Its hosts may open these, and any other image of the volume is
// removed.
func (d *Volume) RBDImages() (all []RBDImage) {
	if d.Pool != "" {
		all = append(all, d.RBDImage())
	}
	if d.Change.Attempt != 0 && PoolOfBackend(d.Change.To) != "" {
		all = append(all, d.Switched().RBDImage())
	}
	return all
}

// TakeOver assigns a volume in a Ceph pool to another host, because its own host is lost. The new host gets no key
// until the Ceph clients of the lost host are blocklisted.
func (d *Volume) TakeOver(host string) {
	d.Host, d.MirrorHost, d.Moving = host, "", false
	d.DiscardMirror()
	d.Takeovers++
}

// scheduleCephWork writes the row under CephWorkPrefix if an existing volume loses an RBD image or changes its hosts.
func (tx *Tx) scheduleCephWork(d *Volume, removed bool) {
	before, _, err := GetVolume(tx.View, d.Account, d.ID)
	if err != nil || len(before.RBDImages()) == 0 { // the caller has read the volume from the same view
		return
	}
	if removed || before.PlacementEpoch != d.PlacementEpoch || !slices.Equal(before.RBDImages(), d.RBDImages()) {
		tx.PutOnce([]byte(CephWorkPrefix+d.Account+d.ID), nil)
	}
}
