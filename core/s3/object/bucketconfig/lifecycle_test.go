package bucketconfig_test

import (
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
)

func ptr[T any](v T) *T { return &v }

func TestLifecycleValidate(t *testing.T) {
	noon := time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)
	day := noon.Truncate(24 * time.Hour)
	exp := &bucketconfig.Expiration{Days: ptr(1)}
	all := &bucketconfig.Filter{}
	tag := tagging.Tag{Key: "k", Value: "v"}
	for name, c := range map[string]struct {
		rule bucketconfig.LifecycleRule
		want errs.Reason
	}{
		"no filter": {bucketconfig.LifecycleRule{Expiration: exp}, bucketconfig.MalformedDocument},
		"both": {bucketconfig.LifecycleRule{Prefix: ptr(""), Filter: all, Expiration: exp},
			bucketconfig.MalformedDocument},
		"two without and": {bucketconfig.LifecycleRule{
			Filter: &bucketconfig.Filter{Prefix: ptr("a"), Tags: []tagging.Tag{tag}}, Expiration: exp,
		}, bucketconfig.MalformedDocument},
		"and of one": {bucketconfig.LifecycleRule{
			Filter: &bucketconfig.Filter{And: true, Prefix: ptr("a")}, Expiration: exp,
		}, bucketconfig.MalformedDocument},
		"same tag": {bucketconfig.LifecycleRule{
			Filter: &bucketconfig.Filter{And: true, Tags: []tagging.Tag{tag, tag}}, Expiration: exp,
		}, bucketconfig.InvalidRequest},
		"sizes": {bucketconfig.LifecycleRule{
			Filter: &bucketconfig.Filter{
				And: true, GreaterThan: ptr(int64(5)), LessThan: ptr(int64(5)),
			}, Expiration: exp,
		}, bucketconfig.InvalidRequest},
		"no action": {bucketconfig.LifecycleRule{Filter: all}, bucketconfig.InvalidRequest},
		"zero days": {bucketconfig.LifecycleRule{
			Filter: all, Expiration: &bucketconfig.Expiration{Days: ptr(0)},
		}, bucketconfig.InvalidArgument},
		"noon": {bucketconfig.LifecycleRule{
			Filter: all, Expiration: &bucketconfig.Expiration{Date: &noon},
		}, bucketconfig.InvalidArgument},
		"days and date": {bucketconfig.LifecycleRule{
			Filter: all, Expiration: &bucketconfig.Expiration{Days: ptr(1), Date: &day},
		}, bucketconfig.MalformedDocument},
		"days and markers": {bucketconfig.LifecycleRule{
			Filter: all, Expiration: &bucketconfig.Expiration{Days: ptr(1), Markers: ptr(true)},
		}, bucketconfig.MalformedDocument},
		"markers and tags": {bucketconfig.LifecycleRule{
			Filter:     &bucketconfig.Filter{Tags: []tagging.Tag{tag}},
			Expiration: &bucketconfig.Expiration{Markers: ptr(true)},
		}, bucketconfig.InvalidRequest},
		"abort and tags": {bucketconfig.LifecycleRule{
			Filter: &bucketconfig.Filter{Tags: []tagging.Tag{tag}}, AbortDays: ptr(1),
		}, bucketconfig.InvalidRequest},
		"abort zero": {bucketconfig.LifecycleRule{Filter: all, AbortDays: ptr(0)}, bucketconfig.InvalidArgument},
		"noncurrent zero": {bucketconfig.LifecycleRule{
			Filter: all, Noncurrent: &bucketconfig.NoncurrentExpiration{},
		}, bucketconfig.InvalidArgument},
		"keep 101": {bucketconfig.LifecycleRule{
			Filter: all, Noncurrent: &bucketconfig.NoncurrentExpiration{Days: 1, Keep: ptr(101)},
		}, bucketconfig.InvalidArgument},
		"unknown class": {bucketconfig.LifecycleRule{
			Filter: all, Transitions: []bucketconfig.Transition{{Days: ptr(1), Class: "COLD"}},
		}, bucketconfig.MalformedDocument},
		"to standard": {bucketconfig.LifecycleRule{
			Filter: all, Transitions: []bucketconfig.Transition{{Days: ptr(1), Class: "STANDARD"}},
		}, bucketconfig.MalformedDocument},
		"too early": {bucketconfig.LifecycleRule{
			Filter: all, Transitions: []bucketconfig.Transition{{Days: ptr(29), Class: "STANDARD_IA"}},
		}, bucketconfig.InvalidArgument},
		"mixed": {bucketconfig.LifecycleRule{
			Filter: all, Expiration: exp, Transitions: []bucketconfig.Transition{{Date: &day, Class: "GLACIER"}},
		}, bucketconfig.InvalidRequest},
		"expires first": {bucketconfig.LifecycleRule{
			Filter: all, Expiration: exp, Transitions: []bucketconfig.Transition{{Days: ptr(1), Class: "GLACIER"}},
		}, bucketconfig.InvalidArgument},
		"twice": {bucketconfig.LifecycleRule{
			Filter: all, Transitions: []bucketconfig.Transition{
				{Days: ptr(1), Class: "GLACIER"}, {Days: ptr(2), Class: "GLACIER"},
			},
		}, bucketconfig.InvalidRequest},
		"short stay": {bucketconfig.LifecycleRule{
			Filter: all, Transitions: []bucketconfig.Transition{
				{Days: ptr(30), Class: "GLACIER"}, {Days: ptr(119), Class: "DEEP_ARCHIVE"},
			},
		}, bucketconfig.InvalidArgument},
		"colder first": {bucketconfig.LifecycleRule{
			Filter: all, Transitions: []bucketconfig.Transition{
				{Days: ptr(60), Class: "GLACIER"}, {Days: ptr(31), Class: "ONEZONE_IA"},
			},
		}, bucketconfig.InvalidArgument},
		"short by date": {bucketconfig.LifecycleRule{
			Filter: all, Transitions: []bucketconfig.Transition{
				{Date: &day, Class: "STANDARD_IA"}, {Date: ptr(day.AddDate(0, 0, 29)), Class: "GLACIER"},
			},
		}, bucketconfig.InvalidArgument},
		"no time": {bucketconfig.LifecycleRule{
			Filter: all, Transitions: []bucketconfig.Transition{{Class: "GLACIER"}},
		}, bucketconfig.MalformedDocument},
		"in any order, and just long enough in each": {bucketconfig.LifecycleRule{Filter: all,
			Transitions: []bucketconfig.Transition{
				{Days: ptr(150), Class: "DEEP_ARCHIVE"}, {Days: ptr(30), Class: "STANDARD_IA"},
				{Days: ptr(60), Class: "GLACIER"}},
			NoncurrentTransitions: []bucketconfig.NoncurrentTransition{
				{Days: 2, Class: "GLACIER"}, {Days: 4, Class: "DEEP_ARCHIVE"},
			}}, ""},
	} {
		if err := (&bucketconfig.Lifecycle{Rules: []bucketconfig.LifecycleRule{c.rule}}).Validate(""); errs.ReasonOf(
			err) != c.want {
			t.Errorf("%s: Validate = %v, want reason %q", name, err, c.want)
		}
	}
}
