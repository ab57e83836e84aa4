package bucketconfig_test

import (
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
)

func TestNotificationsValidate(t *testing.T) {
	target := func(id, prefix string, events ...string) bucketconfig.NotificationTarget {
		return bucketconfig.NotificationTarget{
			ID: id, Kind: bucketconfig.NotifyQueue, ARN: "arn:aws:sqs:us-east-1:1:q", Events: events, Prefix: &prefix,
		}
	}
	a, noARN := target("a", "a/", "s3:ObjectCreated:*"), target("a", "", "s3:ObjectCreated:*")
	noARN.ARN = "queue"
	for name, c := range map[string]struct {
		targets []bucketconfig.NotificationTarget
		want    errs.Reason
	}{
		"ARN": {[]bucketconfig.NotificationTarget{noARN}, bucketconfig.InvalidArgument},
		"unknown event": {[]bucketconfig.NotificationTarget{target("a", "", "s3:ObjectEaten")},
			bucketconfig.InvalidArgument},
		"no event": {[]bucketconfig.NotificationTarget{target("a", "")}, bucketconfig.MalformedDocument},
		"same ID": {[]bucketconfig.NotificationTarget{a, target("a", "", "s3:ObjectRemoved:*")},
			bucketconfig.InvalidArgument},
		"long ID": {[]bucketconfig.NotificationTarget{
			target(strings.Repeat("i", 256), "", "s3:ObjectCreated:*"),
		}, bucketconfig.InvalidArgument},
		"overlap": {[]bucketconfig.NotificationTarget{a, target("b", "a/x", "s3:ObjectCreated:Put")},
			bucketconfig.InvalidArgument},
		"distinct keys":   {[]bucketconfig.NotificationTarget{a, target("b", "b/", "s3:ObjectCreated:*")}, ""},
		"distinct events": {[]bucketconfig.NotificationTarget{a, target("b", "a/", "s3:ObjectRemoved:*")}, ""},
	} {
		if err := (&bucketconfig.Notifications{Targets: c.targets}).Validate(); errs.ReasonOf(err) != c.want {
			t.Errorf("%s: Validate = %v, want reason %q", name, err, c.want)
		}
	}
}
