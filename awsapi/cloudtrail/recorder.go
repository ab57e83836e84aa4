package cloudtrail

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/services/audit"
)

// maxText is the maximum length of a user agent or an error message in a record, as in AWS.
const maxText = 1024

// Recorder is the awshttp.Observer that records the calls of all front ends.
type Recorder struct {
	Region     string
	Account    string     // the account under which unidentified callers are logged
	Management *audit.Log // management events, if the caller is known or changed something
	Data       *audit.Log // all other calls, so that they cannot displace management events; nil drops them
	Failed     func(error)

	translators sync.Pool
}

// Observe implements awshttp.Observer.
func (c *Recorder) Observe(e *awshttp.Event) {
	invokedBy := ""
	// Only internal calls between services have no remote address.
	if e.Remote == nil && strings.HasSuffix(e.UserAgent, ".amazonaws.com") {
		invokedBy = e.UserAgent
	}
	c.observe(e, invokedBy)
}

// members is the awshttp.Input of a service's call.
type members map[string]any

func (m members) Members() map[string]any { return m }

// ObserveServiceCall records a call that a service made on a principal's behalf. Even object-level calls are logged as
// management events, because they are few.
func (c *Recorder) ObserveServiceCall(call *iam.ServiceCall) {
	service, _, _ := strings.Cut(call.Action, ":")
	e := &awshttp.Event{
		Service: service, Operation: call.Action, RequestID: uuid.NewString(), UserAgent: call.InvokedBy,
		Principal: &call.Principal, Account: call.Principal.AccountID, Start: call.Start, Input: members(call.Input),
	}
	e.Bucket, _ = call.Input["BucketName"].(string)
	e.Key, _ = call.Input["Key"].(string)
	e.Output, _ = json.Marshal(call.Output) // maps, lists and scalars cannot fail
	if refusal, ok := errors.AsType[*errs.E](call.Err); ok && !errs.OfServer(refusal) {
		e.Status, e.Code, e.Message = 400, cmp.Or(string(refusal.Reason), "InvalidParameterValue"), refusal.Msg
	} else if call.Err != nil {
		e.Status, e.Code = 500, "InternalError"
	}
	c.observe(e, call.InvokedBy)
}

// observe records an event. invokedBy is the service that has made the call, if any.
func (c *Recorder) observe(e *awshttp.Event, invokedBy string) {
	log, data, name := c.Management, isDataEvent(e) && invokedBy == "", e.Operation[strings.IndexByte(e.Operation,
		':')+1:]
	// Unauthenticated callers cannot fill the management log, except by changes that a policy allows them.
	if data || e.Account == "" && (e.Code != "" || readOnly(name)) || name == "Unknown" || isRoutineAdminRead(e) {
		log = c.Data
	}
	// uses lists the keys and objects that services accessed for this call; their owners get records too.
	var uses []iam.ServiceUse
	if e.Principal != nil {
		uses = e.Principal.Owners.Uses()
	}
	if log == nil && len(uses) == 0 {
		return
	}
	t, ok := c.translators.Get().(*translator)
	if !ok {
		t = new(translator)
	}
	defer c.translators.Put(t)
	defer t.reset()
	r := c.record(t, e, name, data)
	if invokedBy != "" {
		r.Identity.InvokedBy, r.SourceIP = invokedBy, invokedBy
	}
	var owners []string
	if e.Principal != nil {
		owners = slices.DeleteFunc(e.Principal.Owners.Accounts(), func(id string) bool { return id == r.Account })
	}
	if len(owners)+len(uses) > 0 {
		r.SharedID = uuid.NewString()
	}
	ctx := context.Background() // a call is recorded even if the client has gone
	var err error
	if log != nil {
		err = log.Append(ctx, r)
		for _, owner := range owners {
			err = errors.Join(err, log.Append(ctx, forOwner(*r, owner)))
		}
	}
	for _, u := range uses {
		err = errors.Join(err, c.Management.Append(ctx, forUse(r, u)))
	}
	if err != nil {
		c.Failed(err)
	}
}

// forOwner returns the copy of a cross-account call's record that the resource owner receives. As in AWS, the owner
// learns only the caller's IDs. All principals of the calling account count as one caller for their share of the
// owner's log space.
func forOwner(r audit.Record, owner string) *audit.Record {
	r.Account, r.Caller, r.ErrorMessage = owner, r.Identity.AccountID, ""
	switch r.Name {
	case "CopyObject", "UploadPartCopy", "ReEncrypt": // these calls also name a resource that the owner need not know
		r.Request, r.Response, r.Resources = nil, nil, nil
	}
	r.Identity = audit.Identity{
		Type: "AWSAccount", PrincipalID: r.Identity.PrincipalID, AccountID: cmp.Or(r.Identity.AccountID, "anonymous"),
		InvokedBy: r.Identity.InvokedBy,
	}
	return &r
}

// forUse returns the record for the owner of a key or an object that a service has used for a call. The record omits
// the call's parameters and result.
func forUse(call *audit.Record, u iam.ServiceUse) *audit.Record {
	service, name, _ := strings.Cut(u.Action, ":")
	r := forOwner(audit.Record{
		Version: call.Version, Type: call.Type, Time: call.Time, Region: call.Region, Identity: call.Identity,
		RequestID: call.RequestID, SharedID: call.SharedID, SourceIP: call.Source, UserAgent: call.Source,
		Source: service + ".amazonaws.com", Name: name, ReadOnly: readOnly(name),
		Management: true, Category: "Management",
	}, u.Account)
	r.Identity.InvokedBy = call.Source
	if u.Denied {
		r.ErrorCode = "AccessDenied"
	}
	if object, ok := strings.CutPrefix(u.Resource, "arn:aws:s3:::"); ok {
		bucket, key, _ := strings.Cut(object, "/")
		r.Request = addObject(r, nil, bucket, clip(key))
	} else {
		r.Resources = []audit.Resource{{Type: "AWS::KMS::Key", ARN: u.Resource}}
	}
	return r
}

// Gap returns a record that tells an account that a lost node's audit records are missing from the given time onward.
func Gap(region, account, node, since string) *audit.Record {
	return &audit.Record{
		Version: "1.08", Type: "AwsServiceEvent", Time: time.Now().UTC().Truncate(time.Second), Region: region,
		Source: "admin.aureole", Name: "AuditGap", Account: account, Management: true, Category: "Management",
		Identity: audit.Identity{Type: "AWSService"}, Request: map[string]string{"node": node, "since": since},
	}
}

// isDataEvent reports whether a call is what CloudTrail calls a data event.
func isDataEvent(e *awshttp.Event) bool {
	if e.Key != "" {
		return true
	}
	switch e.Operation {
	case "ListObjects", "ListObjectsV2", "ListObjectVersions", "ListMultipartUploads", "HeadBucket", "DeleteObjects",
		"PostObject",
		"cloudwatch:PutMetricData", "cloudwatch:GetMetricData", "cloudwatch:GetMetricStatistics",
		"cloudwatch:ListMetrics",
		"sqs:SendMessage", "sqs:SendMessageBatch", "sqs:ReceiveMessage", "sqs:DeleteMessage", "sqs:DeleteMessageBatch",
		"sqs:ChangeMessageVisibility", "sqs:ChangeMessageVisibilityBatch", "sqs:GetQueueAttributes", "sqs:GetQueueUrl",
		"SNS:Publish", "SNS:PublishBatch", "logs:PutLogEvents", "logs:GetLogEvents", "logs:FilterLogEvents",
		"ebs:PutSnapshotBlock", "ebs:GetSnapshotBlock", "ebs:ListSnapshotBlocks", "ebs:ListChangedBlocks":
		return true
	}
	return false
}

// isRoutineAdminRead reports whether a call is a routine, high-volume read: an admin command scanning all accounts, or
// the console polling the server's state.
func isRoutineAdminRead(e *awshttp.Event) bool {
	if e.Service == "admin" {
		// GetOwnAccess is always recorded, because it is how a thief would find out what a stolen key can do.
		return e.Method == "GET" && e.Code == "" && !strings.HasSuffix(e.Operation, ":GetOwnAccess")
	}
	action, ok := strings.CutPrefix(e.Operation, "IAM:")
	// Admin commands call IAM without an access key.
	return ok && e.AccessKey == "" && readOnly(action)
}

func assumedByToken(e *awshttp.Event) bool {
	return e.Operation == "STS:AssumeRoleWithWebIdentity" && e.Code == ""
}

func (c *Recorder) record(t *translator, e *awshttp.Event, name string, data bool) *audit.Record {
	r := &audit.Record{
		Version: "1.08", Type: "AwsApiCall", RequestID: e.RequestID,
		Time: e.Start.UTC().Truncate(time.Second), Source: e.Service + ".amazonaws.com", Name: name, Region: c.Region,
		ReadOnly: readOnly(name), ErrorCode: e.Code, Identity: identity(e.Principal),
		Account: cmp.Or(e.Account, c.Account), UserAgent: clip(e.UserAgent), Management: !data, Category: "Management",
	}
	// Log space is shared per Caller: a role's sessions count as one, and admin commands separately.
	if e.Principal != nil {
		r.Caller = e.Principal.Issuer() + " " + strconv.FormatBool(e.AccessKey != "")
	}
	if e.Service == "admin" {
		r.Source = "admin.aureole"
	}
	if data {
		r.Category = "Data"
	}
	switch from := e.Remote.(type) {
	case *net.TCPAddr:
		r.SourceIP = from.IP.String()
	case *iam.VPCClient:
		r.SourceIP = from.IP.String()
		if from.Endpoint != "" {
			r.SourceIP, r.VPCEndpoint = from.Private.String(), from.Endpoint
		}
	}
	if e.Service == "secretsmanager" && e.Resource != "" {
		r.Resources = []audit.Resource{{Type: "AWS::SecretsManager::Secret", ARN: e.Resource}}
	} else if strings.Contains(e.Resource, ":key/") {
		r.Resources = []audit.Resource{{Type: "AWS::KMS::Key", ARN: e.Resource}}
	}
	w := cleaner{record: r, refused: e.Code != "" && e.Status < 500} // after a server error the call may have an effect
	if e.Principal != nil {
		w.secrets, _ = e.Principal.ContextKeys.(awshttp.Redactor)
	}
	var request map[string]any
	if e.Input != nil && name != "Unknown" { // nobody knows which parameters of an unknown call are secret
		request = w.document(e.Input.Members())
	}
	if e.Bucket != "" {
		request = addObject(r, request, clip(e.Bucket), clip(e.Key))
	}
	if request != nil {
		r.Request = request
	}
	if e.Code == "" && !r.ReadOnly {
		r.Response = w.response(t, e.Output)
		if assumedByToken(e) {
			addWebIdentity(r)
		}
	}
	if e.Operation == "signin:ConsoleLogin" {
		addLoginResult(r)
	}
	r.ErrorMessage = clip(e.Message)
	if e.Code != "" && e.Status != 403 && w.hid {
		r.ErrorMessage = hidden // it may quote a secret
	}
	return r
}

func clip(s string) string { return s[:min(len(s), maxText)] }

// addObject adds a bucket and a key, which may be empty, to a record and to its parameters.
func addObject(r *audit.Record, request map[string]any, bucket, key string) map[string]any {
	if request == nil {
		request = map[string]any{}
	}
	request["bucketName"] = bucket
	r.Resources = []audit.Resource{{Type: "AWS::S3::Bucket", ARN: "arn:aws:s3:::" + bucket}}
	if key != "" {
		request["key"] = key
		r.Resources = append(r.Resources, audit.Resource{
			Type: "AWS::S3::Object", ARN: "arn:aws:s3:::" + bucket + "/" + key,
		})
	}
	return request
}

// addWebIdentity attributes the record of an unsigned AssumeRoleWithWebIdentity call to the account of the role.
func addWebIdentity(r *audit.Record) {
	var response struct {
		AssumedRoleUser             struct{ Arn string }
		SubjectFromWebIdentityToken string
	}
	text, _ := r.Response.(audit.Compact)
	_ = json.Unmarshal(text, &response) // otherwise the record stays with the operator's account
	if arn := strings.Split(response.AssumedRoleUser.Arn, ":"); len(arn) > 4 {
		r.Account = arn[4]
	}
	r.Identity = audit.Identity{Type: "WebIdentityUser", UserName: response.SubjectFromWebIdentityToken}
}

// addLoginResult adds the fields that alarms for AWS console sign-ins match on.
func addLoginResult(r *audit.Record) {
	response := map[string]any{"ConsoleLogin": "Failure"}
	if members, ok := r.Response.(map[string]any); ok {
		response = map[string]any{"ConsoleLogin": "Success", "accessKeyId": members["accessKeyId"]}
	}
	r.Type, r.Response = "AwsConsoleSignIn", response
}

// readOnly reports whether an action changes nothing. The responses of such actions are not recorded.
func readOnly(action string) bool {
	// Their responses link an access key to its owner.
	if action == "GetSessionToken" || action == "GetFederationToken" {
		return false
	}
	// SignalResource would otherwise match the prefix Sign.
	return action != "SignalResource" && slices.ContainsFunc([]string{
		"Get", "List", "Describe", "Head", "Lookup", "Search", "Select", "Simulate", "Decode", "Encrypt", "Decrypt",
		"ReEncrypt", "Generate", "Sign", "Verify", "BatchGet", "Receive", "Filter", "TestMetricFilter",
	}, func(verb string) bool { return strings.HasPrefix(action, verb) })
}

func identity(p *iam.Principal) audit.Identity {
	if p == nil || p.AccountID == "" {
		return audit.Identity{Type: "Unknown"}
	}
	id := audit.Identity{PrincipalID: p.UserID, ARN: p.ARN, AccountID: p.AccountID, AccessKeyID: p.AccessKeyID}
	switch {
	case p.Service != "":
		id.Type = "AWSService"
	case p.RoleName != "":
		role, _, _ := strings.Cut(p.UserID, ":")
		id.Type, id.Session = "AssumedRole", map[string]any{
			"sessionIssuer": audit.Identity{
				Type: "Role", PrincipalID: role, ARN: p.Issuer(), AccountID: p.AccountID, UserName: p.RoleName,
			},
			"attributes": sessionAttributes(p),
		}
	case strings.Contains(p.ARN, ":federated-user/"):
		id.Type = "FederatedUser"
	case p.ARN == "" && p.UserName == "": // a user federated through one of the account's identity providers
		id.Type = "WebIdentityUser"
	case p.Root:
		id.Type = "Root"
	default:
		id.Type, id.UserName = "IAMUser", p.UserName
	}
	if id.Session == nil && p.Temporary() && p.MFAPresent() {
		id.Session = map[string]any{"attributes": sessionAttributes(p)}
	}
	return id
}

func sessionAttributes(p *iam.Principal) map[string]string {
	return map[string]string{
		"creationDate": p.Issued.UTC().Format(time.RFC3339), "mfaAuthenticated": strconv.FormatBool(p.MFAPresent()),
	}
}
