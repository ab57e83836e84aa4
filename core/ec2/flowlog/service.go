package flowlog

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/s3/object"
)

const (
	// deliveryService is the principal that writes the files, as policies name it.
	deliveryService = "delivery.logs.amazonaws.com"
	bucketARN       = "arn:aws:s3:::"
	cannedACL       = "bucket-owner-full-control"
	// reservedName begins the part of a key that the tenant does not choose. Policies rely on the account ID that
	// follows it.
	reservedName = "AWSLogs"
	// maxText limits a destination and a format, in bytes.
	maxText = 700
)

// BadDestination is the error reason for a bucket that does not exist or rejects the files.
const BadDestination errs.Reason = "BadLogDestination"

// Service creates flow logs and stores their files. It needs a node with the master key, and is safe for concurrent
// use.
type Service struct {
	Region  string
	Network *network.Service
	Objects *object.Service
	// ToGroup writes records, keyed by log stream name, to the file's log group, using the file's role.
	ToGroup func(context.Context, *File, map[string][]Line) error
}

// Create checks a request and creates its flow logs. As in AWS, if the bucket does not let the delivery service write,
// and the caller may read and write the bucket's policy, Create adds a statement to that policy.
func (s *Service) Create(
	ctx context.Context, who iam.Principal, spec network.FlowLogSpec, dryRun bool,
) ([]string, error) {
	if err := s.check(who.AccountID, &spec.FlowLogSettings); err != nil {
		return nil, err
	}
	// Validate with a dry run before touching the bucket policy. A successful dry run returns an IsDryRun error.
	made, err := s.Network.CreateFlowLogs(controlstore.WithDryRun(ctx), who.AccountID, spec)
	if dryRun || !controlstore.IsDryRun(err) { // nil for a repeated client token
		return made, err
	}
	if spec.Group != "" { // as in AWS, the role is not checked until delivery
		return s.Network.CreateFlowLogs(ctx, who.AccountID, spec)
	}
	// A placeholder flow log, used only to derive the keys for the access check.
	l := &network.FlowLog{ID: "fl-0", Account: who.AccountID, Settings: spec.FlowLogSettings}
	bucket, _ := location(l)
	switch err := s.ensureBucketAccess(ctx, who, l); {
	case err == nil:
		return s.Network.CreateFlowLogs(ctx, who.AccountID, spec)
	case !isRefusal(err):
		return nil, err
	}
	return nil, errs.New(errs.Invalid, BadDestination,
		"Access Denied for LogDestination: %s. Please check LogDestination permission", bucket)
}

func invalid(msg string, args ...any) error {
	return errs.New(errs.Invalid, "InvalidParameter", msg, args...)
}

func (s *Service) check(account string, c *network.FlowLogSettings) error {
	path, isBucket := strings.CutPrefix(c.Destination, bucketARN)
	switch _, err := ParseFormat(c.Format); {
	case max(len(c.Format), len(c.Destination)) > maxText:
		return invalid("LogFormat and LogDestination may have at most %d bytes each.", maxText)
	case err != nil:
		return invalid("Invalid LogFormat: %v.", err)
	case c.Interval != 60 && c.Interval != 600:
		return invalid("Invalid Flow Log Max Aggregation Interval: MaxAggregationInterval must be 60 or 600.")
	// A role means that the destination is a CloudWatch Logs group.
	case c.Role != "":
		return s.resolveGroup(account, c)
	case !isBucket || path == "" || path[0] == '/' || strings.ContainsAny(path, "*?$") ||
		strings.ContainsFunc(path, unicode.IsControl):
		return invalid("LogDestination must be the ARN of a bucket, with an optional prefix and without *, ? or $.")
	case strings.Contains(path, reservedName):
		return invalid("LogDestination must not contain the reserved name %s.", reservedName)
	}
	return nil
}

func (s *Service) sourceARN(account string) string {
	return "arn:aws:logs:" + s.Region + ":" + account + ":*"
}

// principal returns the delivery service as it acts for an account.
func (s *Service) principal(account string) iam.Principal {
	return iam.Principal{Service: deliveryService, UserID: deliveryService, ContextKeys: iam.RequestKeys{
		"aws:sourceaccount": {account}, "aws:sourcearn": {s.sourceARN(account)}, "aws:requestedregion": {s.Region},
		"aws:securetransport": {"true"}, "s3:x-amz-acl": {cannedACL}, "s3:objectcreationoperation": {"true"},
	}}
}

// ensureBucketAccess ensures that the delivery service may write to a flow log's bucket. If access is implicitly
// denied, it adds a bucket policy statement on behalf of who.
func (s *Service) ensureBucketAccess(ctx context.Context, who iam.Principal, l *network.FlowLog) error {
	bucket, prefix := location(l)
	err := s.Objects.MayPut(ctx, s.principal(l.Account), bucket, key(l, s.Region, time.Now()))
	if denial := iam.DenialOf(err); denial == nil || denial.Explicit {
		return err
	}
	type members = map[string]any
	statement, err := json.Marshal(members{
		"Effect": "Allow", "Principal": members{"Service": deliveryService}, "Action": "s3:PutObject",
		"Resource": bucketARN + bucket + "/" + prefix + "*",
		"Condition": members{
			"StringEquals": members{"aws:SourceAccount": l.Account, "s3:x-amz-acl": cannedACL},
			"ArnLike":      members{"aws:SourceArn": s.sourceARN(l.Account)},
		},
	})
	if err != nil {
		return err
	}
	return s.Objects.Configs.AddPolicyStatement(ctx, who, bucket, statement)
}

// location returns the bucket of a flow log, and the beginning of its keys, up to the slash after the account.
func location(l *network.FlowLog) (bucket, prefix string) {
	path := strings.TrimSuffix(strings.TrimPrefix(l.Settings.Destination, bucketARN), "/")
	bucket, prefix, _ = strings.Cut(path+"/"+reservedName+"/"+partition(l, "aws-account-id", l.Account), "/")
	return bucket, prefix
}

func partition(l *network.FlowLog, name, value string) string {
	return either(l.Settings.Hive, name+"=", "") + value + "/"
}

// key returns a new S3 key for a file whose last record ends at the given time.
func key(l *network.FlowLog, region string, at time.Time) string {
	_, path := location(l)
	at = at.UTC()
	path += partition(l, "aws-service", "vpcflowlogs") + partition(l, "aws-region", region) +
		partition(l, "year", at.Format("2006")) + partition(l, "month", at.Format("01")) +
		partition(l, "day", at.Format("02")) + either(l.Settings.Hourly, partition(l, "hour", at.Format("15")), "")
	return fmt.Sprintf("%s%s_vpcflowlogs_%s_%s_%sZ_%08x.log.gz", path, l.Account, region, l.ID,
		at.Format("20060102T1504"), rand.Uint32())
}

// File is a compressed log file to deliver. Its flow log may have been deleted in the meantime.
type File struct {
	FlowLog, Account string
	// Balancer is set instead of FlowLog for the access log of a load balancer. It is the end of the load balancer's
	// ARN.
	Balancer    string `json:",omitempty"`
	Bucket, Key string
	Group, Role string `json:",omitempty"` // instead of Bucket and Key; see linePrefix
	Body        []byte
}

// Deliver stores a file. It returns false without an error if the bucket refuses the file, and an error if the caller
// should try again.
type Deliver func(context.Context, *File) (stored bool, _ error)

// isRefusal reports whether an error is due to a bucket or its account, and not to the state of the cluster.
func isRefusal(err error) bool {
	return !slices.Contains([]errs.Kind{errs.Internal, errs.Unavailable, errs.Corrupt, errs.Canceled}, errs.KindOf(err))
}

// Deliver stores a file with the permissions of the delivery service or its role, and records the outcome in the flow
// log.
func (s *Service) Deliver(ctx context.Context, f *File) (stored bool, _ error) {
	if f.Balancer != "" {
		return s.deliverAccessLog(ctx, f)
	}
	// Refuse a file that names another account's flow log. The files of a deleted flow log are still delivered.
	if l, err := s.Network.AnyFlowLog(f.FlowLog); err != nil || l != nil && l.Account != f.Account {
		return false, err
	}
	var err error
	if f.Group != "" {
		err = s.deliverToGroup(ctx, f)
	} else {
		_, err = s.Objects.Put(ctx, s.principal(f.Account), &object.PutInput{
			Bucket: f.Bucket, Key: f.Key, Body: bytes.NewReader(f.Body), Size: int64(len(f.Body)),
			Headers: object.Headers{ContentType: "text/plain", ContentEncoding: "gzip"},
		})
	}
	if err == nil {
		return true, s.Network.ReportFlowLog(ctx, f.FlowLog, "")
	}
	kind := errs.KindOf(err)
	reported := s.Network.ReportFlowLog(ctx, f.FlowLog,
		either(kind == errs.Denied || kind == errs.NotFound, "Access error", "Unknown error"))
	if isRefusal(err) {
		return false, reported
	}
	return false, err
}
