package elbapi

import (
	"encoding/base64"
	"fmt"
	"net/url"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// client calls a server with one access key. All clients of a server share the variables.
type client struct {
	*harness.Server
	t      *testing.T
	signer wire.Signer
	vars   map[string]string
}

// start returns the root of a server with a VPC of three zones, a running instance $i in the first, and another
// instance $outsider in the default VPC. The addresses that tests name are reserved, so that none is taken by chance.
func start(t *testing.T) client {
	s := harness.Start(t, harness.Options{
		Args: []string{"--hypervisor", "test", "--zones", "3", "--public-addresses", "198.51.100.0/24"},
		Env:  []string{"AUREOLE_DELEGATE_ACCOUNTS=true"},
	})
	c := client{s, t, wire.Signer{Access: s.AccessKey, Secret: s.SecretKey, Region: s.Region}, map[string]string{}}
	for _, suffix := range []string{"", "2"} {
		cert, key, ca := harness.Certificates(t)
		for name, file := range map[string]string{"cert": cert, "key": key, "ca": ca} {
			text := testutil.MustGet(os.ReadFile(file))(t)
			c.vars[name+suffix], c.vars[name+suffix+"_64"] = string(text), base64.StdEncoding.EncodeToString(text)
		}
	}
	c.run(`ec2 DescribeVpcs -> defaultVPC vpcId
		ec2 CreateVpc CidrBlock=10.0.0.0/16 -> vpc vpcId
		ec2 CreateInternetGateway -> igw internetGatewayId
		ec2 AttachInternetGateway InternetGatewayId=$igw VpcId=$vpc
		ec2 CreateSubnet VpcId=$vpc CidrBlock=10.0.0.0/24 AvailabilityZone=us-east-1a -> a subnetId
		ec2 CreateSubnet VpcId=$vpc CidrBlock=10.0.1.0/24 AvailabilityZone=us-east-1b -> b subnetId
		ec2 CreateSubnet VpcId=$vpc CidrBlock=10.0.2.0/24 AvailabilityZone=us-east-1c -> c subnetId
		ec2 CreateSubnetCidrReservation SubnetId=$a Cidr=10.0.0.96/28 ReservationType=explicit
		ec2 CreateSubnetCidrReservation SubnetId=$a Cidr=10.0.0.192/28 ReservationType=explicit
		ec2 CreateSecurityGroup VpcId=$vpc GroupName=front GroupDescription=front -> sg groupId
		ec2 DescribeImages -> ami imageId
		ec2 RunInstances ImageId=$ami MinCount=1 MaxCount=1 SubnetId=$a -> i instanceId
		ec2 RunInstances ImageId=$ami MinCount=1 MaxCount=1 -> outsider instanceId
		ec2 DescribeInstances InstanceId.1=$i ~> >running<`)
	return c
}

// withBalancers adds a balancer of each type, with listeners, groups and certificates.
func (c client) withBalancers() client {
	c.t.Helper()
	c.run(`acm ImportCertificate {"Certificate":"$cert_64","PrivateKey":"$key_64"} -> imported CertificateArn
		iam UploadServerCertificate ServerCertificateName=web CertificateBody=$cert PrivateKey=$key -> uploaded Arn
		v2 CreateLoadBalancer Name=app Subnets#1=$a Subnets#2=$b SecurityGroups#1=$sg -> alb LoadBalancerArn
		v2 CreateLoadBalancer Name=net Type=network Scheme=internal SubnetMappings#1.SubnetId=$a \
			SubnetMappings#1.PrivateIPv4Address=10.0.0.200 -> nlb LoadBalancerArn
		v2 CreateTargetGroup Name=web Protocol=HTTP Port=80 VpcId=$vpc -> web TargetGroupArn
		v2 CreateTargetGroup Name=ips Protocol=TCP Port=80 VpcId=$vpc TargetType=ip -> ips TargetGroupArn
		v2 CreateListener LoadBalancerArn=$alb Protocol=HTTPS Port=443 Certificates#1.CertificateArn=$imported \
			DefaultActions#1.Type=forward DefaultActions#1.TargetGroupArn=$web -> https ListenerArn
		v2 CreateListener LoadBalancerArn=$nlb Protocol=TCP Port=80 \
			DefaultActions#1.Type=forward DefaultActions#1.TargetGroupArn=$ips -> tcp ListenerArn
		v2 DescribeRules ListenerArn=$https -> defaultRule RuleArn
		v2 CreateRule ListenerArn=$https Priority=1 Conditions#1.Field=path-pattern Conditions#1.Values#1=/a \
			Actions#1.Type=fixed-response Actions#1.FixedResponseConfig.StatusCode=404 -> rule RuleArn
		v1 CreateLoadBalancer LoadBalancerName=old Subnets#1=$a Listeners#1.Protocol=ssl \
			Listeners#1.LoadBalancerPort=443 Listeners#1.InstancePort=80 Listeners#1.SSLCertificateId=$uploaded`)
	return c
}

func (c client) expand(text string) string {
	return os.Expand(text, func(name string) string {
		if c.vars[name] == "" {
			c.t.Errorf("the variable %s is not set", name)
		}
		return c.vars[name]
	})
}

// call sends "SERVICE ACTION NAME=value…", or "acm ACTION JSON". In names, # stands for ".member.".
func (c client) call(line string) (*wire.Reply, error) {
	words := strings.Fields(line)
	call := tenant.JSON("acm", "CertificateManager."+words[1], "%s", c.expand(strings.Join(words[2:], " ")))
	if service := words[0]; service != "acm" {
		form := url.Values{}
		for _, word := range words[2:] {
			name, value, _ := strings.Cut(word, "=")
			form.Set(strings.ReplaceAll(name, "#", ".member."), c.expand(value))
		}
		call = tenant.Query(strings.NewReplacer("v1", "elb", "v2", "elbv2").Replace(service), words[1], "%s",
			form.Encode())
	}
	call.Request.Host, c.signer.Service = c.Host, call.Service
	c.signer.SignV4(&call.Request, time.Now())
	return wire.Target{Endpoint: c.Endpoint}.Send(&call.Request)
}

// run makes a call for each line, and returns the responses without their request IDs. After the call, a line may have:
//
//	! CODE TEXT…       the call must fail with the code and the texts
//	=> TEXT…           the response must have the texts, and lack those that begin with ^
//	~> TEXT…           likewise, but the call is repeated until then
//	-> NAME ELEMENT    sets a variable
func (c client) run(script string) (responses string) {
	c.t.Helper()
	for line := range strings.Lines(strings.ReplaceAll(script, "\\\n", " ")) {
		line, capture, _ := strings.Cut(strings.Join(strings.Fields(line), " "), " -> ")
		line, refusal, fails := strings.Cut(line, " ! ")
		line, now, _ := strings.Cut(line, " => ")
		line, later, waits := strings.Cut(line, " ~> ")
		code, message, _ := strings.Cut(refusal, " ")
		var body tenant.Body
		try := func() error {
			r := testutil.MustGet(c.call(line))(c.t)
			body = r.Body
			ok := !fails && r.Status == 200 || fails && r.Status/100 == 4 &&
				body.Text("Code")+body.Text("__type") == code
			for text := range strings.FieldsSeq(c.expand(now + later + message)) {
				text, absent := strings.CutPrefix(text, "^")
				ok = ok && strings.Contains(string(body), text) != absent
			}
			if !ok {
				return fmt.Errorf("%s returned %d %s, want %q", line, r.Status, body, refusal+now+later)
			}
			return nil
		}
		if waits {
			testutil.EventuallySucceeds(c.t, line, try)
		} else if err := try(); err != nil && capture != "" {
			c.t.Fatal(err)
		} else if err != nil {
			c.t.Error(err)
		}
		if name, element, ok := strings.Cut(capture, " "); ok {
			c.vars[name] = body.Text(element)
		}
		responses += requestID.ReplaceAllString(string(body), "") + "\n"
	}
	return responses
}

var requestID = regexp.MustCompile(`<[Rr]equestId>[^<]*`)

// each runs the lines of a script with a common beginning.
func (c client) each(prefix, script string) {
	c.t.Helper()
	for line := range strings.Lines(strings.ReplaceAll(script, "\\\n", " ")) {
		c.run(prefix + " " + line)
	}
}

// withKey returns a client with a new key, for which the parameters of CreateAccessKey ask.
func (c client) withKey(parameters string) client {
	key := tenant.Body(c.run("iam CreateAccessKey " + parameters))
	c.signer.Access, c.signer.Secret = key.Text("AccessKeyId"), key.Text("SecretAccessKey")
	return c
}

// user returns a new user whose policy has some statements.
func (c client) user(name, statements string) client {
	c.vars["policy"] = `{"Version":"2012-10-17","Statement":[` + c.expand(statements) + `]}`
	c.run("iam CreateUser UserName=" + name)
	c.run("iam PutUserPolicy PolicyName=p PolicyDocument=$policy UserName=" + name)
	return c.withKey("UserName=" + name)
}
