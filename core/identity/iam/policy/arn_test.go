package policy_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestCheckARNsRefusesWhatNoResourceCanMatch(t *testing.T) {
	for arn, want := range map[string]string{
		"arn:aws:s3:us-east-1::books/*":             "can not contain region information",
		"arn:aws:s3:us-east-1:111122223333:books":   "can not contain region information",
		"arn:aws:s3::111122223333:books/*":          "cannot contain an account id",
		"arn:aws:s3::books/*":                       "failed legacy parsing",
		"arn:aws:s3:books":                          "failed legacy parsing",
		"arn:aws::::books":                          "failed legacy parsing",
		"arn:awz:s3:::books/*":                      `Partition "awz" is not valid`,
		"arn::s3:::books/*":                         `Partition "" is not valid`,
		"arn:aws:iam:us-east-1:111122223333:user/*": "IAM resource",

		"*":                                  "",
		"arn:*":                              "",
		"arn:aws:ec2:*":                      "",
		"arn:*:s3:::books/a:b":               "",
		"arn:aws:s3:*:*:books":               "",
		"arn:aws:s3:::books/${aws:username}": "",
		"arn:aws:s3:us-east-1:111122223333:accesspoint/a": "",
		"arn:aws:s3:us-east-1:111122223333:*":             "",
		"arn:aws:iam::${aws:PrincipalAccount}:user/*":     "",
		"arn:aws:ec2:us-east-1::image/*":                  "",
	} {
		for _, element := range []string{"Resource", "NotResource"} {
			text := fmt.Appendf(nil, `{"Version":"2012-10-17","Statement":{"Effect":"Deny","Action":"*",%q:["*",%q]}}`,
				element, arn)
			err := testutil.MustGet(policy.Parse(text, policy.Identity))(t).CheckARNs()
			if want == "" && err != nil ||
				want != "" && (!errors.Is(err, policy.ErrMalformed) || !strings.Contains(err.Error(), want)) {
				t.Errorf("%s %s: CheckARNs returned %v, want %q", element, arn, err, want)
			}
		}
	}
}
