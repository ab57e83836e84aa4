package sigv4_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/core/base/sigv4"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

// BenchmarkSignatureAndDecision measures what a request costs before its operation begins, with 10,000 users of 10
// policies each. The case "users" cycles through all users, so that little of a user's data is in the CPU caches.
func BenchmarkSignatureAndDecision(b *testing.B) {
	ctx := b.Context()
	check := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	sealer, err := iam.NewSealer(make([]byte, iam.KeySize))
	check(err)
	s, err := iam.Open(ctx, iam.Config{Store: localtest.Open(b, vfs.NewMem()), Sealer: sealer})
	check(err)
	defer s.Close()
	request := func(id string, secret iam.Secret) sigv4.Request {
		r := put(b)
		auth := &r.Headers[len(r.Headers)-1]
		auth.Value = strings.Replace(auth.Value, "AKIDEXAMPLE", id, 1)
		return sign(b, r, secret.Reveal())
	}
	var roots, users []sigv4.Request
	for i := range 10_002 { // in two accounts, because of the quota of users per account
		u, key, err := s.CreateUser(ctx, fmt.Sprint("user", i),
			iam.CreateUserOptions{AccountID: fmt.Sprint(100000000000 + i%2)})
		check(err)
		if u.Owner {
			roots = append(roots, request(key.ID, key.Secret))
			continue
		}
		for n := range 10 {
			check(s.PutPolicy(ctx, u.Holder(), fmt.Sprint("p", n),
				fmt.Appendf(nil, `{"Version":"2012-10-17","Statement":{"Effect":"Allow",
"Action":["s3:Get*","s3:PutObject"],"Resource":"arn:aws:s3:::bucket%d/*","Condition":{"StringEquals":{"aws:username":%q}}}}`, n, u.Name)))
		}
		users = append(users, request(key.ID, key.Secret))
	}
	v := mustVerifier(b, sigv4.Config{})
	for name, requests := range map[string][]sigv4.Request{"root": roots, "user": users[:1], "users": users} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			cpu := func() int64 { // unlike wall-clock time, CPU time is meaningful on a busy machine
				var t unix.Timespec
				check(unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t))
				return t.Nano()
			}
			defer func(start int64) { b.ReportMetric(float64(cpu()-start)/float64(b.N), "cpu-ns/op") }(cpu())
			for i := 0; b.Loop(); i++ {
				r := &requests[i%len(requests)]
				auth, err := v.Parse(r)
				check(err)
				c, err := s.Credential(ctx, auth.AccessKeyID, auth.SecurityToken, r.Now)
				check(err)
				_, err = v.Verify(r, &auth, c.Secret.Reveal())
				check(err)
				c.Principal.MarkUsed("s3", r.Now)
				check(s.Authorize(ctx, iam.Request{
					Principal: c.Principal, Action: "s3:PutObject",
					Resource: "arn:aws:s3:::bucket9/backups/2026/data file.bin",
				}))
			}
		})
	}
}
