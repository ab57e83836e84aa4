package quick

import (
	"os"
	"testing"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// scenarios returns the scenario of S3, of EC2, and of each directory in awsapi.
func scenarios() map[string]func(*client) {
	return map[string]func(*client){
		"acm":             certificateInUseCannotBeDeleted,
		"autoscaling":     alarmScalesGroupThatReplacesInstances,
		"cloudformation":  stackRollsBackAfterTimeout,
		"cloudtrail":      auditLogRecordsCallers,
		"cloudwatch":      alarmFollowsMetric,
		"costexplorer":    requestsAreMetered,
		"dlm":             policyTakesScheduledSnapshot,
		"ebs":             snapshotKeepsBlocksOfDeletedParent,
		"ec2":             instanceStopsStartsAndTerminates,
		"elb":             classicLoadBalancerTracksInstances,
		"elbv2":           targetDrainsForDeregistrationDelay,
		"iam":             policyGrantsAccessUntilDeadline,
		"instanceconnect": sshKeyNeedsPermissionAndRunningInstance,
		"kms":             disabledKeyLocksObject,
		"logs":            metricFilterCountsLogEvents,
		"organizations":   closedAccountLosesAccess,
		"rbin":            deletedSnapshotIsRestored,
		"route53":         changeBatchIsAtomic,
		"s3":              objectLockProtectsVersionUntilItExpires,
		"secretsmanager":  secretKeepsPreviousVersionAndIsRestored,
		"signin":          signOutRevokesSession,
		"sns":             topicDeliversMatchingMessages,
		"sqs":             messageIsDelayedRedeliveredAndDeadLettered,
		"ssm":             secureParameterSurvivesKeyRotation,
		"sts":             sessionExpires,
		"tagging":         tagsReachTheOwningService,
	}
}

func TestServices(t *testing.T) {
	for service, scenario := range scenarios() {
		t.Run(service, func(t *testing.T) {
			t.Parallel()
			cloudtest.Run(t, func(t *testing.T, cloud *cloudtest.Cloud) { scenario(newClient(t, cloud.Start())) })
		})
	}
}

func TestEveryServiceHasAScenario(t *testing.T) {
	for _, entry := range testutil.MustGet(os.ReadDir("../../awsapi"))(t) {
		if entry.IsDir() && entry.Name() != "internal" && scenarios()[entry.Name()] == nil {
			t.Errorf("awsapi/%s has no scenario; add one to scenarios", entry.Name())
		}
	}
}
