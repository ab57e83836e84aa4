package awshttp_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// call allows the resource "allowed", and makes two attempts.
type call struct{ awshttp.Needs }

func (*call) DecodeInput(any) error { return nil }

func (*call) Within(_ context.Context, attempt func() error) error {
	_ = attempt()
	return attempt()
}

func (*call) Authorize(_ context.Context, q iam.Request) error {
	if q.Resource != "allowed" {
		return errs.New(errs.Denied, "", "denied")
	}
	return nil
}

func TestActionIsPerformedOnlyWithAllThatItRequires(t *testing.T) {
	absent := errors.New("absent")
	for _, c := range []struct {
		required string
		found    error
		want     string // in the error, or the output
	}{
		{"allowed", nil, "performed"}, {"allowed other", nil, "denied"}, {"other", absent, "denied"},
		{"allowed", absent, "absent"}, {"", absent, "absent"}, {"", nil, "no permission"},
	} {
		performed := false
		action := awshttp.NewAction(func(_ context.Context, r *call, _ *struct{}) (string, error) {
			for resource := range strings.FieldsSeq(c.required) {
				r.Require(iam.Request{Resource: resource})
			}
			return "performed", c.found
		}, func(_ context.Context, found string, _ *struct{}) (string, error) {
			performed = true
			return found, nil
		})
		out, err := action(t.Context(), new(call))
		if got := fmt.Sprint(out, err); !strings.Contains(got, c.want) || performed != (c.want == "performed") {
			t.Errorf("requiring %q and finding %v gives %s, performed: %t; want %s", c.required, c.found, got,
				performed, c.want)
		}
	}
}

func TestPagesHaveEachItemOnceWhileItemsAreDeleted(t *testing.T) {
	invalid, itself := errors.New("invalid"), func(s string) string { return s }
	first, next, err := awshttp.Page([]string{"d", "b", "a", "c", "b"}, itself, "", 2, invalid)
	testutil.Must(t, err)
	second, last, err := awshttp.Page([]string{"d", "c"}, itself, *next, 2, invalid)
	if got := fmt.Sprint(first, second, last, err); got != "[a b] [c d] <nil> <nil>" {
		t.Errorf("got %s, want two full pages and no third", got)
	}
	for scope, token := range map[string]string{"": "!", "other": *next} {
		if _, err := awshttp.NewPager[string](scope, token, 2, invalid); !errors.Is(err, invalid) {
			t.Errorf("the token %q in the scope %q gives %v, want the service's error", token, scope, err)
		}
	}
}
