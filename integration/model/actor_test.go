package model

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// invariant names what a failed check has violated.
type invariant string

const (
	dataStays     invariant = "acknowledged data stays readable"
	accessRevoked invariant = "revoked access stays revoked"
	nothingLeaks  invariant = "nothing is leaked or duplicated"
	statusIsTrue  invariant = "status is healthy only when that is true"
	workSucceeds  invariant = "faults delay valid work, and do not fail it"
)

// resultTimeout is how long an actor waits for a result while faults continue.
const resultTimeout = 10 * time.Minute

// actor is a sequential client: of a tenant, or the operator's.
type actor struct {
	*world
	name      string // also valid as the name of a bucket, a queue or a stack
	account   cloudtest.Account
	temporary bool // the account is deleted during the history
	node      func() *cloudtest.Node
	random    *rand.Rand
	history   *list[string]
}

func (w *world) newTenant(name string, account cloudtest.Account) *actor {
	return &actor{
		world: w, name: name, account: account, node: w.anyNode, history: new(list[string]),
		random: rand.New(rand.NewPCG(w.seed, uint64(crc32.ChecksumIEEE([]byte(name))))),
	}
}

func (w *world) newOperator(name string) *actor { return w.newTenant(name, operatorOf(w.anyNode())) }

func operatorOf(n *cloudtest.Node) cloudtest.Account {
	return cloudtest.Account{AccessKey: n.AccessKey, SecretKey: n.SecretKey}
}

// fork returns another actor of the same account.
func (a *actor) fork(name string) *actor {
	other := a.newTenant(a.name+"-"+strings.ToLower(name), a.account)
	other.temporary = a.temporary
	return other
}

// at returns the same actor, calling one node instead of any node of the primary region.
func (a actor) at(n *cloudtest.Node) *actor {
	a.node = func() *cloudtest.Node { return n }
	return &a
}

// as returns the same actor with another access key.
func (a actor) as(account cloudtest.Account) *actor {
	a.account = account
	return &a
}

func pick[T any](a *actor, from ...T) T { return from[a.random.IntN(len(from))] }

// between returns a random duration. Each order of magnitude is equally likely.
func (a *actor) between(least, most time.Duration) time.Duration {
	return time.Duration(float64(least) * math.Pow(float64(most)/float64(least), a.random.Float64()))
}

// unique returns a new name or value.
func (a *actor) unique() string { return fmt.Sprintf("u%012x", a.random.Uint64N(1<<48)) }

func (a *actor) sleep(d time.Duration) {
	testutil.Sleep(a.running, d)
	a.exitIfAborted()
}

func (a *actor) record(format string, args ...any) {
	line := strings.Join(strings.Fields(fmt.Sprintf(format, args...)), " ")
	a.history.add(time.Now().Format("15:04:05.0000 ") + line)
	a.cloud.Logf("%s: %s", a.name, line)
}

// violated fails the history, and does not return.
func (a *actor) violated(i invariant, format string, args ...any) {
	a.exitIfAborted()
	a.abort()
	what, lines := fmt.Sprintf(format, args...), a.history.all()
	a.cloud.Logf("%s: VIOLATION: %s", a.name, what)
	a.t.Errorf("seed %d: %s has found a violation of %q:\n%s\nits latest steps:\n%s", a.seed, a.name, i, what,
		strings.Join(lines[max(0, len(lines)-30):], "\n"))
	runtime.Goexit()
}

func (a *actor) require(i invariant, err error) {
	if err != nil {
		a.violated(i, "%v", err)
	}
}

// eventually waits until check succeeds.
func (a *actor) eventually(i invariant, check func() error) {
	start := time.Now()
	for err := check(); err != nil; err = check() {
		waited := time.Since(start)
		if waited > resultTimeout {
			a.violated(i, "after %v: %v", resultTimeout, err)
		}
		a.sleep(min(time.Second/2+waited/2, 20*time.Second))
	}
}

// same returns an error unless two lists have the same elements, equally often.
func same(what string, got, want []string) error {
	got, want = slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))
	if !slices.Equal(got, want) {
		return fmt.Errorf("%s are %v, want %v", what, got, want)
	}
	return nil
}

// reply is the result of a request.
type reply struct {
	tenant.Body
	status int // 0 without a response
	header http.Header
}

func (r reply) ok() bool { return r.status/100 == 2 }

// unknown reports whether the request may or may not take effect, now or later.
func (r reply) unknown() bool { return r.status == 0 || r.status >= 500 }

func (r reply) code() string {
	if r.ok() {
		return ""
	}
	code := cmp.Or(r.Text("Code"), r.Text("__type"), fmt.Sprint(r.status))
	return code[strings.LastIndex(code, "#")+1:]
}

// try makes a call once. A client error is a violation, unless its code is among the expected ones.
func (a *actor) try(call tenant.Call, expected ...string) (r reply) {
	a.exitIfAborted()
	node, start := a.node(), time.Now()
	client := node.ClientOf(a.account)
	defer client.Close()
	response, err := client.Send(call)
	if err != nil {
		r.Body = []byte(err.Error())
	} else {
		r = reply{response.Body, response.Status, response.Header}
	}
	if r.ok() && call.Service == "s3" && call.Request.Method != "GET" && r.Text("Code") != "" {
		r.status = http.StatusInternalServerError // as at AWS, a slow copy or completion fails after its status 200
	}
	result := ""
	if !r.ok() {
		result = r.code() + " " + cmp.Or(r.Text("Message"), string(r.Body))
	}
	a.record("%s %.160s at %s: %d %.300s (%v)",
		call.Name, summary(call), node.Name, r.status, result, time.Since(start))
	a.requests.Add(1)
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
	case r.unknown():
		a.unknown.Add(1)
	case !r.ok() && !slices.Contains(expected, r.code()):
		a.violated(workSucceeds, "%s was rejected: %s", call.Name, result)
	}
	return r
}

func summary(call tenant.Call) string {
	if body := call.Request.Body; call.Request.Method == "PUT" && len(body) > 0 {
		return digest(body)
	}
	return string(call.Request.Body)
}

// must repeats a call until its outcome is known, as an SDK does. The call must be idempotent, or expected must have
// the codes that a repetition can get.
func (a *actor) must(call tenant.Call, expected ...string) (r reply) {
	a.eventually(workSucceeds, func() error {
		if r = a.try(call, expected...); r.unknown() {
			return fmt.Errorf("%s fails: %s", call.Name, r.Body)
		}
		return nil
	})
	return r
}

// run runs a command of the operator once.
func (a *actor) run(args ...string) (string, error) {
	a.exitIfAborted()
	node := a.node()
	output, err := node.CLI(args...)
	a.record("aureole %s at %s: error %.600v", strings.Join(args, " "), node.Name, err)
	return output, err
}

// mustRun repeats a command until it succeeds.
func (a *actor) mustRun(args ...string) (output string) {
	a.eventually(workSucceeds, func() (err error) {
		output, err = a.run(args...)
		return err
	})
	return output
}
