package fleet

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// sleepUntilReview waits as the controller would, reviews a fleet without members, and returns the time waited.
func sleepUntilReview(t *testing.T, f *Fleet) time.Duration {
	review := func() {
		tx := &records.Tx{Now: time.Now(), Clock: kv.TrustedTime(time.Now())}
		testutil.Must(t, new(Service).review(t.Context(), tx, f))
	}
	review()
	wait := f.nextReview()
	time.Sleep(wait)
	review()
	return wait
}

func TestInstancesThatNeverRunMakeTheFleetBackOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := new(Fleet)
		f.Maintain, f.Spot.Capacity = true, 2
		lose := func(reason string) time.Duration {
			for range f.Spot.Capacity {
				i := &records.Instance{Desired: records.Terminated, Reason: records.NewReason(reason, "")}
				testutil.Must(t, f.observeMember(&records.Tx{Now: time.Now()}, &Member{}, i))
			}
			f.reviewed = time.Now()
			if f.mayAct() {
				return 0
			}
			return sleepUntilReview(t, f)
		}
		waits := []time.Duration{lose(records.ReasonUserShutdown)}
		for range 9 {
			waits = append(waits, lose(records.ReasonInternal))
		}
		time.Sleep(time.Hour)
		const want = "[0s 1s 2s 4s 8s 16s 32s 1m4s 2m0s 2m0s 1s]"
		if got := fmt.Sprint(append(waits, lose(records.ReasonInternal))); got != want || f.Problem == nil {
			t.Errorf("the fleet waited %s and reports %v, want %s and a problem", got, f.Problem, want)
		}
	})
}

func TestFleetActsOnlyWhileItIsValid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &Fleet{reviewed: time.Now()}
		f.ValidFrom, f.ValidUntil = time.Now().Add(time.Hour), time.Now().Add(3*time.Hour)
		got := fmt.Sprint(f.mayAct(), sleepUntilReview(t, f), f.mayAct(), sleepUntilReview(t, f), f.mayAct())
		if want := "false 1h0m0s true 2h0m0s false"; got != want || f.End != Expired {
			t.Errorf("the fleet acted and waited %s and is %q, want %s and expired", got, f.End, want)
		}
	})
}

func TestFleetDoesNotExpireByAClockInDoubt(t *testing.T) {
	f := new(Fleet)
	f.ValidUntil = time.Now().Add(-time.Hour)
	tx := &records.Tx{Now: time.Now(), Clock: kv.Time{Untrusted: errors.New("has jumped")}}
	if err := new(Service).review(t.Context(), tx, f); err != nil || f.End != "" {
		t.Errorf("the review returned %v and has left the fleet %q, want it active", err, f.End)
	}
}
