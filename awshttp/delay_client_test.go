package awshttp_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/awshttp"
)

func TestSDKsOfOtherLanguagesAreNotDelayed(t *testing.T) {
	for agent, delayed := range map[string]bool{
		"aws-sdk-go-v2/1.48.0 ua/2.1 os/linux lang/go#1.26.8 md/GOOS#linux api/ec2#1.344.3": true,
		"rclone/v1.73.3": true,
		"Boto3/1.45.8 md/Botocore#1.45.8 ua/2.1 os/linux#6.1 md/arch#x86_64 lang/python#3.11.7": false,
	} {
		synctest.Test(t, func(t *testing.T) {
			var fctx fasthttp.RequestCtx
			fctx.Request.Header.SetMethod("POST")
			fctx.Request.Header.SetUserAgent(agent)
			fctx.SetBody(make([]byte, awshttp.OneRead+1))
			start := time.Now()
			awshttp.DelayResponse(&fctx, start)
			if waited := time.Since(start); (waited > 0) != delayed {
				t.Errorf("the response to %q waited for %v, want delayed = %t", agent, waited, delayed)
			}
		})
	}
}
