//go:build long

package messaging

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

var (
	length = flag.Duration("queues.length", time.Minute, "of a measurement, and of the warm-up that a JVM needs")
	depth  = flag.Int("queues.depth", 1_000_000, "messages in the deep queue")
)

// client calls the actions of one queue.
type client struct {
	tenant.Client
	url string
}

func (c *client) call(action, members string, args ...any) (tenant.Body, error) {
	call := tenant.REST("sqs", "POST", "/", fmt.Appendf(nil, "{"+members+"}", args...))
	call.Request.Set("Content-Type", "application/x-amz-json-1.0")
	call.Request.Set("X-Amz-Target", "AmazonSQS."+action)
	return c.Do(call)
}

func newQueue(b *testing.B, to wire.Target, name string) *client {
	c := &client{Client: tenant.Client{Target: to}}
	b.Cleanup(c.Close)
	testutil.EventuallySucceeds(b, "a queue", func() error {
		var out struct{ QueueURL string }
		body, err := c.call("CreateQueue", `"QueueName":%q`, name)
		err = cmp.Or(err, json.Unmarshal(body, &out))
		c.url = out.QueueURL
		return err
	})
	return c
}

func (c *client) send() error {
	_, err := c.call("SendMessage", `"QueueUrl":%q,"MessageBody":"%0100d"`, c.url, 0)
	return err
}

type entry struct {
	ID            string `json:"Id"`
	ReceiptHandle string `json:",omitempty"`
	MessageBody   string `json:",omitempty"`
}

func (c *client) receive(n, seconds int) ([]entry, error) {
	var out struct{ Messages []entry }
	body, err := c.call("ReceiveMessage", `"QueueUrl":%q,"MaxNumberOfMessages":%d,"WaitTimeSeconds":%d`,
		c.url, n, seconds)
	err = cmp.Or(err, json.Unmarshal(body, &out))
	return out.Messages, err
}

func (c *client) batch(action string, entries []entry) error {
	for i := range entries {
		entries[i].ID = strconv.Itoa(i)
	}
	text, err := json.Marshal(entries)
	if err == nil {
		_, err = c.call(action, `"QueueUrl":%q,"Entries":%s`, c.url, text)
	}
	return err
}

// cycle sends, receives and deletes a message, and returns the time of the receive.
func (c *client) cycle() (time.Duration, error) {
	err := c.send()
	began := time.Now()
	var got []entry
	for err == nil && len(got) == 0 {
		if got, err = c.receive(1, 0); err == nil && len(got) == 0 {
			err = c.send() // moto can give one message to two clients
		}
	}
	took := time.Since(began)
	if err == nil {
		_, err = c.call("DeleteMessage", `"QueueUrl":%q,"ReceiptHandle":%q`, c.url, got[0].ReceiptHandle)
	}
	return took, err
}

// crowd lets n clients repeat a step while more returns true.
func (c *client) crowd(n int, more func() bool, step func(*client) error) error {
	var all errgroup.Group
	for range n {
		all.Go(func() (err error) {
			own := &client{tenant.Client{Target: c.Target}, c.url}
			defer own.Close()
			for err == nil && more() {
				err = step(own)
			}
			return err
		})
	}
	return all.Wait()
}

func times(n int) func() bool {
	var done atomic.Int64
	return func() bool { return done.Add(1) <= int64(n) }
}

func peer(b *testing.B, port, program string, args ...string) wire.Target {
	cmd := exec.CommandContext(b.Context(), program, args...)
	testutil.Must(b, cmd.Start())
	b.Cleanup(func() { _ = cmd.Wait() }) // it is killed
	return wire.Target{Endpoint: "http://127.0.0.1:" + port, Access: "a", Secret: "s", Region: "us-east-1"}
}

// BenchmarkSingleMessages needs a network namespace, because the other servers have fixed ports.
func BenchmarkSingleMessages(b *testing.B) {
	measure := func(b *testing.B, to wire.Target) {
		q := newQueue(b, to, "work")
		for range 2 { // the first round is the warm-up
			var done, failed atomic.Int64
			began := time.Now()
			testutil.Must(b, q.crowd(32, func() bool { return time.Since(began) < *length }, func(c *client) error {
				if _, err := c.cycle(); err != nil {
					failed.Add(1)
				} else {
					done.Add(1)
				}
				return nil
			}))
			b.ReportMetric(float64(done.Load())/time.Since(began).Seconds(), "messages/s")
			b.ReportMetric(float64(failed.Load()), "failures")
		}
	}
	b.Run("aureole", func(b *testing.B) { measure(b, start(b).Target()) })
	b.Run("moto", func(b *testing.B) { measure(b, peer(b, "5000", cached(b, "moto/bin/moto_server"))) })
	b.Run("elasticmq", func(b *testing.B) {
		measure(b, peer(b, "9324", "java", "-cp", cached(b, "jars-elasticmq/*"), "org.elasticmq.server.Main"))
	})
}

// BenchmarkDepth compares the median receive with that from a server that has 100 messages. The two take turns.
func BenchmarkDepth(b *testing.B) {
	small, large := newQueue(b, start(b).Target(), "small"), newQueue(b, start(b).Target(), "large")
	compare := func(unit string) {
		var took [2][]time.Duration
		for i := range 1000 {
			took[i%2] = append(took[i%2], testutil.MustGet([]*client{small, large}[i%2].cycle())(b))
		}
		slices.Sort(took[0])
		slices.Sort(took[1])
		b.ReportMetric(float64(took[1][250])/float64(took[0][250]), unit)
	}
	fill := func(c *client) error {
		return c.batch("SendMessageBatch", slices.Repeat([]entry{{MessageBody: strings.Repeat("0", 100)}}, 10))
	}
	testutil.Must(b, small.crowd(1, times(10), fill))
	testutil.Must(b, large.crowd(32, times(*depth/10+10), fill))
	compare("ratio-waiting")
	testutil.Must(b, large.crowd(32, times(*depth/10), func(c *client) error {
		got, err := c.receive(10, 1)
		return cmp.Or(err, c.batch("DeleteMessageBatch", got))
	}))
	compare("ratio-deleted")
}

// BenchmarkIdlePolls measures 5,000 long polls while they wait, and over 20 seconds, in which each is renewed once.
func BenchmarkIdlePolls(b *testing.B) {
	s := start(b)
	q, began := newQueue(b, s.Target(), "idle"), time.Now()
	var polls errgroup.Group
	polls.Go(func() error {
		return q.crowd(5000, func() bool { return time.Since(began) < 35*time.Second }, func(c *client) error {
			_, err := c.receive(1, 20)
			return err
		})
	})
	var used [3]float64
	for i, seconds := range []time.Duration{9, 10, 10} {
		time.Sleep(seconds * time.Second)
		used[i] = testutil.MustGet(s.Usage())(b).CPU.Seconds()
	}
	testutil.Must(b, polls.Wait())
	b.ReportMetric((used[1]-used[0])/10, "cores-waiting")
	b.ReportMetric((used[2]-used[0])/20, "cores-with-renewals")
}
