package cephpool

import (
	"context"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/hypervisor/ceph"
)

// Adoption makes a new volume a clone of an RBD snapshot that this region has not created. Aureole only reads the
// snapshot's data, and never removes it.
type Adoption struct {
	SizeGiB        int
	pool, snapshot string
}

// PlanAdoption checks that [POOL/]IMAGE@SNAPSHOT can be cloned into a registered pool for an account.
func (s *Service) PlanAdoption(ctx context.Context, account, name, snapshot string) (*Adoption, error) {
	path, at, _ := strings.Cut(snapshot, "@")
	parts := strings.SplitN(path, "/", 2)
	if !ceph.ValidName(at) || slices.ContainsFunc(parts, func(s string) bool { return !ceph.ValidName(s) }) {
		return nil, invalid("%.200q must have the form [POOL/]IMAGE@SNAPSHOT; create the snapshot with rbd snap create",
			snapshot)
	}
	var settings records.Settings
	_, err := records.Get(s.cfg.Records.Latest(ctx), records.SettingsRow(account), &settings)
	if records.IgnoreNotFound(err) != nil {
		return nil, err
	}
	if settings.Encrypt {
		return nil, errEncrypts
	}
	p, err := s.openPool(ctx, name)
	if err != nil {
		return nil, Explain(err)
	}
	info, err := p.client.Info(ctx, snapshot)
	if err == nil {
		_, err = p.client.Capabilities(ctx, parts[len(parts)-1], info)
	}
	if err != nil {
		return nil, invalid("cannot adopt %s: %v", snapshot, err)
	}
	return &Adoption{int((info.Size + 1<<30 - 1) >> 30), name, snapshot}, p.CheckCapacity()
}

var errEncrypts = invalid("a clone cannot be encrypted; disable the account's EBS encryption by default while you adopt")

// Apply is part of the transaction that creates the volume.
func (a *Adoption) Apply(tx *records.Tx, d *records.Volume) error {
	if d.Key.Encrypted() {
		return errEncrypts
	}
	d.SetBackend(a.pool)
	return images.Put(table.Tx{View: tx.View, Batch: tx.Batch, Account: d.Account}, d.RBDImage().Name,
		&image{Pool: a.pool, Parent: a.snapshot})
}
