// Package cephpool manages the RBD images of volumes with the operator's Ceph key, which stays on the storage nodes. It
// registers and checks pools, creates and removes images, issues keys to hosts, and fences lost hosts.
//
// # Guarantees
//
//   - A host gets a key only for an image of a volume that the host has or is getting. The key names no other image,
//     but is no boundary against an attacker who has it; see docs/reference/ceph.md.
//   - After a takeover no key is issued until the earlier clients of the image are blocklisted; see fence.go.
//   - An image has a random name, which is committed before the image is created. Only such images are removed.
//   - An unconfirmed copy of the region (see package incarnation) changes nothing in Ceph, and issues no key.
//   - Every step can be repeated after a crash, and can run on two nodes at once.
//
// It needs Ceph's commands. The content, the size and the snapshots of a volume are the work of the volume's host.
package cephpool

import (
	"context"
	"io"
	"log/slog"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/diskfile"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/closure"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/storage/kv"
)

var (
	images = table.Table[image]{Prefix: "ceph.i", NoAuthority: true} // by records.RBDImage.Name
	bases  = table.Table[base]{Prefix: "ceph.b", NoAuthority: true}  // under the empty account
)

// Declaration declares the rows of the package. The quota of volumes limits their number.
func Declaration() table.Declaration {
	return table.Join(images.Declaration(), bases.Declaration(),
		table.Declaration{Families: controlstore.Unowned(images.Prefix, bases.Prefix)})
}

// Config holds the dependencies of a Service.
type Config struct {
	Store   kv.Store
	Records *records.Store
	Sealer  *iam.Sealer
	Logger  *slog.Logger

	// These read the content of base images.
	Restore   func(ctx context.Context, from *records.Content, disk io.WriterAt) error
	Objects   diskfile.Objects
	Inspector diskfile.Inspector
	Scratch   *diskfile.Scratch
}

// Service is safe for concurrent use.
type Service struct {
	cfg    Config
	tables table.Store
	calls  *controller.FairSemaphore // limits the commands that hosts cause
}

// workers is how many commands each kind of work runs at a time. A command takes about 50 MiB.
const workers = 4

// New returns a Service.
func New(c Config) *Service {
	return &Service{c, table.Store{KV: c.Store}, controller.NewFairSemaphore(2*workers, controller.SpareSlots)}
}

// Controllers returns the background work of the package, which one node of a cluster runs for all.
func (s *Service) Controllers(metrics *controller.Metrics) []func(context.Context) {
	job := func(c controller.Config[string], prefix string) func(context.Context) {
		c.Logger, c.Metrics, c.Workers, c.IgnorePauses = s.cfg.Logger, metrics, workers, true
		c.Sources = []controller.Source[string]{controller.Rows(s.cfg.Store, prefix)}
		return controller.New(c).Run
	}
	type config = controller.Config[string]
	return []func(context.Context){
		job(config{Name: "ceph-pool", Reconcile: s.checkPool}, records.CephPools.Prefix),
		job(config{Name: "ceph-base-image", Reconcile: s.reconcileBase, Account: s.accountOfBase}, bases.Prefix),
		job(config{Name: "ceph-image", Reconcile: s.reconcileVolume, Account: accountInKey, Essential: true},
			records.CephWorkPrefix),
	}
}

func accountInKey(_ context.Context, key string) (string, error) {
	return key[:records.AccountIDLength], nil
}

// AccountHooks returns the hook that makes the deletion of an account wait until its data has left Ceph.
func (s *Service) AccountHooks() closure.Hooks {
	return closure.Hooks{Name: "RBD images", Remove: func(ctx context.Context, account string) (done bool, _ error) {
		err := s.update(ctx, "", func(tx table.Tx) error {
			done = false
			for _, err := range images.List(tx.View, account, table.Range{}) {
				return err
			}
			its := func(b *base) bool { return b.Account == account || b.From.Account == account }
			left, err := expireBases(tx, its)
			done = left == 0
			return err
		})
		return done, err
	}}
}

// update also works on a full disk, because deletions and recoveries depend on it.
func (s *Service) update(ctx context.Context, account string, plan func(table.Tx) error) error {
	return s.tables.Update(kv.WithReserve(ctx, kv.ReserveAll), account, plan)
}

// Unavailable wraps a temporary failure with a message that the owner of a volume may see.
func Unavailable(state string, err error) error {
	return &errs.E{Kind: errs.Unavailable, Reason: records.NoVolumeCapacity, Err: err,
		Msg: "The Ceph pool of a volume is " + state}
}
