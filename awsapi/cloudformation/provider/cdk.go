package provider

import (
	"net/url"
	"slices"
	"strings"
	"unicode"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/services/stack"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

// The CDK adds three custom resources to ordinary stacks, each backed by a Lambda function. Aureole has no Lambda, so
// this file emulates those functions.

const (
	functionType    = "AWS::Lambda::Function"
	lambdaPrincipal = "lambda.amazonaws.com"
)

// cdkResource is one of those custom resources.
type cdkResource struct {
	function      string // prefix of the Lambda function's logical id
	subject       string // the property that is its physical id
	properties    forms
	apply, remove func(*job)
}

func cdkResources() map[string]cdkResource {
	const (
		group   = " GroupId={id} IpPermissions.IpProtocol=-1 ignore=NotFound,Duplicate "
		ingress = "SecurityGroupIngress" + group + "IpPermissions.UserIdGroupPairs.GroupId={id}"
		egress  = "SecurityGroupEgress" + group + "IpPermissions.IpRanges.CidrIp=0.0.0.0/0"
	)
	return map[string]cdkResource{
		"Custom::VpcRestrictDefaultSG": {
			function: "CustomVpcRestrictDefaultSGCustomResourceProviderHandler", subject: "DefaultSecurityGroupId",
			properties: forms{"Account": anything},
			apply:      func(j *job) { j.do("ec2:Revoke"+egress, "ec2:Revoke"+ingress) },
			remove:     func(j *job) { j.do("ec2:Authorize"+ingress, "ec2:Authorize"+egress) },
		},
		"Custom::S3AutoDeleteObjects": {
			function: "CustomS3AutoDeleteObjectsCustomResourceProviderHandler", subject: "BucketName",
			properties: forms{}, apply: func(*job) {}, remove: emptyBucket,
		},
		"Custom::S3BucketNotifications": {
			function: "BucketNotificationsHandler050a0587b7544547bf325f094a3db834", subject: "BucketName",
			properties: forms{
				"Managed": boolean, "SkipDestinationValidation": boolean,
				"NotificationConfiguration": {members: forms{
					"QueueConfigurations": anything, "TopicConfigurations": anything,
				}},
			},
			apply:  func(j *job) { putNotifications(j, j.given["NotificationConfiguration"]) },
			remove: func(j *job) { putNotifications(j, nil) },
		},
	}
}

func (p *Provider) cdkTypes() map[string]*stack.Type {
	all := map[string]*stack.Type{functionType: {
		Check: checkFunction, HasAttribute: func(name string) bool { return name == "Arn" },
		Create: p.step(nil, func(j *job) { j.ID = j.Stack.Name + "-" + j.LogicalID }),
		Apply: p.step(nil, func(j *job) {
			// The empty callback only checks that the role can be passed and assumed.
			j.asRole("lambda:CreateFunction", j.ID, j.given["Role"], func(*job) {})
			j.Attributes["Arn"] = j.value("arn:aws:lambda:{region}:{account}:function:{id}")
			j.addStatusReason("No Lambda function was created: the server emulates this CDK function, using its role.")
		}),
	}}
	for name, r := range cdkResources() {
		r.properties["ServiceToken"], r.properties[r.subject] = required, required
		identify := p.step(nil, func(j *job) { j.ID = text(j.given[r.subject]) })
		all[name] = &stack.Type{
			Check: r.check, Replaces: func(property string, _, _ *stack.Spec) bool { return property == r.subject },
			Prepare: p.step(nil, func(j *job) { j.asFunction(func(*job) {}) }), Create: identify, Find: identify,
			Apply:  p.step(nil, func(j *job) { j.asFunction(r.apply) }),
			Delete: p.step(nil, func(j *job) { j.try("NoSuchBucket", func() { j.asFunction(r.remove) }) }),
		}
	}
	return all
}

func checkFunction(_ *template.Template, logicalID string, spec *stack.Spec) []template.Problem {
	for _, r := range cdkResources() {
		if strings.HasPrefix(logicalID, r.function) {
			return required.check(spec.Properties["Role"], "Properties", "Role")
		}
	}
	return []template.Problem{{Path: []string{"Type"}, Message: "the type " + functionType + " is not supported"}}
}

func (r cdkResource) check(t *template.Template, logicalID string, spec *stack.Spec) []template.Problem {
	problems := checkProperties(r.properties)(t, logicalID, spec)
	function := propertyOf(text(get(t.Resource(logicalID), "Properties.ServiceToken.Fn::GetAtt.0")))
	if !strings.HasPrefix(function, r.function) || t.TypeOf(function) != functionType {
		problems = append(problems, template.Problem{
			Path: []string{"Properties", "ServiceToken"}, Message: "only the CDK's own function is supported",
		})
	}
	return problems
}

// asFunction calls f with the role of the function that the ServiceToken names.
func (j *job) asFunction(f func(*job)) {
	// The emulated function's ARN ends in "-" and its logical ID.
	function, err := j.provider.stacks.Resource(j.ctx, j.Stack, after(j.given["ServiceToken"], "-"))
	j.err = err
	if function == nil || function.Current == nil {
		j.fail("The function of the ServiceToken does not exist.")
		return
	}
	j.asRole("lambda:InvokeFunction", function.Current.ID, function.Current.Spec.Shown()["Role"], f)
	j.addStatusReason("The server emulated the CDK function, using that function's role.")
}

// asRole calls f as a role that trusts Lambda. The stack's principal must be allowed to pass the role each time,
// because whoever changes the properties chooses what the role does. As in AWS, the principal also needs permission for
// action on the function, because many principals may pass any role in order to launch instances.
func (j *job) asRole(action, function string, role any, f func(*job)) {
	env, caller := j.provider.env, j.Who
	if j.err = env.IAM.PassRole(j.ctx, caller, text(role), lambdaPrincipal, nil); j.err != nil {
		return
	}
	function = "arn:aws:lambda:" + env.Region + ":" + j.Stack.Account + ":function:" + function
	j.err = env.IAM.Authorize(j.ctx, iam.Request{Principal: caller, Action: action, Resource: function})
	if j.err != nil {
		if errs.KindOf(j.err) == errs.Denied {
			j.err = template.Invalid("User: %s is not authorized to perform: %s on resource: %s", caller.ARN, action,
				function)
		}
		return
	}
	session, err := env.IAM.AssumeServiceRole(j.ctx, iam.ServiceRole{
		Service: lambdaPrincipal, Account: j.Stack.Account, Role: text(role), Session: "AWSCloudFormation",
	})
	if errs.KindOf(err) == errs.Denied {
		err = template.Invalid("The role defined for the function cannot be assumed by Lambda.")
	}
	j.err = err
	if err == nil {
		j.Who = session.Principal
		j.Who.ContextKeys = iam.RequestKeys{"aws:requestedregion": {env.Region}, "aws:securetransport": {"true"}}
		f(j)
		j.Who = caller
	}
}

// emptyBucket deletes all versions of all objects. It does nothing unless the bucket has the CDK's auto-delete tag: an
// update that turns autoDeleteObjects off also deletes the custom resource, but removes the tag first.
func emptyBucket(j *job) {
	if j.do("s3:GetBucketTagging Bucket={id} ignore=NoSuchTagSet"+
		" > Document.Tagging.TagSet.Tag.Key=aws-cdk:auto-delete-objects.0.Value") != "true" {
		return
	}
	const pagesAtOnce = 10
	for range pagesAtOnce {
		page := j.do("s3:ListObjectVersions Bucket={id} Query.encoding-type=url > Document.ListVersionsResult")
		versions := slices.Concat(list(get(page, "Version")), list(get(page, "DeleteMarker")))
		batch := mapItems(versions, func(o object) any {
			key, _ := url.QueryUnescape(text(o["Key"]))
			version := object{"Key": key, "VersionId": o["VersionId"]}
			// XML cannot represent every key
			if strings.ContainsFunc(key, func(r rune) bool { return !unicode.IsPrint(r) }) {
				j.with(version, "s3:DeleteObject Bucket={id} Key={item.Key} Query.versionId={item.VersionId}")
				return nil
			}
			return version
		})
		if e := j.with(batch, "s3:DeleteObjects Bucket={id} Body.Delete.Quiet=true Body.Delete.Object={item} if={item}"+
			" > Document.DeleteResult.Error.0"); e != nil {
			j.fail("An object cannot be deleted: %s (DeleteObjects: %s)", get(e, "Message"), get(e, "Code"))
		}
		if !isSet(get(page, "IsTruncated")) {
			return
		}
	}
	j.wait("the bucket to become empty")
}

// putNotifications sets the notifications of a bucket. Unless the bucket is Managed, notifications configured by others
// are kept.
func putNotifications(j *job, wanted any) {
	var present any
	if !isSet(firstNonEmpty(j.given["Managed"], true)) {
		present = j.do("s3:GetBucketNotificationConfiguration Bucket={id} > Document.NotificationConfiguration")
	}
	// The stack recognizes its own notifications by this ID prefix.
	all, own := copyOf(present), j.Stack.ID+"-"
	for _, name := range words("QueueConfiguration TopicConfiguration") {
		others := slices.DeleteFunc(list(all[name]), func(c any) bool {
			return strings.HasPrefix(text(get(c, "Id")), own)
		})
		all[name] = append(others, list(mapItems(get(wanted, name+"s"), func(c object) any {
			rules := get(c, "Filter.Key.FilterRules")
			c["Id"] = own + hash(c)
			set(rename(c, "QueueArn=Queue TopicArn=Topic Events=Event Filter="), "Filter.S3Key.FilterRule", rules)
			return c
		}))...)
	}
	j.with(all, "s3:PutBucketNotificationConfiguration Bucket={id} Body.NotificationConfiguration={item} "+
		"Headers.x-amz-skip-destination-validation={SkipDestinationValidation}")
}
