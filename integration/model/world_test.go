package model

import (
	"context"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
)

// world is the installation of one history.
type world struct {
	t     *testing.T
	cloud *cloudtest.Cloud
	seed  uint64

	primary         atomic.Pointer[[]*cloudtest.Node]
	secondary, tier *cloudtest.Node
	shared          cloudtest.Account // exists in both regions
	facts           list[fact]
	deleted         list[string] // IDs of accounts

	running   context.Context // done after the first violation
	abort     context.CancelFunc
	nextFault atomic.Pointer[chan struct{}] // closed just before a fault
	calm      chan struct{}                 // closed after the last fault

	faults, requests, unknown atomic.Int64
}

func newWorld(t *testing.T, c *cloudtest.Cloud, seed uint64) *world {
	w := &world{t: t, cloud: c, seed: seed, calm: make(chan struct{})}
	w.running, w.abort = context.WithCancel(t.Context())
	w.nextFault.Store(new(make(chan struct{})))
	w.primary.Store(new(c.StartCluster(3, cloudtest.RegionFlags("us-east-1")...)))
	w.secondary, w.tier = c.Start(cloudtest.RegionFlags("us-west-2")...), c.Start()
	w.shared = w.anyNode().CreateAccount("shared")
	c.Pair(w.nodes(), []*cloudtest.Node{w.secondary}, w.shared.ID)
	return w
}

// nodes returns the nodes of the primary region, whether they run or not.
func (w *world) nodes() []*cloudtest.Node { return *w.primary.Load() }

// anyNode does not use the seed, because the number of retries would then change an actor's later choices.
func (w *world) anyNode() *cloudtest.Node {
	nodes := w.nodes()
	return nodes[rand.N(len(nodes))]
}

// together runs functions concurrently and waits for them. After a violation, they exit at their next request.
func (w *world) together(all ...func()) {
	var running sync.WaitGroup
	for _, f := range all {
		running.Go(f)
	}
	running.Wait()
}

func (w *world) exitIfAborted() {
	if w.running.Err() != nil {
		runtime.Goexit()
	}
}

// Each exported method of these types has the signature func(*actor) workload. It creates what its workload needs.
type (
	tenantFeatures   struct{} // run for each account
	operatorFeatures struct{} // run once
)

// workload is one actor's use of one feature. Its functions are called one at a time, and all are optional.
type workload struct {
	operations []func()      // chosen at random
	pause      time.Duration // least time between two operations
	verify     func()        // waits for background work, and compares the whole state with the model
	cleanUp    func()        // deletes resources, and checks that they leave nothing behind

	actor *actor
}

func (w *world) startWorkloads(features any, owner *actor) []workload {
	var all list[workload]
	var starts []func()
	for method, value := range reflect.ValueOf(features).Methods() {
		starts = append(starts, func() {
			a := owner.fork(method.Name)
			l := value.Interface().(func(*actor) workload)(a)
			l.actor = a
			all.add(l)
		})
	}
	w.together(starts...)
	w.exitIfAborted()
	return all.all()
}

func (w *world) each(all []workload, f func(workload)) {
	var calls []func()
	for _, l := range all {
		calls = append(calls, func() { f(l) })
	}
	w.together(calls...)
	w.exitIfAborted()
}

// runUntilCalm starts most operations just before a fault. A request takes about a millisecond of virtual time, so a
// fault at an independent moment would almost never interrupt one.
func (l workload) runUntilCalm() {
	a := l.actor
	for len(l.operations) > 0 {
		for _, i := range a.random.Perm(len(l.operations)) {
			select {
			case <-a.calm:
				return
			case <-*a.nextFault.Load():
			case <-time.After(a.between(3*time.Second, 2*time.Minute)):
			}
			a.sleep(a.between(100*time.Microsecond, 5*time.Millisecond))
			l.operations[i]()
			select {
			case <-a.calm:
				return
			case <-time.After(l.pause):
			}
		}
	}
}

func (l workload) runVerify() {
	if l.verify != nil {
		l.verify()
	}
}

func (l workload) runCleanUp() {
	if l.cleanUp != nil {
		l.cleanUp()
	}
}

// fact is something that must hold from now on: at any node, and in every backup that starts later.
type fact struct {
	owner *actor
	check func(*actor)
}

// establish checks a fact, and has it checked again throughout the history. check must use only the actor it is given.
func (a *actor) establish(check func(*actor)) {
	if !a.temporary {
		a.facts.add(fact{a, check})
	}
	check(a)
}

func (w *world) checkFacts(facts []fact, node func() *cloudtest.Node) {
	for _, f := range facts {
		checker := *f.owner
		checker.node = node
		f.check(&checker)
	}
}

func (operatorFeatures) Facts(a *actor) workload {
	return workload{operations: []func(){func() {
		if all := a.facts.all(); len(all) > 0 {
			a.checkFacts([]fact{pick(a, all...), pick(a, all...)}, a.anyNode)
		}
	}}}
}

// list is a slice that is safe for concurrent use.
type list[T any] struct {
	mu    sync.Mutex
	items []T
}

func (l *list[T]) add(item T) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.items = append(l.items, item)
}

func (l *list[T]) all() []T {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.items)
}
