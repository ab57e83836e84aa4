package secretsmanager

import (
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/awsapi/secretsmanager/model"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/services/secret"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

func TestNoNameOfAKeyHidesItsARNFromPolicies(t *testing.T) {
	const account, alias, managed = "111111111111", "alias/my/alias/aws/key", "alias/aws/secretsmanager"
	ctx, store := t.Context(), localtest.Open(t, vfs.NewMem())
	sealer := testutil.MustGet(iam.NewSealer(make([]byte, iam.KeySize)))(t)
	keys := testutil.MustGet(kms.Open(ctx, kms.Config{Store: store, Sealer: sealer}))(t)
	defer keys.Close()
	k := testutil.MustGet(keys.CreateKey(ctx, kms.NewKey{Account: account, Alias: alias}))(t)
	s, c := &service{secrets: &secret.Service{KMS: keys}}, call{Secret: &secret.Secret{Account: account}}
	check := func(want []string, names ...string) {
		for _, id := range names {
			all := testutil.MustGet(s.conditions(ctx, c, &model.CreateSecretRequest{KmsKeyId: &id}))(t)
			if got := all["secretsmanager:kmskeyarn"]; !slices.Equal(got, want) {
				t.Errorf("KmsKeyArn for %s is %q, want %q", id, got, want)
			}
		}
	}
	check([]string{k.ARN}, k.ID, k.ARN, alias, "arn:aws:kms:alias/aws/:"+account+":key/"+k.ID)
	check(nil, managed, keys.AliasARN(account, managed), keys.ARN(account, managed)) // these must create no key
}
