package compute_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// An instance is fenced once it runs. A change of its maintenance options after that still decides about its recovery.
func TestRecoveryFollowsAChangeWhileTheInstanceRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := openHosts(t, 1), t.Context()
		in := c.input(1, 1)
		in.VolumeTags = tags.Set{{Key: compute.MirrorTag, Value: "true"}}
		i := testutil.MustGet(c.Run(ctx, c.who, in))(t).Instances[0]
		mirror := c.mirrorRoot(t, i).MirrorHost
		for _, kind := range []records.ObservationKind{records.ObservedFenced, records.ObservedRunning} {
			testutil.Must(t, c.services.Hosting.Report(ctx, i.Account, i.ID,
				records.Observation{Kind: kind, Boot: i.Boot}))
		}
		testutil.Must(t, c.services.Hosting.RenewLease(ctx, i.Host, time.Second, true))
		for _, step := range []struct {
			off  bool
			want string
		}{{true, i.Host}, {false, mirror}} {
			testutil.MustGet(c.Modify(ctx, i.Account, i.ID, compute.InstanceChange{NoRecovery: &step.off}))(t)
			time.Sleep(time.Minute)
			if got := testutil.MustGet(c.Instance(ctx, i.Account, i.ID))(t).Host; got != step.want {
				t.Fatalf("with NoRecovery %v, the instance of a lost host is on %s, want %s", step.off, got, step.want)
			}
		}
	})
}

func TestNoChangeOfProtectionShortensTheCooldown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := open(t, 2, 512, nil), t.Context()
		images, account, state := c.services.Images, c.who.AccountID, ""
		for _, protection := range []string{records.ProtectedWithCooldown, records.ProtectedWithoutCooldown, "", ""} {
			state = testutil.MustGet(images.SetProtection(ctx, account, c.image, protection))(t)
		}
		time.Sleep(24*time.Hour - time.Second)
		err := images.Deregister(ctx, account, c.image)
		if errs.ReasonOf(err) != records.OperationNotPermitted || !strings.HasPrefix(state, "disabled-until ") {
			t.Fatalf("in the cooldown, the state is %q and Deregister returned %v, want a refusal", state, err)
		}
		time.Sleep(time.Second)
		testutil.Must(t, images.Deregister(ctx, account, c.image))
	})
}

func TestOnlyMembersLaunchAnImageOfTheOrganization(t *testing.T) {
	c, ctx := open(t, 8, 1<<20, nil), t.Context()
	share := func(on bool) {
		testutil.Must(t, c.services.Images.ModifyImage(ctx, c.who.AccountID, c.image, image.Change{Organization: &on}))
	}
	check := func(account string, want bool) {
		t.Helper()
		listed := false
		testutil.Must(t, c.services.Images.Each(ctx, records.Selection{Account: account},
			func(img *records.Image, _ tags.Set) bool { listed = img.ID == c.image; return !listed }))
		_, err := c.Run(ctx, iam.Principal{AccountID: account}, c.input(1, 1))
		if listed != want || (err == nil) != want {
			t.Errorf("account %s: listed %v, launch %v; want access to be %v", account, listed, err, want)
		}
	}
	share(true)
	member := testutil.MustGet(c.people.CreateAccount(ctx, "later", "later@example.com", "admin"))(t).ID
	check(member, true)
	check("111122223333", false)
	share(false)
	check(member, false)
}
