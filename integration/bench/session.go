package main

import (
	"cmp"
	"encoding/xml"
	"fmt"
	"net/url"
)

// sessionTarget returns a target that calls the server of t with the session of a role that has ten policies. Both
// targets use the same bucket and read the same objects, because the cost of a read depends on the level of the
// metadata store that holds the object.
func sessionTarget(t target) (_ *target, err error) {
	var account string
	// call calls an action. If it returns credentials, the following requests use them.
	call := func(service, form string) {
		reply, failed := t.wire.Query(service, form)
		if failed == nil && reply.Status != 200 {
			failed = fmt.Errorf("%s: %d %s", form, reply.Status, reply.Body)
		}
		if err = cmp.Or(err, failed); err != nil {
			return
		}
		var out struct {
			Result struct {
				Account                string
				AccessKey, Credentials struct {
					ID                            string `xml:"AccessKeyId"`
					SecretAccessKey, SessionToken string
				}
			} `xml:",any"`
		}
		err = xml.Unmarshal(reply.Body, &out)
		if k := cmp.Or(out.Result.AccessKey, out.Result.Credentials); k.ID != "" {
			t.wire.Access, t.wire.Secret, t.wire.Token = k.ID, k.SecretAccessKey, k.SessionToken
		}
		account = cmp.Or(account, out.Result.Account)
	}
	allow := func(format string, args ...any) string {
		return url.QueryEscape(`{"Version":"2012-10-17","Statement":{"Effect":"Allow",` + fmt.Sprintf(format, args...) +
			"}}")
	}
	call("sts", "Action=GetCallerIdentity")
	call("iam", "Action=CreateUser&UserName=bench")
	call("iam", "Action=CreateRole&RoleName=bench&AssumeRolePolicyDocument="+
		allow(`"Action":"sts:AssumeRole","Principal":{"AWS":"arn:aws:iam::%s:user/bench"}`, account))
	for i := range 10 {
		bucket := fmt.Sprint("other", i)
		// Only the last policy grants access, so that all ten must be evaluated.
		if i == 9 {
			bucket = t.bucket
		}
		call("iam", fmt.Sprintf("Action=PutRolePolicy&RoleName=bench&PolicyName=p%d&PolicyDocument=%s", i,
			allow(`"Action":"s3:*","Resource":"arn:aws:s3:::%s*"`, bucket)))
	}
	call("iam", "Action=CreateAccessKey&UserName=bench")
	call("sts", "Action=AssumeRole&RoleSessionName=bench&RoleArn=arn:aws:iam::"+account+":role/bench")
	t.name = "session"
	return &t, err
}
