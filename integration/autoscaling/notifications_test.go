package autoscaling

import (
	"testing"

	"github.com/aureole-cloud/aureole/integration/tenant"
)

// addQueue creates a queue with the URL {url} and the ARN {queue}, to which SNS may send.
func (f *fixture) addQueue() {
	f.keep("url", `sqs:CreateQueue QueueName=work Attribute.1.Name=Policy `+
		`Attribute.1.Value={"Statement":{"Effect":"Allow",`+
		`"Principal":{"Service":"sns.amazonaws.com"},"Action":"sqs:SendMessage","Resource":"*"}}`, "QueueUrl")
	f.names["queue"] = f.expand("arn:aws:sqs:us-east-1:{account}:work")
}

func TestGroupNotifiesTopicsAndQueues(t *testing.T) {
	inVirtualTime(t, testGroupNotifiesTopicsAndQueues)
}

func testGroupNotifiesTopicsAndQueues(t *testing.T, f *fixture) {
	const receive = "sqs:ReceiveMessage QueueUrl={url} WaitTimeSeconds=20 VisibilityTimeout=3600"
	const hook = putHook + "LAUNCHING LifecycleHookName=h NotificationTargetARN={queue} RoleARN={role}"
	f.addQueue()
	f.keep("topic", "sns:CreateTopic Name=news", "TopicArn")
	f.do(create, "sns:Subscribe TopicArn={topic} Protocol=sqs Endpoint={queue}",
		"PutNotificationConfiguration"+web+" TopicARN={topic} NotificationTypes#1=autoscaling:EC2_INSTANCE_LAUNCH")
	f.await(receive, "Body", "(?s).*TEST_NOTIFICATION.*")
	f.keep("role", `iam:CreateRole RoleName=r AssumeRolePolicyDocument={"Statement":{"Effect":"Allow",`+
		`"Principal":{"Service":"autoscaling.amazonaws.com"},"Action":"sts:AssumeRole"}}`, "Arn")
	f.refuses(hook, "ValidationError", "test message")
	f.do(`iam:PutRolePolicy RoleName=r PolicyName=p PolicyDocument={"Statement":`+allow("sqs:SendMessage")+"}", hook)
	f.user("alice", allow("autoscaling:*")).refuses(hook, "AccessDenied", "iam:PassRole")
	f.await(receive, "Body", "(?s).*TEST_NOTIFICATION.*")

	f.do(resize + "1")
	f.await(receive+" VisibilityTimeout=0", "Body", ".*LifecycleActionToken.*")
	token := tenant.Body(f.list(receive, "Body")[0]).Text("LifecycleActionToken")
	f.do("CompleteLifecycleAction" + web + " LifecycleHookName=h LifecycleActionResult=CONTINUE " +
		"LifecycleActionToken=" + token)
	f.settles(1)
	f.await(receive, "Body", `(?s).*EC2_INSTANCE_LAUNCH\b.*`)
}
