package loggroup

import (
	"cmp"
	"context"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/services/loggroup/logstore"
	"github.com/aureole-cloud/aureole/core/services/queue"
)

// useKey returns an error unless the policy of a key lets the service use the key for a group. An empty name is the
// system key. A key of another account is never used, because policies often admit the service for all groups.
func (s *Service) useKey(ctx context.Context, g *Group, name, action string, budget *iam.Budget) error {
	if name == "" {
		return nil
	}
	source := s.ARN(g.Account, g.Name)
	who := queue.ServicePrincipal(g.Account, source)
	who.Service, who.Budget = "logs."+s.Region+".amazonaws.com", budget
	use := kms.Use{Principal: &who, Action: action, Context: map[string]string{"aws:logs:arn": source}}
	key, err := s.KMS.Find(ctx, g.Account, name)
	if err == nil {
		q := key.Request(use)
		q.WildcardIncludesServices = true
		err = cmp.Or(s.IAM.Authorize(ctx, q), key.CheckSealsDataKeys(), s.KMS.CheckUse(key, use))
	}
	// Accept only the account's own customer managed key, named by ARN. All other refusals get the same error.
	if errs.OfServer(err) || err == nil && key.Account == g.Account && key.ARN == name && !key.Managed {
		return err
	}
	return s.keyDenied(g)
}

func (s *Service) keyDenied(g *Group) error {
	return errs.New(errs.Denied, "AccessDeniedException",
		"The specified KMS key does not exist or is not allowed to be used with Arn '%s'", s.ARN(g.Account, g.Name))
}

// SetKey sets the key for new events. The caller must save the group.
func (s *Service) SetKey(ctx context.Context, g *Group, key string) error {
	if !strings.HasPrefix(key, "arn:aws:kms:") || !strings.Contains(key, ":key/") {
		return Invalid("The kmsKeyId must be the ARN of a KMS key.")
	}
	for _, action := range []string{"kms:GenerateDataKey", "kms:Decrypt"} {
		if err := s.useKey(ctx, g, key, action, new(iam.Budget)); err != nil {
			return err
		}
	}
	g.Key = key
	return nil
}

// cipher returns the cipher for one request. A chunk of log events is encrypted like an SQS message body.
func (s *Service) cipher(ctx context.Context, g *Group) logstore.Cipher {
	messages, budget, allowed := queue.Cipher{KMS: s.KMS}, new(iam.Budget), map[string]bool{}
	use := func(key, action string) (err error) {
		if !allowed[key+action] {
			err = s.useKey(ctx, g, key, action, budget)
			allowed[key+action] = err == nil
		}
		return err
	}
	return logstore.Cipher{
		Key: g.Key,
		Seal: func(plain []byte) ([]byte, error) {
			if err := use(g.Key, "kms:GenerateDataKey"); err != nil {
				return nil, err
			}
			return messages.Seal(ctx, g.Account, g.Key, &queue.Content{Body: string(plain)})
		},
		Open: func(stored []byte) ([]byte, error) {
			content, key, err := messages.Open(ctx, g.Account, stored)
			if err := cmp.Or(use(key, "kms:Decrypt"), err); err != nil {
				return nil, err
			}
			return []byte(content.Body), nil
		},
	}
}
