package region

import (
	"context"
	"errors"
	"maps"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
)

// Caller returns the principal for whom the peer makes a call, with the policies that it has in this region.
//
// The peer's word is taken for which principal of the account has asked. That gives a compromised peer nothing new: it
// knows the account's access keys, and can make itself the account's home. But the principal must belong to the shared
// account, so the guard applies, and it cannot be a service-linked role, which belongs to this region.
func (s *Service) Caller(ctx context.Context, account string, a iam.Author) (iam.Principal, error) {
	a.Principal.AccountID = account
	a.Keys = maps.Collect(maps.All(a.Keys)) // never nil
	a.Keys["aws:requestedregion"] = []string{s.cfg.Name}
	who, err := s.cfg.IAM.Resume(ctx, a)
	if errs.KindOf(err) == errs.Denied ||
		err == nil && (who.AccountID != account || strings.Contains(who.Issuer(), ":role/aws-service-role/")) {
		return iam.Principal{}, errs.New(errs.Denied, iam.AccessDenied, "The caller does not exist in %s.", s.cfg.Name)
	}
	return who, err
}

// IsHome reports whether an account's identities are managed in this region.
func (s *Service) IsHome(account string) bool { return !s.currentState().accounts[account].Follows }

// CatchUp fetches the identities of an account from its home region, without waiting for the background job.
func (s *Service) CatchUp(ctx context.Context, account string) error {
	err := s.reconcile(ctx, account)
	for n := 0; n < controlstore.MaxAttempts && errors.Is(err, errChanged); n++ {
		err = s.reconcile(ctx, account)
	}
	return err
}

// BeginCall begins the audit record of an action that this region performs for the peer.
func (s *Service) BeginCall(ctx context.Context, who *iam.Principal, action string) *iam.ServiceCall {
	if s.cfg.ActingAs == nil {
		return nil
	}
	service, _, _ := strings.Cut(action, ":")
	return iam.BeginServiceCall(s.cfg.ActingAs(ctx, service), who, action)
}
