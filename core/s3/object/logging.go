package object

import (
	"bytes"
	"context"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
)

// Logging is the configuration of server access logging for a bucket.
type Logging struct {
	Target string    // bucket for the log objects
	Prefix string    `json:",omitempty"`
	Grants []Grant   `json:",omitempty"` // for the log objects
	Keys   LogKeys   `json:",omitempty"`
	Source LogSource `json:"-"` // the bucket that is logged
}

// LogKeys is the format of the keys of log objects after their prefix.
type LogKeys uint8

// The formats. Their numbers are stored.
const (
	LogKeysDefault    LogKeys = 0 // same as LogKeysSimple; the request named no format
	LogKeysSimple     LogKeys = 1 // the time and a unique string
	LogKeysByEvent    LogKeys = 2 // partitioned by the date of the requests
	LogKeysByDelivery LogKeys = 3 // partitioned by the date of the delivery
)

// LogSource is the bucket whose requests are logged.
type LogSource struct {
	Bucket string
	Owner  Owner
	Region string
}

// loggingService is the name of the service that delivers logs, as policies use it.
const loggingService = "logging.s3.amazonaws.com"

// LoggingConfig returns the logging configuration of a bucket; nil if logging is disabled.
func (s *ConfigService) LoggingConfig(ctx context.Context, who iam.Principal, bucket string) (*Logging, error) {
	b, err := s.access.authorizeBucketConfig(ctx, &who, ConfigLogging.rule().get, bucket)
	if err != nil {
		return nil, failed("object.LoggingConfig", bucket, err)
	}
	return b.settings.logging, nil
}

// PutLoggingConfig sets the logging configuration of a bucket; nil disables logging. As in Amazon S3, permission to
// write to the target is checked only when logs are delivered.
func (s *ConfigService) PutLoggingConfig(ctx context.Context, who iam.Principal, bucket string, l *Logging) error {
	return failed("object.PutLoggingConfig", bucket, s.putLoggingConfig(ctx, who, bucket, l))
}

func (s *ConfigService) putLoggingConfig(ctx context.Context, who iam.Principal, bucket string, l *Logging) error {
	b, err := s.access.authorizeBucket(ctx, &who, ConfigLogging.rule().put, bucket, "")
	if err != nil {
		return err
	}
	// The dialect flags here imitate other S3 servers. With none set, the behavior is Amazon's.
	if s.dialect.LoggingByOwner && who.AccountID != b.Owner.AccountID {
		return errs.New(errs.Denied, AccessDenied, "Access Denied").On(bucket)
	}
	if l == nil {
		return s.catalog.writeBucketConfig(ctx, b, ConfigLogging, nil, nil)
	}
	if len(l.Prefix) > MaxKeyLen/2 {
		return bucketconfig.Argument("TargetPrefix", l.Prefix, "The target prefix is too long")
	}
	target, err := s.catalog.bucket(ctx, l.Target)
	if errs.KindOf(err) == errs.NotFound {
		if s.dialect.LoggingTargetAbsent {
			return errs.New(errs.NotFound, NoSuchKey, "The specified key does not exist.").On(l.Target)
		}
		return badLogTarget(l.Target, "The target bucket for logging does not exist")
	} else if err != nil {
		return err
	}
	if s.dialect.LoggingByPolicy {
		l.Source = LogSource{Bucket: b.Name, Owner: b.Owner}
		if !target.policyAcceptsLogs(l) {
			return errs.New(errs.Denied, AccessDenied, "Access Denied").On(l.Target)
		}
	} else if target.Owner.AccountID != b.Owner.AccountID {
		return badLogTarget(l.Target, "The owner for the bucket to be logged and the target bucket must be the same.")
	}
	if from, to := s.catalog.regionOf(b), s.catalog.regionOf(target); from != to {
		e := errs.New(errs.Denied, CrossLocationLogging, "Cross S3 location logging not allowed. ")
		e.Kind = errs.Conflict
		e.Detail = map[string]string{"TargetBucketLocation": to}
		// Amazon omits the source location for us-east-1.
		if from != firstRegion {
			e.Detail["SourceBucketLocation"] = from
		}
		return e
	}
	if s.dialect.LoggingTargetPlain && !target.isValidLogTarget(b.Name) {
		return errs.New(errs.Invalid, InvalidArgument, "The bucket cannot be the target of logging").On(l.Target)
	}
	if len(l.Grants) > 0 && !target.settings.ownership.aclsEnabled() {
		return errs.New(errs.Invalid, InvalidArgument,
			"Bucket cannot have target grants set with ObjectOwnership's BucketOwnerEnforced setting")
	}
	return s.putJSON(ctx, who, bucket, ConfigLogging, l)
}

func badLogTarget(target, message string) error {
	e := errs.New(errs.Invalid, InvalidLogTarget, "%s", message)
	e.Detail = map[string]string{"TargetBucket": target}
	return e
}

// LoggingOf returns the logging configuration of a bucket; nil if logging is disabled. It does not authorize. It reads
// nothing from the metadata store if the bucket is cached, which it is not right after a request has changed it. The
// caller must not modify the result.
func (s *ConfigService) LoggingOf(ctx context.Context, bucket string) *Logging {
	l, _ := s.MonitoringOf(ctx, bucket)
	return l
}

// MonitoringOf is like LoggingOf, and also reports whether the bucket has a request metrics configuration.
func (s *ConfigService) MonitoringOf(ctx context.Context, bucket string) (_ *Logging, measured bool) {
	b, err := s.catalog.named(ctx, bucket)
	if err != nil || b.settings.logging == nil {
		return nil, err == nil && b.settings.hasMetrics
	}
	l := *b.settings.logging
	l.Source = LogSource{Bucket: b.Name, Owner: b.Owner, Region: s.catalog.regionOf(b)}
	return &l, b.settings.hasMetrics
}

// DeliverLog writes a log object to the target bucket of l. The target must still allow this, either to the logging
// service by its policy, or to the group LogDelivery by its access control list.
func (s *Service) DeliverLog(ctx context.Context, l *Logging, key string, records []byte) error {
	return failed("object.DeliverLog", key, s.deliverLog(ctx, l, key, records))
}

func (s *Service) deliverLog(ctx context.Context, l *Logging, key string, records []byte) error {
	b, err := s.catalog.bucket(ctx, l.Target)
	if err != nil {
		return err
	}
	takes := b.Owner.AccountID == l.Source.Owner.AccountID && b.acceptsLogs(&l.Source, key)
	if s.dialect.LoggingByPolicy {
		takes = b.policyAcceptsLogs(l)
	}
	if !takes {
		return errs.New(errs.Denied, AccessDenied,
			"Neither the policy nor the ACL of the target bucket allows log delivery").On(l.Target)
	}
	// Delivery is authorized above; the write itself runs as the target owner's root user.
	owner := iam.Principal{AccountID: b.Owner.AccountID, CanonicalID: b.Owner.CanonicalID,
		DisplayName: b.Owner.DisplayName, ARN: "arn:aws:iam::" + b.Owner.AccountID + ":root", UserID: b.Owner.AccountID,
		Root: true}
	in := &PutInput{
		Bucket: l.Target, Key: key, Body: bytes.NewReader(records), Size: int64(len(records)),
		Headers: Headers{ContentType: "text/plain"},
	}
	if len(l.Grants) > 0 && b.settings.ownership.aclsEnabled() {
		in.ACL = ACLInput{Given: true, Grants: l.Grants}
	}
	_, err = s.put(ctx, &owner, in)
	return err
}

// isValidLogTarget reports whether a bucket can be the target of logs from source in the dialect that restricts
// targets: it must be another bucket without encryption, logging and requester pays.
func (b *bucket) isValidLogTarget(source string) bool {
	return b.Name != source && b.Encryption.Method == EncryptNone && b.settings.logging == nil && !b.settings.requester
}

// acceptsLogs reports whether the logging service may write source's access logs to b under key.
func (b *bucket) acceptsLogs(source *LogSource, key string) bool {
	st := b.settings
	granted := false
	if st.ownership.aclsEnabled() {
		for _, g := range st.acl {
			granted = granted ||
				g.Group == LogDelivery && (g.Permission == PermWrite || g.Permission == PermFullControl)
		}
	}
	return b.decideLogs(source.Bucket, source.Owner.AccountID, key, granted, false)
}

// policyAcceptsLogs replaces acceptsLogs under compat.Dialect.LoggingByPolicy. It ignores the ACL, and evaluates the
// bucket policy for the log prefix instead of the key.
func (b *bucket) policyAcceptsLogs(l *Logging) bool {
	return b.decideLogs(l.Source.Bucket, l.Source.Owner.CanonicalID, l.Prefix, false, true)
}

// decideLogs evaluates b's policy for an s3:PutObject by the logging service. granted tells whether the ACL allows the
// write.
func (b *bucket) decideLogs(source, account, key string, granted, byName bool) bool {
	q := policy.Request{
		Principal: policy.Principal{Service: loggingService, ByName: byName}, Action: actPutObject,
		Resource:        arnPrefix + b.Name + "/" + key,
		ResourceAccount: b.Owner.AccountID,
		Context: b.withBucketTags(map[string][]string{
			"aws:sourcearn": {arnPrefix + source}, "aws:sourceaccount": {account}, "aws:securetransport": {"true"},
		}),
	}
	return policy.Decide(&q, &policy.Documents{Resource: b.settings.policy, Granted: granted}) == policy.Allowed
}
