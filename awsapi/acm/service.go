// Package acm implements the actions of AWS Certificate Manager for imported certificates, which load balancers use.
// It issues no certificate, and no action returns a private key. Each call is authorized within its transaction of
// core/services/balancer.
package acm

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/acm/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

// New returns the front end of ACM.
func New(cfg awshttp.Config, s *balancer.Service) (awshttp.Service, error) {
	return awsjson.New(cfg, awsjson.API{Model: model.Service(), Actions: map[string]awsjson.Action{
		"ImportCertificate":         do(s.Update, importCertificate),
		"DeleteCertificate":         do(s.Update, deleteCertificate),
		"AddTagsToCertificate":      do(s.Update, addTags),
		"RemoveTagsFromCertificate": do(s.Update, removeTags),
		"DescribeCertificate":       do(s.View, describeCertificate),
		"GetCertificate":            do(s.View, getCertificate),
		"ListCertificates":          do(s.View, listCertificates),
		"ListTagsForCertificate":    do(s.View, listTags),
	}})
}

type call struct {
	*awsjson.Request
	*balancer.Tx
}

// do returns an action that calls f in a transaction.
func do[In, Out any](
	transact func(context.Context, string, func(*balancer.Tx) error) error,
	f func(context.Context, call, *In, *Out) error,
) awsjson.Action {
	return awsjson.Do(func(ctx context.Context, r *awsjson.Request, in *In) (out *Out, err error) {
		err = transact(ctx, r.Who.AccountID, func(tx *balancer.Tx) error {
			out = new(Out)
			return f(ctx, call{r, tx}, in, out)
		})
		return out, exception(err)
	})
}

// exception gives an error of core/services/balancer the name that it has in ACM.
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

func requestKeys(given []model.Tag) map[string][]string {
	keys := map[string][]string{}
	for _, t := range given {
		iam.AddTagCondition(keys, "aws:requesttag/", t.Key, awsjson.Value(t.Value))
		keys["aws:tagkeys"] = append(keys["aws:tagkeys"], t.Key)
	}
	return keys
}

// find returns a certificate if the caller may perform the action on it with the given tags.
func (c call) find(ctx context.Context, arn string, given ...model.Tag) (*balancer.Certificate, error) {
	keys := requestKeys(given)
	cert, err := c.Certificate(arn)
	for key, value := range awsjson.Value(cert).Tags {
		iam.AddTagCondition(keys, "aws:resourcetag/", key, value)
	}
	if !strings.HasPrefix(arn, "arn:aws:acm:") {
		err = balancer.Refuse("InvalidArnException", "'%s' is not the ARN of a certificate.", arn)
	}
	return cert, cmp.Or(c.Authorize(ctx, iam.Request{Resource: arn, Context: keys}), err)
}

func importCertificate(
	ctx context.Context, c call, in *model.ImportCertificateRequest, out *model.ImportCertificateResponse,
) (err error) {
	cert := new(balancer.Certificate)
	if in.CertificateArn == "" {
		ask := iam.Request{Resource: c.ImportedARN("*"), Context: requestKeys(in.Tags)}
		if err = c.Authorize(ctx, ask); err == nil && len(in.Tags) > 0 {
			ask.Action = "acm:AddTagsToCertificate"
			err = cmp.Or(c.Authorize(ctx, ask), tag(cert, in.Tags))
		}
	} else if cert, err = c.find(ctx, in.CertificateArn); err == nil && len(in.Tags) > 0 {
		err = balancer.Invalid("Tagging is not permitted on re-import.")
	}
	if err != nil {
		return err
	}
	err = c.Import(cert, string(in.Certificate), string(in.CertificateChain), iam.NewSecret(string(in.PrivateKey)))
	out.CertificateArn = new(c.ImportedARN(cert.ID))
	return err
}

func deleteCertificate(ctx context.Context, c call, in *model.DeleteCertificateRequest, _ *awsjson.None) error {
	cert, err := c.find(ctx, in.CertificateArn)
	if err != nil {
		return err
	}
	return c.DeleteCertificate(cert)
}

func getCertificate(ctx context.Context, c call, in *model.GetCertificateRequest,
	out *model.GetCertificateResponse) error {
	cert, err := c.find(ctx, in.CertificateArn)
	if err == nil {
		out.Certificate, out.CertificateChain = &cert.Body, awsjson.Optional(cert.Chain)
	}
	return err
}

func tag(cert *balancer.Certificate, given []model.Tag) error {
	var pairs []balancer.Pair
	for _, t := range given {
		pairs = append(pairs, balancer.Pair{Key: t.Key, Value: awsjson.Value(t.Value)})
	}
	return cert.Tags.Add(pairs)
}

func addTags(ctx context.Context, c call, in *model.AddTagsToCertificateRequest, _ *awsjson.None) error {
	cert, err := c.find(ctx, in.CertificateArn, in.Tags...)
	if err == nil {
		err = tag(cert, in.Tags)
		c.PutCertificate(cert)
	}
	return err
}

func removeTags(ctx context.Context, c call, in *model.RemoveTagsFromCertificateRequest, _ *awsjson.None) error {
	cert, err := c.find(ctx, in.CertificateArn, in.Tags...)
	if err != nil {
		return err
	}
	for _, t := range in.Tags {
		if t.Value == nil || *t.Value == cert.Tags[t.Key] {
			delete(cert.Tags, t.Key)
		}
	}
	c.PutCertificate(cert)
	return nil
}

func listTags(
	ctx context.Context, c call, in *model.ListTagsForCertificateRequest, out *model.ListTagsForCertificateResponse,
) error {
	cert, err := c.find(ctx, in.CertificateArn)
	if err != nil {
		return err
	}
	out.Tags = []model.Tag{}
	for _, t := range cert.Tags.Sorted() {
		out.Tags = append(out.Tags, model.Tag{Key: t.Key, Value: &t.Value})
	}
	return nil
}
