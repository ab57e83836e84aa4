package stacks

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

var (
	sequences = flag.Int("stacks.sequences", testutil.Size(14, 54), "number of random sequences of stack operations")
	seedFlag  = flag.Uint64("stacks.seed", 0, "seed of the random sequences")
)

// TestRandomSequences runs random template changes, failures and rollbacks, and checks these rules:
//
//   - An updated stack equals a fresh stack from the same template.
//   - A rollback restores the previous state.
//   - A resource is replaced only where AWS's reference says so, and never for tags or defaults.
//   - A resource that is not replaced keeps its volumes, messages, objects and key material.
//   - No update gives a security group its default egress rules back.
//
// To repeat a sequence, give its seed and select its subtest.
func TestRandomSequences(t *testing.T) {
	t.Parallel()
	runSequences(t, false)
}

// runSequences needs a server that obeys account.fault if faults is set.
func runSequences(t *testing.T, faults bool) {
	const atOnce = 10
	cases, others := readCasesIn(t, "testdata/random"), readCases(t)
	names := slices.Concat(slices.Sorted(maps.Keys(cases)), slices.Sorted(maps.Keys(others)))
	maps.Copy(cases, others)
	seed, o := testutil.Seed(t, *seedFlag), newObserver(t)
	settings := options()
	settings.Args = append(settings.Args, "--block-public-access") // the default of AWS, to which stacks return
	server := harness.Start(t, settings)
	var running sync.WaitGroup
	slots := make(chan struct{}, atOnce)
	for n := range *sequences {
		name, nested := names[n/2%len(names)], n%2 == 1
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			t.Run(fmt.Sprint(n, "-", name), func(t *testing.T) {
				s := sequence{
					account: newAccount(t, server), observer: o, random: rand.New(rand.NewPCG(seed, uint64(n))),
					nest: nested, faults: faults, data: map[string]string{},
				}
				s.run(variant{all: cases[name]})
			})
		})
	}
	running.Wait()
}

// sequence is the life of one stack.
type sequence struct {
	*account
	*observer
	random       *rand.Rand
	nest, faults bool

	stack   string
	stable  variant           // what a rollback returns to
	before  state             // of stable
	data    map[string]string // by physical ID: the path of a bucket's object, or a key's ciphertext
	history []string
}

func (s *sequence) run(file variant) {
	defer func() {
		if s.t.Failed() {
			s.t.Logf("nested: %t\n%s", s.nest, strings.Join(s.history, "\n"))
		}
	}()
	if strings.Contains(fmt.Sprint(file.all), "Custom::Thing") {
		s.startProvider()
	}
	empty := s.inventory()
	s.createStack(file.withChanges(s.random))
	steps := []func(){
		s.change, s.change, s.changeTags, s.changeTags, s.changeDefaults, s.failAndRollBack, s.failAndRollBack,
		s.failAndStop,
	}
	if s.faults {
		steps = append(steps, s.failAnyCall, s.failAnyCall, s.failAnyCall)
	}
	for _, i := range s.random.Perm(len(steps))[:6] {
		steps[i]()
	}
	s.deleteStack()

	// The fresh stack is always flat, so nesting must not change the result either.
	s.stack = s.create(s.stable.resources().template(1), "CREATE_COMPLETE", s.stable.tagParameters()...)
	got, want := s.lines(s.before, "fresh"), s.lines(s.observe(s.stable), "fresh")
	// As at AWS, a group does not get its default egress rules back.
	want = slices.DeleteFunc(want, func(l string) bool { return allowsAllEgress(l) && !slices.Contains(got, l) })
	if d := difference(got, want); d != "" {
		s.t.Fatalf("the updated stack differs from a fresh one:%s", d)
	}
	s.deleteStack()
	if strings.Contains(fmt.Sprint(file.all), "BlockDeviceMappings") { // DeleteOnTermination may have been false
		available := s.query("ec2", "DescribeVolumes", "Filter.1.Name", "status", "Filter.1.Value.1", "available")
		for _, id := range elements(available, "volumeId") {
			s.query("ec2", "DeleteVolume", "VolumeId", id)
		}
	}
	s.wantInventory(empty)
}

func allowsAllEgress(line string) bool { return strings.Contains(line, "ipProtocol=-1 isEgress=true") }

// deploy creates or updates the stack, and waits. If the first status is a failure, deploy adds a resource that fails
// after some of the others, in the nested stack or in its parent.
func (s *sequence) deploy(v variant, want ...string) string {
	all, fails := v.resources(), want[0] != "CREATE_COMPLETE" && want[0] != "UPDATE_COMPLETE"
	s.emptyBuckets(v)
	inParent := fails && s.nest && s.random.IntN(3) == 0
	if fails && !inParent {
		awaited := slices.Clone(all)
		if s.random.IntN(2) == 0 {
			awaited = slices.DeleteFunc(awaited, func(resource) bool { return s.random.IntN(2) == 0 })
		}
		all = append(all, awaited.failing()[len(awaited)])
	}
	// The output makes each template differ from the one before.
	body := all.template(1) + fmt.Sprintf("Outputs: {Step: {Value: %d}}", len(s.history))
	s.history = append(s.history, fmt.Sprintln("=>", want, s.fault, v.tagParameters())+body)
	if s.nest {
		parent := parse(s.nested("Child", body))
		if inParent {
			parent = parent.failing()
		}
		body = parent.template(1)
	}
	params := append(v.tagParameters(), "DisableRollback", fmt.Sprint(strings.HasSuffix(want[len(want)-1], "FAILED")))
	action := "UpdateStack"
	if s.stack == "" {
		action, s.stack = "CreateStack", "sRANDOM"
	}
	s.stack = s.must(s.operation(action, s.stack, body, params...)).Text("StackId")
	return s.await(s.stack, want...)
}

// inner returns the stack that has the resources.
func (s *sequence) inner() (stack string, ids map[string]string) {
	ids = s.ids(s.stack)
	if child := ids["Child"]; child != "" {
		return child, s.ids(child)
	}
	return s.stack, ids
}

func (s *sequence) observe(v variant) state {
	now := state{structures: map[string][]structure{}}
	_, now.ids = s.inner()
	for _, r := range v.resources() {
		now.structures[r.name] = s.describe(s.account, r.kind, now.ids[r.name])
	}
	return now
}

// accept observes the stack, checks that it has kept all but some resources, and makes a variant the stable one.
func (s *sequence) accept(what string, v variant, replaceable map[string]bool) {
	now := s.observe(v)
	for _, r := range v.resources() {
		switch old := s.before.ids[r.name]; {
		case old == "" || replaceable[r.name]:
		case old != now.ids[r.name]:
			s.t.Errorf("%s has replaced %s: %s is now %s", what, r.name, old, now.ids[r.name])
		default:
			s.checkContents(what, r, now)
		}
		s.fill(r, now)
	}
	if s.t.Failed() {
		s.t.FailNow()
	}
	s.stable, s.before = v, now
}

// acceptUnchanged is like accept for an operation that must leave the state as it was.
func (s *sequence) acceptUnchanged(what string, v variant, replaceable map[string]bool) {
	want := s.lines(s.before, "any")
	s.accept(what, v, replaceable)
	if d := difference(s.lines(s.before, "any"), want); d != "" {
		s.t.Fatalf("%s has changed the state:%s", what, d)
	}
}

func (s *sequence) createStack(v variant) {
	if s.random.IntN(3) > 0 {
		s.deploy(v, "CREATE_COMPLETE")
		s.accept("the creation", v, nil)
		return
	}
	s.deploy(v, "CREATE_FAILED")
	s.accept("the failed creation", v, nil)
	s.deploy(v, "UPDATE_COMPLETE")
	s.acceptUnchanged("the retry of a failed creation", v, nil)
}

func (s *sequence) change() {
	v := s.stable.withChanges(s.random)
	s.deploy(v, "UPDATE_COMPLETE")
	s.accept("an update", v, s.stable.replaceable(v))
}

func (s *sequence) changeTags() {
	v := s.stable.toggled(s.random, isTag)
	v.stackTag = (v.stackTag + 1) % 3
	s.deploy(v, "UPDATE_COMPLETE")
	s.accept("a change of tags", v, nil)
}

func (s *sequence) changeDefaults() {
	v := s.stable.toggled(s.random, isDefault)
	s.deploy(v, "UPDATE_COMPLETE")
	s.acceptUnchanged("spelling out or omitting defaults", v, nil)
}

func (s *sequence) failAndRollBack() {
	v := s.stable.withChanges(s.random)
	v.stackTag = s.random.IntN(3)
	s.deploy(v, "UPDATE_ROLLBACK_COMPLETE")
	s.acceptRollback(v)
}

// failAndStop fails once or twice with DisableRollback. Then it rolls back, or deploys a template that works.
func (s *sequence) failAndStop() {
	var tried []variant
	for range 1 + s.random.IntN(2) {
		v := s.stable.withChanges(s.random)
		if tried != nil { // further replacements could need the names of the resources that await their cleanup
			v = tried[0].toggled(s.random, isInPlace)
		}
		tried = append(tried, v)
		s.deploy(v, "UPDATE_FAILED")
	}
	if s.random.IntN(2) == 0 {
		s.history = append(s.history, "=> RollbackStack")
		s.must(s.operation("RollbackStack", s.stack, ""))
		s.await(s.stack, "UPDATE_ROLLBACK_COMPLETE")
		s.acceptRollback(tried...)
		return
	}
	s.deploy(tried[0], "UPDATE_COMPLETE")
	s.accept("the retry of a failed update", tried[0], s.stable.replaceable(tried...))
}

// failAnyCall fails in the middle of a resource's update, perhaps after a crash of the controller.
func (s *sequence) failAnyCall() {
	v := s.stable.withChanges(s.random)
	s.fault = fmt.Sprint([]string{"fail-", "crash-"}[s.random.IntN(2)], 1+s.random.IntN(10))
	status := s.deploy(v, "UPDATE_COMPLETE", []string{"UPDATE_ROLLBACK_COMPLETE", "UPDATE_FAILED"}[s.random.IntN(2)])
	s.fault = "none"
	switch status {
	case "UPDATE_COMPLETE":
		s.accept("an update", v, s.stable.replaceable(v))
	case "UPDATE_FAILED": // the next update must first revert the half that has been applied
		next := v.toggled(s.random, isInPlace)
		s.deploy(next, "UPDATE_COMPLETE")
		s.accept("the update after a failed call", next, s.stable.replaceable(v, next))
	default:
		s.acceptRollback(v)
	}
}

// acceptRollback allows new IDs only for the types whose replacement begins with the deletion. None of them holds data.
func (s *sequence) acceptRollback(tried ...variant) {
	recreated := s.stable.replaceable(tried...)
	for _, r := range s.stable.all {
		recreated[r.name] = recreated[r.name] && slices.ContainsFunc(
			[]string{"Association", "Attachment", "SubnetCidrBlock", "MetricFilter"},
			func(ending string) bool { return strings.HasSuffix(r.kind, ending) })
	}
	s.acceptUnchanged("a rollback", s.stable, recreated)
}

// deleteStack also checks that only the injected failures have happened.
func (s *sequence) deleteStack() {
	stack, _ := s.inner()
	s.emptyBuckets(variant{})
	s.must(s.operation("DeleteStack", s.stack, ""))
	s.await(s.stack, "DELETE_COMPLETE")
	for line := range strings.Lines(strings.TrimSpace(s.failures(stack, "FAILED"))) {
		summary := strings.Contains(line, "The following resource(s) failed")
		if !summary && !strings.Contains(line, "Failing") && !strings.Contains(line, "injected") {
			s.t.Fatalf("a failure was not injected: %s", line)
		}
	}
}

func messages(now state, name string) int {
	sum := 0
	for _, kind := range []string{"", "Delayed"} {
		n, _ := strconv.Atoi(now.values(name, "Attributes", "ApproximateNumberOfMessages"+kind)[0])
		sum += n
	}
	return sum
}

// fill puts data in a resource that has none.
func (s *sequence) fill(r resource, now state) {
	switch id := now.ids[r.name]; {
	case r.kind == "AWS::SQS::Queue" && messages(now, r.name) == 0:
		fifo := ""
		if strings.HasSuffix(id, ".fifo") {
			fifo = `,"MessageGroupId":"g","MessageDeduplicationId":"d"`
		}
		s.must(tenant.JSON("sqs", "AmazonSQS.SendMessage", `{"QueueUrl":%q,"MessageBody":"m"%s}`, id, fifo))
	case s.data[id] != "":
	case strings.Contains(r.options, "filled"):
		s.data[id] = "/" + id + "/object"
		s.must(tenant.REST("s3", "PUT", s.data[id], []byte("data")))
	case slices.Contains(now.values(r.name, "KeyMetadata", "KeyState"), "Enabled"):
		encrypt := tenant.JSON("kms", "TrentService.Encrypt", `{"KeyId":%q,"Plaintext":"ZGF0YQ=="}`, id)
		s.data[id] = s.must(encrypt).Text("CiphertextBlob")
	}
}

// emptyBuckets lets the stack delete the buckets that a variant lacks.
func (s *sequence) emptyBuckets(v variant) {
	for _, r := range s.stable.all {
		if strings.Contains(r.options, "autodeleted") {
			continue
		}
		id := s.before.ids[r.name]
		if strings.Contains(r.options, "filled") && s.data[id] != "" && (v.all == nil || v.omitted[r.name]) {
			s.must(tenant.REST("s3", "DELETE", s.data[id], nil))
			delete(s.data, id)
		}
	}
}

// checkContents checks a resource that has kept its physical ID.
func (s *sequence) checkContents(what string, r resource, now state) {
	switch data := s.data[now.ids[r.name]]; {
	case r.kind == "AWS::SQS::Queue" && messages(now, r.name) == 0:
		s.t.Errorf("%s has lost the message of %s", what, r.name)
	case r.kind == "AWS::S3::Bucket" && data != "":
		s.wantIn(string(s.must(tenant.REST("s3", "GET", data, nil))), "data")
	case r.kind == "AWS::KMS::Key" && data != "" && !strings.Contains(r.properties, "Enabled: false"):
		s.wantIn(string(s.must(tenant.JSON("kms", "TrentService.Decrypt", `{"CiphertextBlob":%q}`, data))), "ZGF0YQ==")
	case r.kind == "AWS::EC2::Instance":
		lost := surplus(s.before.values(r.name, "volumeSet", "volumeId"), now.values(r.name, "volumeSet", "volumeId"))
		if lost = surplus(lost, slices.Sorted(maps.Values(s.before.ids))); lost != nil {
			s.t.Errorf("%s has taken the volumes %v from %s", what, lost, r.name)
		}
	case r.kind == "AWS::EC2::SecurityGroup":
		for _, line := range surplus(s.lines(now, "any"), s.lines(s.before, "any")) {
			if strings.HasPrefix(line, r.name+" ") && allowsAllEgress(line) {
				s.t.Errorf("%s has allowed all egress from %s", what, r.name)
			}
		}
	}
}
