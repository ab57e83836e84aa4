// Package tagging serves the Resource Groups Tagging API
// (https://docs.aws.amazon.com/resourcegroupstagging/latest/APIReference/).
//
// The package has no rows, and no list of services. It finds resources by the declarations of their tables. It changes
// tags by invoking the action of the resource's own service, so the caller needs that permission too.
package tagging

import (
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/awsapi/tagging/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/arn"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/table"
)

// Service returns the tagging API.
func Service() awsapi.Service { return awsapi.Service{Open: open} }

type service struct{ awsapi.Environment }

const invalidParameter errs.Reason = "InvalidParameterException"

func open(env awsapi.Environment) (awshttp.Service, error) {
	s := &service{env}
	s.Tagged = slices.SortedStableFunc(slices.Values(env.Tagged), func(a, b table.Tagged) int {
		return strings.Compare(a.Service+":", b.Service+":") // same order as their ARNs
	})
	return awsjson.New(env.Config, awsjson.API{
		Model: model.Service(), PolicyName: "tag", Invalid: string(invalidParameter),
		Actions: map[string]awsjson.Action{
			"GetResources":   awsjson.Do(awsjson.OnAccount, s.getResources),
			"GetTagKeys":     awsjson.Do(awsjson.OnAccount, s.getTagKeys),
			"GetTagValues":   awsjson.Do(awsjson.OnAccount, s.getTagValues),
			"TagResources":   awsjson.Do(awsjson.OnAccount, s.tagResources),
			"UntagResources": awsjson.Do(awsjson.OnAccount, s.untagResources),
		},
	})
}

func invalid(format string, args ...any) error {
	return errs.New(errs.Invalid, invalidParameter, format, args...)
}

// arnOf returns the ARN of a resource of an account. Some services leave fields out.
func (s *service) arnOf(service, account, resource string) arn.ARN {
	a := arn.ARN{Service: service, Region: s.Region, Account: account, Resource: resource}
	switch kind, _, _ := strings.Cut(resource, "/"); {
	case service == "s3", service == "route53":
		a.Region, a.Account = "", ""
	case service == "iam", service == "cloudwatch" && kind == "dashboard":
		a.Region = ""
	case service == "ec2" && (kind == "image" || kind == "snapshot"):
		a.Account = ""
	}
	return a
}

// parse returns the ARNs of a request. That of an image or a snapshot may name the caller's account.
func (s *service) parse(account string, list []string) (all []arn.ARN, _ error) {
	for _, text := range list {
		a, ok := arn.Parse(text)
		if !ok {
			return nil, invalid("%s is not a valid AmazonResourceName (ARN)", errs.Clip(text))
		}
		own := s.arnOf(a.Service, account, a.Resource)
		if a.Account == account && a.Service == "ec2" {
			a.Account = own.Account
		}
		all = append(all, a)
	}
	return all, nil
}
