package compute_test

import (
	"bytes"
	"testing"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
)

func TestUserDataIsSealedInTheStore(t *testing.T) {
	c, ctx := open(t, 4, 1<<20, nil), t.Context()
	in := c.input(1, 1)
	in.UserData = []byte("password=canary")
	i := testutil.MustGet(c.Run(ctx, c.who, in))(t).Instances[0]
	row := testutil.MustGet(c.store.Get(ctx, kv.Control, records.InstanceRow(i.Account, i.ID)))(t)
	if bytes.Contains(row.Data, in.UserData) {
		t.Error("the row has the user data in the clear")
	}
	got := testutil.MustGet(c.UserData(testutil.MustGet(c.Instance(ctx, i.Account, i.ID))(t)))(t)
	if !bytes.Equal(got, in.UserData) {
		t.Errorf("the user data is %q, want %q", got, in.UserData)
	}
}
