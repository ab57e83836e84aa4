package kms

import (
	"errors"
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/awsapi/kms/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/resource/closure"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

func TestRetiringAGrantDependsOnTheTagsAndTheOwnerOfTheKey(t *testing.T) {
	ctx, store := t.Context(), localtest.Open(t, vfs.NewMem())
	sealer := testutil.MustGet(iam.NewSealer(make([]byte, iam.KeySize)))(t)
	keys := testutil.MustGet(kms.Open(ctx, kms.Config{Store: store, Sealer: sealer}))(t)
	defer keys.Close()
	closed := testutil.MustGet(closure.Watch(ctx, store, slog.Default()))(t)
	defer closed.Close()
	users := testutil.MustGet(iam.Open(ctx, iam.Config{Store: store, Sealer: sealer, Closures: closed}))(t)
	defer users.Close()
	env := awsapi.Environment{Config: awshttp.Config{IAM: users, Region: "us-east-1"}, KMS: keys}
	api := testutil.MustGet(open(env))(t).(awshttp.Invoker)

	_, root := users.Root()
	account := root.Principal.AccountID
	owners := map[string]string{"test": account, "production": account}
	for _, name := range []string{"partner", "denied", "closed"} {
		_, key, err := users.CreateUser(ctx, name, iam.CreateUserOptions{})
		testutil.Must(t, err)
		owners[name] = testutil.MustGet(users.Secret(ctx, key.ID))(t).Principal.AccountID
	}
	ann, access, err := users.CreateUser(ctx, "ann", iam.CreateUserOptions{AccountID: account})
	testutil.Must(t, err)
	testutil.Must(t, users.PutPolicy(ctx, ann.Holder(), "keys", []byte(`{"Version":"2012-10-17","Statement":[
		{"Effect":"Allow","Action":"kms:*","Resource":"*"},
		{"Effect":"Deny","Action":"kms:*","Resource":"*",
			"Condition":{"StringEquals":{"aws:ResourceAccount":"`+owners["denied"]+`"}}},
		{"Effect":"Deny","Action":"kms:*","Resource":"*",
			"Condition":{"StringEquals":{"aws:ResourceTag/stage":"production"}}}]}`)))
	caller := awshttp.Caller{Who: testutil.MustGet(users.Secret(ctx, access.ID))(t).Principal}

	const denied = "AccessDeniedException"
	for stage, want := range map[string]string{
		"test": "", "production": denied, "partner": "", "denied": denied, "closed": denied,
	} {
		tags := map[string]string{"stage": stage}
		k := testutil.MustGet(keys.CreateKey(ctx, kms.NewKey{Account: owners[stage], Tags: tags}))(t)
		id := testutil.MustGet(keys.CreateGrant(ctx, k, kms.Grant{
			Issuer: account, Grantee: kms.AccountGrantee(account), Operations: []string{"Decrypt"},
		}))(t)
		if stage == "closed" {
			testutil.Must(t, users.SetClosed(ctx, k.Account, true))
		}
		_, err := api.Invoke(ctx, caller, "RetireGrant", &model.RetireGrantRequest{KeyId: k.ARN, GrantId: id})
		got := ""
		if f, ok := errors.AsType[*awshttp.Failure](err); ok {
			got = f.Code
		}
		if got != want {
			t.Errorf("RetireGrant on a key for %s: %v, want the code %q", stage, err, want)
		}
	}
}
