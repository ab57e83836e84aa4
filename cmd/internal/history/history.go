// Package history records and reads the operator's charts: requests, capacity and each node, minute by minute.
//
// The data is kept by package metric, so it outlasts restarts, is the same on all nodes, and expires after
// metric.Retention. A request costs a few atomic additions. The package knows no accounts and no permissions.
package history

import (
	"context"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/services/metric"
)

// maxPoints limits the length of a series.
const maxPoints = 1440

// History holds time series by metric name. Times are Unix seconds.
type History struct {
	Start  int64              `json:"start"`
	End    int64              `json:"end"`
	Series map[string][]Point `json:"series"`
}

// Point is the value of the period that begins at a time. Periods without data have no point.
type Point struct {
	Time  int64   `json:"time"`
	Value float64 `json:"value"`
}

// The stored names of the metrics.
const (
	requests, clientErrors, serverErrors = "requests", "clientErrors", "serverErrors"
	bytesIn, bytesOut                    = "bytesIn", "bytesOut"
	s3Latency, apiLatency                = "s3Latency", "apiLatency"
	usedBytes, freeBytes, devices        = "usedBytes", "freeBytes", "devices"
	cpu, memory                          = "cpu", "memory"
	reservedCPU, reservedMemory          = "reservedCpu", "reservedMemory"
	volumeFreeBytes                      = "volumeFreeBytes"
)

// Read returns the metrics of a node, or of the region if node is empty. They cover the given number of seconds up to
// the last complete minute, with one point per period.
func Read(ctx context.Context, store *metric.Store, node string, seconds, period int) (History, error) {
	if most := int(metric.Retention.Seconds()); period <= 0 || period%60 != 0 || seconds <= 0 || seconds%period != 0 ||
		seconds > most || seconds/period > maxPoints {
		return History{}, errs.New(errs.Invalid, "",
			"period must be a multiple of 60, and seconds 1 to %d periods and at most %d", maxPoints, most)
	}
	end := time.Now().Add(-metric.Delay).Truncate(time.Minute).Unix()
	h := History{end - int64(seconds), end, map[string][]Point{}}
	names := []string{requests, reservedCPU, reservedMemory, cpu, memory, volumeFreeBytes}
	if node == "" {
		// Only the first three metrics exist for the region as well as for each node.
		names = append(names[:3], clientErrors, serverErrors, bytesIn, bytesOut, s3Latency, apiLatency, usedBytes,
			freeBytes)
	}
	for _, name := range names {
		points, err := read(ctx, store, node, name, period, h.Start, h.End)
		if err != nil {
			return h, err
		}
		for _, p := range points {
			add := func(name string, x float64) { h.Series[name] = append(h.Series[name], Point{p.Time, x}) }
			switch name {
			case requests, clientErrors, serverErrors, bytesIn, bytesOut:
				add(name, p.Data.Sum/float64(period))
			case s3Latency, apiLatency:
				for _, percent := range []string{"50", "99"} {
					x, _ := p.Data.Statistic("p" + percent)
					add(name+"P"+percent, x)
				}
			default:
				add(name, average(p))
			}
		}
	}
	return h, nil
}

func read(
	ctx context.Context, store *metric.Store, node, name string, period int, start, end int64,
) ([]metric.Point, error) {
	s := metric.OperatorSource(node)
	q := metric.Stat{Namespace: s.Namespace, Name: name, Dimensions: s.Dimensions, Statistic: "p50", Period: period}
	return store.Read(ctx, s.Account, &q, start, end)
}

func average(p metric.Point) float64 { return p.Data.Sum / p.Data.Count }
