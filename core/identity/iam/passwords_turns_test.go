package iam_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// The sign-ins of all accounts wait for the same lock, so one account must not fill its queue.
func TestOnlyOnePasswordChangeOfAnAccountWaitsForHashing(t *testing.T) {
	s := fresh(t)
	_, root := s.Root()
	user := iam.Holder{Kind: iam.KindUser, Account: root.Principal.AccountID, Name: root.Principal.UserName}
	testutil.MustGet(s.Entity(t.Context(), user))(t)
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	var changes sync.WaitGroup
	defer changes.Wait()
	defer iam.BlockHashing(s)()
	ended := make(chan error, 4)
	for range cap(ended) {
		changes.Go(func() { ended <- s.SetLogin(ctx, user, iam.Login{Password: iam.NewSecret(firstPassword)}) })
	}
	testutil.Eventually(t, "all abandoned changes but one end", func() bool { return len(ended) >= cap(ended)-1 })
}
