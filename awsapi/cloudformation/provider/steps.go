package provider

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/preset"
	"github.com/aureole-cloud/aureole/core/services/stack"
	ec2 "github.com/aureole-cloud/aureole/ec2api/model"
)

// The reserved tags.
const (
	stackIDTag   = "aws:cloudformation:stack-id"
	stackNameTag = "aws:cloudformation:stack-name"
	logicalIDTag = "aws:cloudformation:logical-id"
)

// Resource states across all services, in lower case. A resource in any other state is ready.
const (
	busyStates = "pending creating provisioning attaching associating modifying submitted initiating-request " +
		"stopping create-in-progress modify-in-progress"
	failedStates = "failed error shutting-down deleting rejected create-failed"
	goneStates   = "deleted terminated detached disassociated cancelled expired delete-complete pendingdeletion " +
		"pendingreplicadeletion"
)

func (j *job) state(description object) string {
	return strings.ToLower(text(first(get(description, j.kind.state))))
}

// undoing reports whether a deletion is rolling back a creation.
func (j *job) undoing() bool {
	// An empty memoApplied means that the creation never finished.
	return j.RollingBack || j.Memo[memoApplied] == "" || j.Stack.Undoing()
}

// prepare runs before a resource is created. It records what find needs to recover the resource if the create response
// is lost, and fails if the name is already taken.
func (j *job) prepare() {
	kind := j.kind
	j.checkBooleans()
	if kind.prepare != nil {
		kind.prepare(j)
	}
	if kind.readPrevious != "" {
		j.Memo[memoPrevious] = text(first(j.do(kind.readPrevious)))
	}
	switch {
	case kind.newID != nil:
		j.Memo[memoID] = kind.newID(j) + text(j.value(kind.id))
		return
	case kind.id != "":
		j.Memo[memoID] = text(j.value(kind.id))
		// "|" separates the parts of a composite ID.
		if bars := strings.Count(kind.id, "|{"); bars > 0 && strings.Count(j.Memo[memoID], "|") != bars {
			j.fail("The names of this resource must not contain '|'.")
		}
	case kind.tagged != "":
		if j.Stack.Status != stack.CreateInProgress { // no existing resource can have a new stack's tags
			j.Memo[memoOthers] = strings.Join(j.findByTags(), " ")
		}
		return
	}
	// A generated name contains the resource's unique token, so it cannot be taken.
	generated := kind.name != "" && strings.Contains(strings.ToUpper(text(j.given[kind.name])), j.Token[:12])
	if generated || kind.unchecked || !kind.readable() {
		return
	}
	if id := j.find(); id != "" {
		j.err = errs.New(errs.Exists, "AlreadyExists", "Resource of type '%s' with identifier '%s' already exists.",
			j.Type, id)
	}
	if len(j.Claims) == 0 {
		j.Claims = []string{j.claim()}
	}
}

// claim returns the key that reserves the resource's ID or unique value against other stack resources.
func (j *job) claim() string {
	return stack.Claim(j.Type, cmp.Or(j.Memo[memoID], text(j.value(j.kind.unique))))
}

// find returns the id of the resource that create would produce, or "" if it does not exist.
func (j *job) find() (id string) {
	switch kind := j.kind; {
	case kind.find != "":
		j.try(absentCodes, func() { id = text(first(j.do(kind.find))) })
	case kind.locate != nil:
		j.try(absentCodes, func() { id = text(first(kind.locate(j))) })
	case j.Memo[memoID] != "":
		j.try(absentCodes, func() {
			if j.describe() != nil {
				id = j.Memo[memoID]
			}
		})
	case kind.tagged != "":
		for _, other := range j.findByTags() {
			if !among(other, j.Memo[memoOthers]) {
				id = other
			}
		}
	}
	return id
}

// absentCodes are the error codes for a resource that does not exist or whose name is invalid.
const absentCodes = "NotFound,Malformed,Validation,InvalidParameter"

// findByTags returns the ids of the EC2 resources tagged with the job's stack id and logical id.
func (j *job) findByTags() (ids []string) {
	if j.kind.search != nil {
		return j.kind.search(j,
			slices.Concat(where("tag:"+stackIDTag, j.Stack.ARN), where("tag:"+logicalIDTag, j.LogicalID)))
	}
	read, created := parseCall("ec2", j.kind.read[0]), j.kind.create[len(j.kind.create)-1]
	// The ID field is the last segment of the create call's result path, in the singular.
	member := strings.TrimSuffix(created[strings.LastIndexAny(created, ". ")+1:], "s")
	in, m := object{}, j.provider.models()["ec2"]
	for _, name := range words("Filter Filters") {
		f, _ := m.field(m.request(read.action), name)
		if f.Type != nil && slices.Contains(ec2.FilterNames(read.action), "tag") {
			in[name] = []any{
				object{"Name": "tag:" + stackIDTag, "Values": j.Stack.ARN},
				object{"Name": "tag:" + logicalIDTag, "Values": j.LogicalID},
			}
		}
	}
	for _, found := range list(get(j.send("ec2", read.action, in), read.result)) {
		all := firstNonEmpty(get(found, "Tags"), get(found, "TagSet"))
		if get(all, "Key="+stackIDTag+".0.Value") == j.Stack.ARN &&
			get(all, "Key="+logicalIDTag+".0.Value") == j.LogicalID {
			ids = append(ids, text(get(found, member)))
		}
	}
	return ids
}

func (j *job) create() {
	values := preset.Values{Tags: map[string]string{
		stackIDTag: j.Stack.ARN, stackNameTag: j.Stack.Name, logicalIDTag: j.LogicalID,
	}}
	if j.kind.newID != nil {
		values.ID, values.Secret = text(j.value("{1}")), j.Memo[memoSecret]
	}
	// The context carries what the public API cannot: reserved tags, and an ID and secret chosen in advance.
	j.ctx = preset.With(j.ctx, values)
	var result string
	if j.kind.construct != nil {
		result = j.kind.construct(j)
	} else {
		result = text(first(j.do(j.kind.create...)))
	}
	if j.err != nil {
		return
	}
	j.ID = cmp.Or(j.Memo[memoID], result)
	if j.kind.created != nil {
		j.kind.created(j)
	}
	if j.ID == "" {
		j.fail("The properties do not describe a resource.")
	}
}

// apply runs the update calls for the changed properties, waits for the resource to become ready, and sets its
// attributes. It also runs after create.
func (j *job) apply() {
	// A pending step runs repeatedly; once its changes are made, it only waits.
	if j.Memo[memoApplied] != j.StepID {
		j.checkUpdate()
		tolerated := ""
		if j.RollingBack {
			tolerated = j.kind.irreversible
		}
		if j.kind.state != "" && among(j.state(j.describeExisting()), busyStates) {
			j.wait("the resource")
		}
		for i, line := range j.kind.update {
			if slices.ContainsFunc(j.kind.updateUses[i], func(name string) bool {
				// After a creation (Previous is nil), skip the properties that the create calls already set.
				return j.changed(name) && (j.Previous != nil || !slices.Contains(j.kind.createUses, name))
			}) {
				j.try(tolerated, func() { j.do(line) })
			}
		}
		if j.kind.apply != nil && j.err == nil {
			j.kind.apply(j)
		}
		if j.err != nil {
			return
		}
		j.Memo[memoApplied] = j.StepID
		if j.restoring() {
			delete(j.Memo, memoStable)
		}
		if j.Previous != nil && j.changed(pathsIn(j.kind.unique, "")...) {
			j.Claims = nil // release the old unique name, such as a listener's previous port
		}
	}
	if state := j.state(j.describeExisting()); among(state, busyStates) {
		j.wait("the resource")
	} else if among(state, failedStates) {
		j.fail("%s has the state %s. %s", j.ID, state, stateReason(j.describeExisting()))
	}
	if j.kind.settle != nil && j.err == nil {
		j.kind.settle(j)
	}
	j.setAttributes()
}

func stateReason(d object) string {
	return text(firstNonEmpty(get(d, "StateReason.Message"), get(d, "State.Reason"), get(d, "Status.Message"),
		d["FailureMessage"], d["StatusMessage"], d["StateMessage"]))
}

func hash(v any) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(text(v)))) }

func (j *job) delete() {
	// A shared resource belongs to another stack resource, and stays.
	if j.Memo[memoShared] != "" {
		return
	}
	// exists returns unreadable if the read is denied, so that delete permission is enough to undo a creation.
	exists := func(unreadable bool) (found bool) {
		denied := j.try("AccessDenied,Unauthorized,AuthorizationError", func() { found = j.describe() != nil })
		return found || denied && unreadable
	}
	// A detachment is not requested twice, because the second request may fail.
	if j.Memo[memoDeleted] != j.StepID && exists(true) && !among(j.state(j.described), "detaching disassociating") {
		j.retry("DependencyViolation,InUse,IncorrectState,ScalingActivityInProgress", inUseTime, func() {
			if j.kind.deleting != nil {
				j.kind.deleting(j)
			}
			for _, line := range j.kind.remove {
				j.try("NotFound", func() { j.do(line) })
			}
		})
		if j.err == nil {
			j.Memo[memoDeleted] = j.StepID
		}
	}
	j.Deleting = j.err == nil
	if j.kind.state != "" && exists(false) && !among(j.state(j.describeExisting()), "failed rejected") {
		j.wait("the deletion")
	}
}

// identify sets the physical id of an imported resource from its identifier.
func (j *job) identify(identifier map[string]string) {
	values := object{}
	for name, value := range identifier {
		values[name] = value
	}
	pattern := cmp.Or(j.kind.imported, "{"+strings.Join(j.kind.schema["identifier"], "}|{")+"}")
	if j.ID = text(j.expand(pattern, values)); j.ID == "" || j.ID[0] == '|' {
		j.fail("The identifier is empty.")
	}
	// Services accept several spellings, such as a key's ARN or a user's name in capitals. Stacks compare IDs as text.
	if names := j.kind.schema["identifier"]; len(names) == 1 && j.kind.imported == "" {
		member := names[0]
		if j.Type == "AWS::SecretsManager::Secret" {
			member = "ARN"
		}
		j.ID = cmp.Or(text(j.describeExisting()[member]), j.ID)
	}
}
