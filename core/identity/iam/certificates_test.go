package iam_test

import (
	"testing"

	"github.com/aureole-cloud/aureole/core/ec2/bundle"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestNoKeyIsGeneratedForARefusedCertificate(t *testing.T) {
	s := fresh(t)
	_, root := s.Root()
	_, _, err := s.CreateUser(t.Context(), "ann", iam.CreateUserOptions{AccountID: root.Principal.AccountID})
	testutil.Must(t, err)
	for n, name := range []string{"ann", "ann", "ann", "nobody"} {
		user, generated := iam.Holder{Kind: iam.KindUser, Account: root.Principal.AccountID, Name: name}, false
		_, err := s.Certificates.CreateSigningCertificate(t.Context(), user, func() (string, error) {
			generated = true
			certificate, _, err := bundle.NewCertificate(name)
			return certificate, err
		})
		if want := n < iam.MaxSigningCertificates; generated != want || (err == nil) != want {
			t.Errorf("call %d, for %s: generated is %t and the error %v, want %t", n, name, generated, err, want)
		}
	}
}
