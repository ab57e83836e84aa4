package provider

import (
	"regexp"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/stack"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

const (
	customType = "AWS::CloudFormation::CustomResource"
	memoTopic  = "topic" // the ServiceToken that the resource was created with
	memoSent   = "sent"  // the step whose request has been published
	// maxServiceTimeout is the maximum and default ServiceTimeout, in seconds.
	maxServiceTimeout = 3600
)

var customName = regexp.MustCompile(`^Custom::[\w@-]{1,60}$`)

func isCustom(kind string) bool { return kind == customType || customName.MatchString(kind) }

// customResource returns the type for SNS-backed custom resources, whose provider subscribes to the ServiceToken topic.
// A request is published at least once.
func (p *Provider) customResource() *stack.Type {
	// The id is a placeholder until the provider returns one. A Create request may already have been published, so Find
	// always reports that the resource exists.
	name := func(j *job) { j.ID = generatedName(j.Request, 128) }
	return &stack.Type{
		Check: checkCustom, HasAttribute: func(string) bool { return true }, Volatile: []string{"", "*"},
		NoSecrets: true,
		Prepare:   p.step(nil, func(j *job) { j.Memo[memoTopic] = text(j.given["ServiceToken"]) }),
		Create: p.step(nil, func(j *job) {
			j.request("Create")
			if j.err == nil {
				name(j)
			}
		}),
		Find: p.step(nil, name), Apply: p.step(nil, (*job).applyCustom),
		Delete: p.step(nil, func(j *job) { j.invokeProvider("Delete") }),
	}
}

func checkCustom(_ *template.Template, _ string, spec *stack.Spec) []template.Problem {
	topic := form{required: true, want: "the ARN of a topic, because this cloud has no Lambda", fits: func(v any) bool {
		return strings.HasPrefix(text(v), "arn:aws:sns:")
	}}
	return append(topic.check(spec.Properties["ServiceToken"], "Properties", "ServiceToken"),
		between(1, maxServiceTimeout).check(spec.Properties["ServiceTimeout"], "Properties", "ServiceTimeout")...)
}

// asStrings returns a value whose scalars are all strings, as providers expect them.
func asStrings(v any) any {
	switch v := v.(type) {
	case object:
		out := object{}
		for name, member := range v {
			out[name] = asStrings(member)
		}
		return out
	case []any:
		return append([]any{}, opt.Map(v, asStrings)...)
	}
	return text(v)
}

// request publishes the request of the step, unless that has been done.
func (j *job) request(kind string) {
	// The step ID is part of the response URL, so it must be redacted.
	j.AddSecret(j.StepID)
	if j.Memo[memoSent] == j.StepID {
		return
	}
	message := object{
		"RequestType": kind, "RequestId": uuid.NewSHA1(uuid.Nil, []byte(j.StepID)).String(),
		"ServiceToken": j.Memo[memoTopic], "ResponseURL": j.signalURL(j.provider.env.PublicURL, j.StepID),
		"StackId": j.Stack.ARN, "LogicalResourceId": j.LogicalID, "ResourceType": j.Type,
		"ResourceProperties": asStrings(j.given),
	}
	if kind != "Create" {
		message["PhysicalResourceId"] = j.ID
	}
	if kind == "Update" {
		message["OldResourceProperties"] = asStrings(j.old)
	}
	j.send("sns", "Publish", object{
		"TopicArn": j.Memo[memoTopic], "Subject": "AWS CloudFormation custom resource request",
		"Message": text(message),
	})
	if j.err == nil {
		j.Memo[memoSent] = j.StepID
	}
}

// invokeProvider sends a request to the custom resource provider and keeps the step pending until the response arrives
// or times out. It returns the response even if it reports a failure.
func (j *job) invokeProvider(kind string) any {
	var all []stack.Signal
	j.request(kind)
	if j.err == nil {
		all, j.err = j.provider.stacks.Signals(j.ctx, j.Stack, j.Token)
	}
	if s := signalOf(all, j.StepID); s != nil {
		if !s.Success {
			j.fail("Received response status [FAILED] from custom resource. Message returned: %s", s.Reason)
		}
		return document(s.Data)
	}
	seconds := number(firstNonEmpty(j.given["ServiceTimeout"], maxServiceTimeout))
	if j.Elapsed > time.Duration(seconds)*time.Second {
		j.fail("CloudFormation did not receive a response from your Custom Resource within %d seconds.", seconds)
	}
	j.markPending()
	return nil
}

func (j *job) applyCustom() {
	kind := "Update"
	switch {
	case j.Previous == nil:
		kind = "Create"
	case text(j.given["ServiceToken"]) != j.Memo[memoTopic]:
		j.fail("Modifying service token is not allowed.")
		return
	case j.changed("ServiceToken"): // rolling back the update rejected above
		return
	}
	response := j.invokeProvider(kind)
	id, _ := get(response, "PhysicalResourceId").(string)
	if id == "" || len(id) > 1024 {
		j.fail("Invalid PhysicalResourceId")
	} else if kind == "Create" { // set even on failure, because the Delete request needs it
		j.ID = id
	}
	if j.err != nil {
		return
	}
	j.Replaced, j.ID = id != j.ID, id
	j.Attributes, j.Confidential = copyOf(get(response, "Data")), nil
	// The attribute named "" would override the resource's Ref.
	delete(j.Attributes, "")
	if isSet(get(response, "NoEcho")) {
		j.Confidential = template.Names(j.Attributes)
	}
}
