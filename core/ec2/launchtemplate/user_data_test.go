package launchtemplate

import (
	"bytes"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

func TestUserDataIsSealedInTheStore(t *testing.T) {
	const account, canary = "111111111111", "Y2FuYXJ5"
	store, ctx := localtest.Open(t, vfs.NewMem()), t.Context()
	s := NewService(table.Store{KV: store}, testutil.MustGet(iam.NewSealer(make([]byte, iam.KeySize)))(t))
	version := Version{Number: 1, Parameters: map[string]string{userData: canary}}
	id := testutil.MustGet(s.Create(ctx, account, "web", version, nil, idempotency.Token{}))(t).ID
	row := versions.Key(account, versionName(id, 1))
	if bytes.Contains(testutil.MustGet(store.Get(ctx, kv.Control, row))(t).Data, []byte(canary)) {
		t.Error("the row has the user data in the clear")
	}
	_, got, err := s.Get(ctx, Ref{Account: account, ID: id}, "1")
	if err != nil || got.Parameters[userData] != canary {
		t.Errorf("Get returned %v, %v, want the user data %s", got, err, canary)
	}
}
