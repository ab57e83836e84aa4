package hosting

import (
	"context"

	"github.com/aureole-cloud/aureole/core/ec2/compute/placement"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
)

// ChangeBackend records a step of a volume's move to another backend. It does nothing if the step no longer applies, so
// the host has to read the outcome from the record. problem is for records.ChangeFail.
func (s *Service) ChangeBackend(
	ctx context.Context, observed *records.Volume, step records.ChangeStep, problem string,
) error {
	return s.reportVolume(ctx, observed, func(tx *records.Tx, d *records.Volume) error {
		c := &d.Change
		// Each attempt takes a layer number, so a report from before an attempt cannot apply after it.
		between := c.Attempt == 0 && d.Layer == observed.Layer
		during := c.Attempt != 0 && c.Attempt == observed.Change.Attempt
		switch {
		case between && step == records.ChangeBegin && d.ReadyToCopy():
			return beginAttempt(tx, d)
		case during && step == records.ChangeProgress:
			c.Percent = min(max(observed.Change.Percent, 0), 99)
		case during && step == records.ChangeSwitch:
			*d = *d.Switched()
			tx.PutOnce([]byte(records.FreeChunksRow), nil) // the source snapshot's chunks may now be unused
			return followInstance(tx, d)
		case during && step == records.ChangeSwitchInPlace && d.Pool == "" && records.PoolOfBackend(c.To) == "":
			d.SetBackend(c.To)
			d.SetMirrorHost("", false)
			c.To, c.Attempt = "", 0
			return followInstance(tx, d)
		case during && step == records.ChangeAbort:
			c.Attempt, c.Percent = 0, 0
		case between && step == records.ChangeCleaned && c.Spare:
			*c = records.BackendChange{To: c.To}
			if !d.Modifying() {
				d.Modification.Ended = records.Millis(tx.Now)
			}
		case c.Attempt == 0 && step == records.ChangeFail && c.To != "" &&
			d.Modification.Number == observed.Modification.Number:
			m := &d.Modification
			d.Type, d.IOPS, d.Throughput = m.Type, m.IOPS, m.Throughput
			d.LimitIOPS, d.LimitBytes = m.LimitIOPS, m.LimitBytes
			c.To, m.Error, m.Ended = "", problem, 0 // the host applies the former limits again
		default:
			return errNoCommit
		}
		return nil
	})
}

func beginAttempt(tx *records.Tx, d *records.Volume) error {
	i, err := tx.InstanceOf(d)
	if err != nil {
		return err
	}
	if i != nil && (i.Host != d.Host || i.MoveTo != "" || i.State != records.Running && i.State != records.Stopped) {
		return errNoCommit
	}
	d.Layer++
	d.Change.Attempt, d.Change.Spare, d.Change.Percent = d.Layer, true, 0
	// The target is written beside the mirrored files, but only on this host. A mirror would take that for corruption.
	if d.Change.To == records.BackendLocal {
		d.SetMirrorHost("", false)
	}
	return nil
}

// followInstance schedules the move of a volume that was attached to an instance on another host during the copy.
func followInstance(tx *records.Tx, d *records.Volume) error {
	i, err := tx.InstanceOf(d)
	if err != nil || i == nil || i.Host == d.Host {
		return err
	}
	return placement.PlaceVolume(tx, d, i)
}
