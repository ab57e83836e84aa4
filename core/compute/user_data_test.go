package compute_test

import (
	"bytes"
	"testing"

	"github.com/aureole-cloud/aureole/core/compute/records"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
)

func TestUserDataIsSealedInTheStore(t *testing.T) {
	c, ctx := open(t, 4, 1<<20, nil), t.Context()
	in := c.input(2, 2)
	in.UserData = []byte("password=canary")
	launched := testutil.MustGet(c.Run(ctx, c.who, in))(t).Instances
	check := func(when string, i *records.Instance) {
		t.Helper()
		row := testutil.MustGet(c.store.Get(ctx, kv.Control, records.InstanceRow(i.Account, i.ID)))(t)
		if bytes.Contains(row.Data, in.UserData) {
			t.Errorf("%s, the row has the user data in the clear", when)
		}
		got := testutil.MustGet(c.UserData(testutil.MustGet(c.Instance(ctx, i.Account, i.ID))(t)))(t)
		if !bytes.Equal(got, in.UserData) {
			t.Errorf("%s, the user data is %q, want %q", when, got, in.UserData)
		}
	}
	check("after the launch", launched[0])

	old := *launched[1] // as an older program wrote it
	old.PlainUserData, old.SealedUserData = in.UserData, nil
	testutil.Must(t, c.services.Records.Update(ctx, "test", func(_ kv.View, b *kv.Batch) error {
		b.Put(records.InstanceRow(old.Account, old.ID), records.Schema.Encode(&old))
		return nil
	}))
	testutil.Must(t, c.SealUserData(ctx))
	check("after the upgrade", &old)
}
