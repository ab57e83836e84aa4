package history

import (
	"context"
	"time"

	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// Disks is the capacity of the working devices, in raw bytes that include replicas and parity.
type Disks struct {
	Devices int64 `json:"devices"`
	Used    int64 `json:"usedBytes"`
	Free    int64 `json:"freeBytes"` // includes space reclaimable from deleted objects
	Left    int64 `json:"leftBytes"` // bytes writable until the first device is full
}

// DisksOf returns the current space of a pool.
func DisksOf(pool *blobpool.Pool) Disks {
	rg, usage := pool.Ring(), pool.Usage()
	c := blobpool.CapacityOf(rg, usage)
	d := Disks{Used: c.Used, Free: c.Free + c.Reclaimable, Left: c.Left}
	for _, u := range usage {
		if u.Works && u.Device.State != ring.Failed {
			d.Devices++
		}
	}
	return d
}

func (d Disks) values() []metric.Value {
	return []metric.Value{one(devices, d.Devices), one(usedBytes, d.Used), one(freeBytes, d.Free)}
}

// Forecast describes when the first disk will be full if the disks keep filling as they have.
type Forecast struct {
	Disks
	// Outlook is "full", "unknown" with less than a day of history, "steady" without growth, "distant" if the space
	// lasts for more than five years, and otherwise "filling".
	Outlook string    `json:"outlook"`
	Full    time.Time `json:"full,omitzero"` // only while filling
	PerDay  int64     `json:"bytesPerDay"`
	Hours   int64     `json:"hours"` // length of the history that was used
}

const (
	hour         = 3600
	leastHours   = 24     // so that a nightly backup is part of the history
	historyHours = 7 * 24 // so that a weekly backup is part of the history
	horizonDays  = 5 * 365
)

// Predict returns the forecast for the current disks.
func Predict(ctx context.Context, store *metric.Store, now Disks) (Forecast, error) {
	end := time.Now().Add(-metric.Delay).Truncate(time.Minute).Unix()
	var series [3][]metric.Point // they are recorded together, so they have the same times
	for i, name := range [...]string{devices, usedBytes, freeBytes} {
		var err error
		// The empty node name selects the series of the whole region.
		if series[i], err = read(ctx, store, "", name, hour, end-(historyHours+1)*hour, end); err != nil {
			return Forecast{}, err
		}
	}
	f, count, used, free := Forecast{Disks: now}, series[0], series[1], series[2]
	var grown, shrunk float64
	for i := 1; i < min(len(count), len(used), len(free)); i++ {
		// Skip intervals in which a disk was added or removed: the change in the totals is not growth.
		if a, b := count[i-1].Data, count[i].Data; min(a.Min, b.Min) == max(a.Max, b.Max) {
			f.Hours += (count[i].Time - count[i-1].Time) / hour
			grown += average(used[i]) - average(used[i-1])
			shrunk += average(free[i-1]) - average(free[i])
		}
	}
	if f.Hours >= leastHours {
		// Use the larger rate. Only free space reflects other files on the disks, and only used space stays accurate
		// when a disk is enlarged.
		f.PerDay = int64(max(grown, shrunk) * 24 / float64(f.Hours))
	}
	switch {
	case now.Devices > 0 && now.Left <= 0:
		f.Outlook = "full"
	case now.Devices == 0 || f.Hours < leastHours:
		f.Outlook = "unknown"
	case f.PerDay <= 0:
		f.Outlook = "steady"
	case now.Left/f.PerDay >= horizonDays:
		f.Outlook = "distant"
	default:
		f.Outlook, f.Full = "filling", time.Unix(end+int64(float64(now.Left)/float64(f.PerDay)*24*hour), 0).UTC()
	}
	return f, nil
}
