package stacks

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func (a *account) createSecret(name, value string) {
	a.must(tenant.JSON("secretsmanager", "secretsmanager.CreateSecret",
		`{"Name":%q,"SecretString":%s,"ClientRequestToken":"%032d"}`, name, testutil.MustGet(json.Marshal(value))(a.t), 1))
}

func (a *account) parameterValue(name string) string {
	return a.must(tenant.JSON("ssm", "AmazonSSM.GetParameter", `{"Name":%q}`, name)).Text("Value")
}

// copyOf returns a template that stores the value of an expression in the parameter "copy".
func copyOf(expression string) string {
	return "Resources:\n  Copy: {Type: 'AWS::SSM::Parameter', Properties: {Name: copy, Type: String, Value: " +
		expression + "}}\n"
}

func TestDynamicReferences(t *testing.T) {
	together(t, map[string]func(*account){
		"data": dataStartsNoReference, "provider": customResourceGetsNoSecret, "template": templateStartsReferences,
		"loop": loopItemsStayData,
	})
}

func dataStartsNoReference(a *account) {
	const reference = "{{resolve:secretsmanager:db}}"
	a.createSecret("db", "hunter2")
	a.createSecret("planted", reference)
	outputs := "Outputs:\n"
	for name, value := range map[string]string{"whole": reference, "head": reference[:5], "tail": reference[5:]} {
		outputs += fmt.Sprintf("  %s: {Value: %q, Export: {Name: %[1]s}}\n", name, value)
	}
	a.create(short("M CDK::Metadata:")+outputs, "CREATE_COMPLETE")
	child := a.upload(copyOf(`!Sub "${A}${B}"`) + "Parameters: {A: {Type: String}, B: {Type: String}}")
	nested := func(parameters string) string {
		return short(fmt.Sprintf("N CloudFormation::Stack: TemplateURL: %q, Parameters: {%s}", child, parameters))
	}
	for _, body := range []string{
		copyOf("!ImportValue whole"),
		copyOf(`!Join ["", [!ImportValue head, !ImportValue tail]]`),
		copyOf(`!Sub ["{{res${T}", {T: !ImportValue tail}]`),
		nested("A: !ImportValue head, B: !ImportValue tail"),
		nested(`A: "{{resolve:secretsmanager:planted}}", B: x`),
	} {
		a.wantEvents(a.create(body, "ROLLBACK_COMPLETE"), "dynamic reference")
	}
}

func loopItemsStayData(a *account) {
	body := `Transform: AWS::LanguageExtensions
Parameters:
  Teams: {Type: "AWS::SSM::Parameter::Value<List<String>>", Default: teams}
  Password: {Type: String, NoEcho: true, Default: hunter2}
Resources:
  Fn::ForEach::Team:
    - Team
    - !Ref Teams
    - "Copy&{Team}": {Type: "AWS::SSM::Parameter", Properties: {Name: copy, Type: String, Value: !Sub "of ${Team}"}}`
	expand := []string{"Capabilities.member.2", "CAPABILITY_AUTO_EXPAND"}
	put := func(value string) {
		a.must(tenant.JSON("ssm", "AmazonSSM.PutParameter",
			`{"Name":"teams","Type":"StringList","Overwrite":true,"Value":%q}`, value))
	}
	for _, value := range []string{"${Password}", "{{resolve", "a$"} {
		put(value)
		a.wantRefused(a.operation("CreateStack", "s", body, expand...), "cannot use parameter Teams")
	}
	put("a/{id}")
	a.create(body, "CREATE_COMPLETE", expand...)
	a.wantIn(a.parameterValue("copy"), "of a/{id}")
}

func templateStartsReferences(a *account) {
	const rest = "  S: {Type: 'AWS::SecretsManager::Secret', Properties: {SecretString: hunter2}}\n" +
		"Parameters: {P: {Type: String, Default: '{{resolve:secretsmanager:'}}"
	for _, expression := range []string{
		`!Join ["", ["{{resolve:secretsmanager:", !Ref S, ":SecretString:::}}"]]`, // as the CDK writes it
		`!Join ["", ["{{", "resolve:secretsmanager:", !Ref S, "}}"]]`,
		`!Sub "${P}${S}}}"`,
	} {
		stack := a.create(copyOf(expression)+rest, "CREATE_COMPLETE")
		a.wantIn(a.parameterValue("copy"), "hunter2")
		a.delete(stack)
	}
}

// CloudFormation User Guide, "Dynamic references": secure values are not supported in custom resources.
func customResourceGetsNoSecret(a *account) {
	a.createSecret("db", "hunter2")
	provider := a.ids(a.create(short(`Q SQS::Queue:
P SQS::QueuePolicy: Queues: [$Q], PolicyDocument: {Statement: [{Effect: Allow, Principal: "*", Action: "*", Resource: "*"}]}
T SNS::Topic:
S SNS::Subscription: TopicArn: $T, Protocol: sqs, Endpoint: $Q.Arn, RawMessageDelivery: true`), "CREATE_COMPLETE"))
	stack := a.must(a.operation("CreateStack", "s", short(fmt.Sprintf(`
First CloudFormation::CustomResource: ServiceToken: %q, Key: "{{resolve:secretsmanager:db}}"
Second CloudFormation::CustomResource: ServiceToken: %[1]q, ServiceTimeout: 1, Project: $First`, provider["T"])),
		"DisableRollback", "true")).Text("StackId")
	var got struct{ Messages []struct{ Body string } }
	testutil.Eventually(a.t, "the first request", func() bool {
		testutil.Must(a.t, json.Unmarshal(a.must(tenant.JSON("sqs", "AmazonSQS.ReceiveMessage",
			`{"QueueUrl":%q,"WaitTimeSeconds":1}`, provider["Q"])), &got))
		return len(got.Messages) > 0
	})
	a.wantIn(got.Messages[0].Body, `"Key":"{{resolve:secretsmanager:db}}"`)
	a.put(tenant.Body(got.Messages[0].Body).Text("ResponseURL"),
		`{"Status":"SUCCESS","PhysicalResourceId":"{{resolve:secretsmanager:db}}"}`, 200)
	a.await(stack, "CREATE_FAILED")
	a.wantEvents(stack, "a return value of resource First contains a dynamic reference")
}

// CloudFormation User Guide, "CloudFormation template format": templates are YAML 1.1.
func TestYesNoOnAndOffAreBooleans(t *testing.T) {
	inVirtualTime(t, testYesNoOnAndOffAreBooleans)
}

func testYesNoOnAndOffAreBooleans(t *testing.T, s *cloudtest.Node) {
	a := newAccount(t, s)
	stack := a.create(copyOf(`!Join [" ", [yes, No, ON, off, "yes", !!str no, y, n, nO]]`)+`
  Key: {Type: "AWS::KMS::Key", Properties: {Enabled: no}}
  Template: {Type: "AWS::EC2::LaunchTemplate", Properties: {LaunchTemplateData: {Monitoring: {Enabled: off}}}}
Parameters: {P: {Type: String, Default: hunter2, NoEcho: yes}}`, "CREATE_COMPLETE")
	a.wantIn(a.parameterValue("copy"), "true false true false yes no y n nO")
	a.wantIn(a.query("cloudformation", "DescribeStacks", "StackName", stack).Text("ParameterValue"), "****")
	key := a.must(tenant.JSON("kms", "TrentService.DescribeKey", `{"KeyId":%q}`, a.ids(stack)["Key"]))
	a.wantIn(key.Text("KeyState"), "Disabled")
	a.wantRefused(a.operation("CreateStack", "s", copyOf("x")+"Parameters: {P: {Type: String, NoEcho: ture}}"),
		"must be true or false")
}
