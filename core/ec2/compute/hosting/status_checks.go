package hosting

import (
	"context"
	"errors"
	"slices"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// StatusReport holds new results of the status checks of an instance.
type StatusReport struct {
	Account, Instance string
	Checks            records.StatusChecks
}

// reportsPerCommit is small, because a change of any one of the instances makes the commit start again.
const reportsPerCommit = 50

// ReportStatus stores the results of status checks. It ignores results for an instance that does not run, has left the
// reporting host, or has been started or rebooted since.
func (s *Service) ReportStatus(ctx context.Context, reports []StatusReport) error {
	var failed error
	ctx = kv.AllowStale(ctx, true)
	ctx = withReserve(ctx) // a full disk pauses guests, so reports matter most then
	for chunk := range slices.Chunk(reports, reportsPerCommit) {
		failed = errors.Join(failed, s.store.Update(ctx, "compute.ReportStatus", func(v kv.View, b *kv.Batch) error {
			for _, r := range chunk {
				i, rev, err := records.GetInstance(v, r.Account, r.Instance)
				if errors.Is(err, kv.ErrNotFound) {
					continue
				}
				if err != nil {
					return err
				}
				if i.State != records.Running || i.Host != r.Checks.Host || !r.Checks.Covers(i) ||
					i.Checks == r.Checks {
					continue
				}
				// The assignment is not written, because the host has nothing to do about its own report.
				i.Checks = r.Checks
				row := records.InstanceRow(r.Account, r.Instance)
				b.IfRevision(row, rev)
				b.Put(row, records.Schema.Encode(i))
			}
			return nil
		}))
	}
	return failed
}
