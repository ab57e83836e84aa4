// Package acm implements the actions of AWS Certificate Manager for imported certificates, which load balancers use. It
// issues no certificate, and no action returns a private key. Each call is authorized within the core/services/balancer
// transaction that executes it.
package acm

import (
	"context"
	"errors"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/awsapi/acm/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

// Service returns Certificate Manager. Its tables are declared by the load balancer service.
func Service() awsapi.Service { return awsapi.Service{Open: open} }

func open(env awsapi.Environment) (awshttp.Service, error) {
	s := env.LoadBalancers
	return awsjson.New(env.Config, awsjson.API{
		Model: model.Service(), Tagging: awshttp.Tagging{Service: "acm", Action: tagAction},
		Actions: map[string]awsjson.Action{
			"ImportCertificate":         do(s.Update, findImported, importCertificate),
			"DeleteCertificate":         do(s.Update, onCertificate, deleteCertificate),
			"AddTagsToCertificate":      do(s.Update, findTagged, addTags),
			"RemoveTagsFromCertificate": do(s.Update, findUntagged, removeTags),
			"DescribeCertificate":       do(s.View, onCertificate, describeCertificate),
			"GetCertificate":            do(s.View, onCertificate, getCertificate),
			"ListCertificates":          do(s.View, onAccount, listCertificates),
			"ListTagsForCertificate":    do(s.View, onCertificate, listTags),
		},
	})
}

type transactor = func(ctx context.Context, account string, f func(*balancer.Tx) error) error

// call is a request with its transaction and its certificate.
type call struct {
	*awsjson.Request
	*balancer.Tx
	cert     *balancer.Certificate
	transact transactor
}

// Within implements awshttp.Call.
func (c *call) Within(ctx context.Context, attempt func() error) error {
	return c.transact(ctx, c.Who.AccountID, func(tx *balancer.Tx) error {
		c.Tx = tx
		return attempt()
	})
}

// do builds an action with awshttp.NewAction. find loads the resource and declares the required permissions, and f
// fills in the response. Both run within transact.
func do[In, Out any](transact transactor, find func(*call, *In) error, f func(*call, *In, *Out) error) awsjson.Action {
	action := awshttp.NewAction(func(_ context.Context, c *call, in *In) (*call, error) { return c, find(c, in) },
		func(_ context.Context, c *call, in *In) (*Out, error) {
			out := new(Out)
			return out, f(c, in, out)
		})
	return func(ctx context.Context, r *awsjson.Request) (any, error) {
		out, err := action(ctx, &call{Request: r, transact: transact})
		return out, exception(err)
	}
}

// exception translates an error from core/services/balancer to the ACM exception.
func exception(err error) error {
	e, ok := errors.AsType[*errs.E](err)
	if !ok {
		return err
	}
	renamed := *e
	switch e.Reason {
	case balancer.ValidationError, balancer.NotPermitted:
		renamed.Reason = "ValidationException"
	case "CertificateNotFound":
		renamed.Reason = "ResourceNotFoundException"
	case "DuplicateTagKeys":
		renamed.Reason = "InvalidTagException"
	case "ResourceInUse", "TooManyTags", "LimitExceeded":
		renamed.Reason += "Exception"
	}
	return &renamed
}

func decodeTags(list []model.Tag) []tags.Tag {
	return opt.Map(list, func(t model.Tag) tags.Tag { return tags.Tag{Key: t.Key, Value: opt.Value(t.Value)} })
}

func encodeTags(list []tags.Tag) []model.Tag {
	return opt.Map(list, func(t tags.Tag) model.Tag { return model.Tag{Key: t.Key, Value: &t.Value} })
}

// find loads the certificate into c.cert and requires permission for the action on it. The given tags become request
// condition keys.
func (c *call) find(arn string, given []model.Tag) (err error) {
	keys := tags.OfRequest(decodeTags(given))
	keys["acm:certificatekeypairorigin"] = []string{"CUSTOMER_PROVIDED"} // all certificates are imported
	// A lookup error is returned last, so that permission is required even for a missing certificate.
	c.cert, err = c.Certificate(arn)
	tags.AddResource(keys, opt.Value(c.cert).Tags.Sorted())
	c.Require(iam.Request{Resource: arn, Context: keys})
	if !strings.HasPrefix(arn, "arn:aws:acm:") {
		return balancer.Refuse("InvalidArnException", "'%s' is not the ARN of a certificate.", arn)
	}
	return err
}

func onAccount[In any](c *call, _ *In) error {
	// An empty request stands for the current action, with no specific resource.
	c.Require(iam.Request{})
	return nil
}

func onCertificate[In any](c *call, in *In) error {
	return c.find(awshttp.Text(in, "CertificateArn"), nil)
}

func findTagged(c *call, in *model.AddTagsToCertificateRequest) error {
	return c.find(in.CertificateArn, in.Tags)
}

func findUntagged(c *call, in *model.RemoveTagsFromCertificateRequest) error {
	return c.find(in.CertificateArn, in.Tags)
}

func findImported(c *call, in *model.ImportCertificateRequest) error {
	// An ARN means a re-import into an existing certificate.
	if in.CertificateArn != "" {
		return c.find(in.CertificateArn, nil)
	}
	c.cert = new(balancer.Certificate)
	q := iam.Request{Resource: c.ImportedARN("*"), Context: tags.OfRequest(decodeTags(in.Tags))}
	c.Require(q)
	if len(in.Tags) > 0 {
		q.Action = "acm:AddTagsToCertificate"
		c.Require(q)
	}
	return nil
}

func importCertificate(c *call, in *model.ImportCertificateRequest, out *model.ImportCertificateResponse) error {
	if in.CertificateArn != "" && len(in.Tags) > 0 {
		return balancer.Invalid("Tagging is not permitted on re-import.")
	}
	if err := c.cert.Tags.Add(decodeTags(in.Tags)); err != nil {
		return err
	}
	err := c.Import(c.cert, string(in.Certificate), string(in.CertificateChain), iam.NewSecret(string(in.PrivateKey)))
	out.CertificateArn = new(c.ImportedARN(c.cert.ID))
	return err
}

func deleteCertificate(c *call, _ *model.DeleteCertificateRequest, _ *awsjson.None) error {
	return c.DeleteCertificate(c.cert)
}

func getCertificate(c *call, _ *model.GetCertificateRequest, out *model.GetCertificateResponse) error {
	out.Certificate, out.CertificateChain = &c.cert.Body, opt.NonZero(c.cert.Chain)
	return nil
}

func addTags(c *call, in *model.AddTagsToCertificateRequest, _ *awsjson.None) error {
	if err := c.cert.Tags.Add(decodeTags(in.Tags)); err != nil {
		return err
	}
	return c.PutCertificate(c.cert)
}

func removeTags(c *call, in *model.RemoveTagsFromCertificateRequest, _ *awsjson.None) error {
	for _, t := range in.Tags {
		if t.Value == nil || *t.Value == c.cert.Tags[t.Key] {
			delete(c.cert.Tags, t.Key)
		}
	}
	return c.PutCertificate(c.cert)
}

func listTags(c *call, _ *model.ListTagsForCertificateRequest, out *model.ListTagsForCertificateResponse) error {
	out.Tags = encodeTags(c.cert.Tags.Sorted())
	return nil
}

// tagAction translates a Resource Groups Tagging API change into an ACM action and its input.
func tagAction(change awshttp.TagChange) (string, any) {
	arn := change.Resource.String()
	if len(change.Add) > 0 {
		return "AddTagsToCertificate", &model.AddTagsToCertificateRequest{CertificateArn: arn,
			Tags: encodeTags(change.Add)}
	}
	return "RemoveTagsFromCertificate", &model.RemoveTagsFromCertificateRequest{
		CertificateArn: arn, Tags: opt.Map(change.Remove, func(key string) model.Tag { return model.Tag{Key: key} }),
	}
}
