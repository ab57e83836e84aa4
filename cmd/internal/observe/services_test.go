package observe_test

import (
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/cmd/internal/observe"
)

func TestServicesAreCountedOnceUnderTheirOwnNames(t *testing.T) {
	services, registry := new(observe.Services), prometheus.NewRegistry()
	registry.MustRegister(services)
	for service, operation := range map[string]string{
		"ec2": "RunInstances", "iam": "IAM:CreateUser", "sts": "STS:AssumeRole", "kms": "kms:Encrypt",
		"json": "Unknown",
	} {
		services.Observe(&awshttp.Event{Service: service, Operation: operation, Status: 400, Code: "E"})
	}
	for service, operations := range map[string][]string{
		"ec2": {"RunInstances"}, "iam": {"CreateUser"}, "kms": {"Encrypt"},
		"sts": {"AssumeRole"}, "json": {"Unknown"},
	} {
		metric := "aureole_" + service + "_errors_total"
		want := "# HELP " + metric + " Failed requests by operation and error code.\n# TYPE " + metric + " counter\n"
		for _, operation := range operations {
			want += metric + `{code="E",operation="` + operation + "\"} 1\n"
		}
		if err := testutil.GatherAndCompare(registry, strings.NewReader(want), metric); err != nil {
			t.Errorf("after one failed request to each service: %v", err)
		}
	}
}
