package object_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestListingsOfOneAccountLeaveConnectionsToOthers(t *testing.T) {
	suite.UseConnections(t, 9)
	synctest.Test(t, func(t *testing.T) {
		w, db := externalWorld(t, false)
		buckets := []string{"one", "two"}
		for _, name := range buckets {
			w.bucket(name)
			w.put(name, "k", nil)
		}
		testutil.MustGet(w.Buckets.CreateBucket(ctx, bob, object.CreateBucketInput{Name: "other"}))(t)
		db.RowDelay = time.Second
		var listings sync.WaitGroup
		defer listings.Wait()
		for i := range 40 {
			listings.Go(func() {
				if _, err := w.List(ctx, alice, &object.ListInput{Bucket: buckets[i%2], MaxKeys: 9}); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		start := time.Now()
		testutil.MustGet(w.List(ctx, bob, &object.ListInput{Bucket: "other", MaxKeys: 9}))(t)
		if views, waited := db.Usage().Views, time.Since(start); views != 8 || waited > 0 {
			t.Errorf("one account has %d Views and another waits %v, want 8 and no wait", views, waited)
		}
	})
}
