package object_test

import (
	"maps"
	"time"

	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// checkMeters runs at the end of every test with a world: the deltas of each bucket and storage class must add up to
// what the rows hold, and to nothing for a deleted bucket.
func (w *world) checkMeters() {
	excess := map[meter.Resource]map[string]int64{}
	for _, shard := range kv.IndexShards(w.store) {
		testutil.Must(w.t, kv.Read(ctx, w.store, shard, func(v kv.View) error {
			prefix := []byte(meter.DeltaPrefix)
			it := v.Scan(kv.ScanOptions{Lower: prefix, Upper: keys.PrefixEnd(prefix)})
			for ok := it.First(); ok; ok = it.Next() {
				a := testutil.MustGet(meter.DecodeDelta(it.Key(), it.Value()))(w.t)
				if excess[a.Resource] == nil {
					excess[a.Resource] = map[string]int64{}
				}
				excess[a.Resource][a.Type] += a.N
			}
			return it.Close()
		}))
	}
	for r, levels := range excess {
		if stock := testutil.MustGet(w.Quotas.Stock(ctx, r))(w.t); stock != nil {
			testutil.Must(w.t, kv.Read(ctx, w.store, stock.Shard, func(v kv.View) error {
				levels[stock.Type] -= testutil.MustGet(stock.Total(v))(w.t)
				found := map[string]int64{}
				_, err := stock.Count(ctx, v, nil, time.Now().Add(time.Hour), found)
				for usageType, n := range found {
					levels[usageType] -= n
					levels[stock.Type] += n
				}
				return err
			}))
		}
		maps.DeleteFunc(levels, func(_ string, n int64) bool { return n == 0 })
		if len(levels) > 0 {
			w.t.Errorf("the meters of %v differ from its rows by %v", r, levels)
		}
	}
}
