package flowlog

import (
	"bytes"
	"context"
	"strings"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/core/s3/object"
)

// accessLogPrincipal returns the service principal that writes a load balancer's access log file.
func (s *Service) accessLogPrincipal(f *File) iam.Principal {
	who := s.principal(f.Account)
	if strings.HasPrefix(f.Balancer, "net/") { // as in AWS, Network Load Balancers use the flow log delivery service
		return who
	}
	who.Service, who.UserID = policy.AccessLogService, policy.AccessLogService
	who.ContextKeys.(iam.RequestKeys)["aws:sourcearn"] = []string{
		"arn:aws:elasticloadbalancing:" + s.Region + ":" + f.Account + ":loadbalancer/" + f.Balancer,
	}
	return who
}

// Takes reports whether the destination bucket allows an access log file to be written.
func (s *Service) Takes(ctx context.Context, f *File) (bool, error) {
	if strings.Count(f.Key, reservedName+"/") != 1 { // the prefix could name another account
		return false, nil
	}
	return outcome(s.Objects.MayPut(ctx, s.accessLogPrincipal(f), f.Bucket, f.Key))
}

func (s *Service) deliverAccessLog(ctx context.Context, f *File) (stored bool, _ error) {
	if takes, err := s.Takes(ctx, f); !takes {
		return false, err
	}
	_, err := s.Objects.Put(ctx, s.accessLogPrincipal(f), &object.PutInput{
		Bucket: f.Bucket, Key: f.Key, Body: bytes.NewReader(f.Body), Size: int64(len(f.Body)),
	})
	return outcome(err)
}

// outcome converts an S3 error to the result of a [Deliver]: a rejection by the bucket becomes false without an error.
func outcome(err error) (succeeded bool, _ error) {
	if err != nil && isRefusal(err) {
		return false, nil
	}
	return err == nil, err
}
