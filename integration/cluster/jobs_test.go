//go:build long

package cluster

import (
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"sync"
	"testing"

	"github.com/aureole-cloud/aureole/integration/mysqltest"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

func TestJobsAreSpreadAndTakenOver(t *testing.T) {
	t.Run("embedded", func(t *testing.T) { testJobs(t, "") })
	t.Run("external", func(t *testing.T) { testJobs(t, mysqltest.Start(t).NewDatabase(t)) })
}

// testJobs lets objects in many buckets expire. That needs lifecycle rules, the outbox and the collector.
func testJobs(t *testing.T, database string) {
	const buckets = 24
	var notified sync.Map
	keyPattern := regexp.MustCompile(`round\d-\d+`)
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		event, _ := io.ReadAll(r.Body)
		notified.Store(string(keyPattern.Find(event)), true)
	}))
	defer hook.Close()
	start := func(first *node) *node {
		m := onLoopback(t, first, database)
		m.SetEnv("AUREOLE_LIFECYCLE_DAY", "20s")
		m.SetEnv("AUREOLE_DELETE_GRACE", "2s")
		m.Kill()
		testutil.Must(t, m.Start())
		return m
	}
	a := start(nil)
	b, c := start(a), start(a)
	a.settle()
	a.cli("admin", "target", "put", "hook", "--kind", "webhook", "--url", hook.URL)
	for n := range buckets {
		a.want(200, wire.Request{Method: "PUT", Path: fmt.Sprint("/jobs", n)})
		for query, document := range map[string]string{
			"notification": "<NotificationConfiguration><QueueConfiguration><Queue>arn:aureole:webhook:::hook</Queue>" +
				"<Event>s3:LifecycleExpiration:*</Event></QueueConfiguration></NotificationConfiguration>",
			"lifecycle": "<LifecycleConfiguration><Rule><Filter/><Status>Enabled</Status>" +
				"<Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>",
		} {
			r := wire.Request{Method: "PUT", Path: fmt.Sprint("/jobs", n), Query: query, Body: []byte(document)}
			sum := md5.Sum(r.Body)
			r.Set("Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
			a.want(200, r)
		}
	}
	put := func(round int) {
		for n := range buckets {
			path := fmt.Sprintf("/jobs%d/round%d-%[1]d", n, round)
			b.want(200, wire.Request{Method: "PUT", Path: path, Body: body(2)})
		}
	}
	awaitEvents := func(round int) {
		for n := range buckets {
			key := fmt.Sprintf("round%d-%d", round, n)
			testutil.Eventually(t, "the expiry of "+key, func() bool { _, ok := notified.Load(key); return ok })
		}
	}
	put(1)
	awaitEvents(1)
	for _, metric := range []string{"aureole_lifecycle_expired_total", "aureole_repair_collected_blobs_total"} {
		testutil.EventuallySucceeds(t, metric, func() error {
			var n [3]float64
			for i, m := range []*node{a, b, c} {
				n[i] = testutil.MustGet(m.Metric(metric))(t)
			}
			if n[0]+n[1]+n[2] < buckets || max(n[0], n[1], n[2]) == buckets {
				return fmt.Errorf("the nodes have counted %v, want %d from more than one node", n, buckets)
			}
			return nil
		})
	}
	put(2)
	a.Kill()
	awaitEvents(2)
}
