package provider

import (
	"context"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/services/stack"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

// Lookup implements stack.Cloud.
func (p *Provider) Lookup(ctx context.Context, who iam.Principal, function string, args ...string) (v any, _ error) {
	j := p.newJob(ctx, &stack.Request{Who: who})
	switch function {
	case "Fn::GetAZs":
		if args[0] != "" && args[0] != p.env.Region {
			return []any{}, nil
		}
		v = list(j.do("ec2:DescribeAvailabilityZones > AvailabilityZones.ZoneName"))
	case "Fn::RefAll":
		v = list(get(j.ofType(args[0], nil), parameterTypes[args[0]].member))
	case "exists":
		j.named(args[0], args[1])
		v = true
	case "Fn::ValueOf":
		v = j.attributeOf(j.named(args[0], args[1]), args[2])
	case "ssm", "ssm-secure":
		v = j.parameter(args[0], function == "ssm-secure")
	case "secretsmanager":
		v = j.secret(args[0])
	case "object":
		v = j.object(args[0])
	case "alarm":
		_, name, _ := strings.Cut(args[0], ":alarm:")
		out := j.send("monitoring", "DescribeAlarms",
			object{"AlarmNames": firstNonEmpty(name, args[0]), "AlarmTypes": []any{"MetricAlarm", "CompositeAlarm"}})
		found := firstNonEmpty(get(out, "MetricAlarms"), get(out, "CompositeAlarms"))
		if v = walk(found, []string{"AlarmArn=" + args[0], "0", "StateValue"}); v == nil {
			j.fail("The alarm does not exist.")
		}
	default:
		j.fail("%s is not supported.", function)
	}
	if kind := errs.KindOf(j.err); j.err != nil && (kind == errs.Invalid || kind == errs.NotFound) {
		return nil, template.Invalid("%s", stack.Message(j.err))
	}
	return v, j.err
}

// parameterTypes maps each AWS-specific parameter type to its Describe call and the response field that holds the
// value. Without an {item}, the call lists all resources of the type.
var parameterTypes = map[string]struct{ call, member string }{
	"AWS::EC2::AvailabilityZone::Name":   {"ec2:DescribeAvailabilityZones ZoneNames={item} > AvailabilityZones", "ZoneName"},
	"AWS::EC2::Image::Id":                {"ec2:DescribeImages ImageIds={item} > Images", "ImageId"},
	"AWS::EC2::Instance::Id":             {"ec2:DescribeInstances InstanceIds={item} > Reservations.Instances", "InstanceId"},
	"AWS::EC2::KeyPair::KeyName":         {"ec2:DescribeKeyPairs KeyNames={item} > KeyPairs", "KeyName"},
	"AWS::EC2::SecurityGroup::GroupName": {"ec2:DescribeSecurityGroups GroupNames={item} > SecurityGroups", "GroupName"},
	"AWS::EC2::SecurityGroup::Id":        {"ec2:DescribeSecurityGroups GroupIds={item} > SecurityGroups", "GroupId"},
	"AWS::EC2::Subnet::Id":               {"ec2:DescribeSubnets SubnetIds={item} > Subnets", "SubnetId"},
	"AWS::EC2::Volume::Id":               {"ec2:DescribeVolumes VolumeIds={item} > Volumes", "VolumeId"},
	"AWS::EC2::VPC::Id":                  {"ec2:DescribeVpcs VpcIds={item} > Vpcs", "VpcId"},
	"AWS::Route53::HostedZone::Id":       {"route53:GetHostedZone Id={item} > HostedZone", "Id"},
	"AWS::SSM::Parameter::Name":          {"ssm:GetParameters Names={item} > Parameters", "Name"},
}

// ofType describes the resource that a parameter value refers to, or all resources of the parameter type if value is
// nil.
func (j *job) ofType(kind string, value any) any {
	t, ok := parameterTypes[kind]
	if !ok {
		j.fail("The parameter type %s is not supported.", errs.Clip(kind))
	}
	return j.with(value, t.call)
}

// named describes the resource that a parameter value refers to, and fails the job if it does not exist.
func (j *job) named(kind, given string) (found any) {
	value := given
	if kind == "AWS::EC2::Image::Id" {
		value = j.localImage(given)
	}
	if value != "" {
		j.try("NotFound,Malformed,InvalidParameterValue", func() { found = first(j.ofType(kind, value)) })
	}
	if found == nil {
		j.fail("The value %s of the type %s does not exist.", errs.Clip(given), errs.Clip(kind))
	}
	return found
}

// attributeOf is Fn::ValueOf.
func (j *job) attributeOf(described any, attribute string) string {
	switch key, isTag := strings.CutPrefix(attribute, "Tags."); {
	case isTag:
		return text(walk(described, []string{"Tags", "Key=" + key, "0", "Value"}))
	case attribute == "DefaultNetworkAcl":
		return text(j.with(described, "ec2:"+defaultACL("{item.VpcId}")))
	case attribute == "DefaultSecurityGroup":
		return text(j.with(described, "ec2:"+defaultGroup("{item.VpcId}")))
	case !among(attribute, "AvailabilityZone VpcId"):
		j.fail("Fn::ValueOf does not support the attribute %s.", errs.Clip(attribute))
	}
	return text(get(described, attribute))
}

func (j *job) parameter(name string, secure bool) any {
	found := get(j.send("ssm", "GetParameters", object{"Names": name, "WithDecryption": secure}), "Parameters.0")
	if found == nil && imageParameter.MatchString(name) && j.publishedImage(name) != "" {
		return j.publishedImage(name)
	}
	if found == nil {
		j.fail("Unable to fetch parameters [%s] from parameter store for this account.", errs.Clip(name))
	} else if !secure && get(found, "Type") == "SecureString" {
		j.fail("Parameters [%s] referenced by template have types not supported by CloudFormation.", errs.Clip(name))
	}
	return get(found, "Value")
}

// secret resolves SECRET:SecretString:KEY:STAGE:VERSION, where all parts but the first may be empty or missing.
func (j *job) secret(reference string) any {
	// Pad so that missing parts read as "". n is the number of parts in SECRET, which may be an ARN.
	parts, n := append(strings.Split(reference, ":"), make([]string, 11)...), 1
	if parts[0] == "arn" {
		n = 7
	}
	if parts[n] != "" && parts[n] != "SecretString" {
		j.fail("A dynamic reference to a secret can ask only for its SecretString.")
	}
	in := object{"SecretId": strings.Join(parts[:n], ":"), "VersionStage": parts[n+2], "VersionId": parts[n+3]}
	v := get(j.send("secretsmanager", "GetSecretValue", compact(in)), "SecretString")
	if parts[n+1] != "" {
		v = template.Member(document(v), parts[n+1])
	}
	if v == nil {
		j.fail("Could not find a value associated with JSONKey in SecretString")
	}
	return text(v)
}

var amazonBucket = regexp.MustCompile(`^(.+)\.s3(\.dualstack)?([.-][a-z0-9-]+)?\.amazonaws\.com(\.cn)?$`)

// objectAt parses an S3 URL into a bucket and key on this server. The host is ignored unless it names a bucket, because
// the server does not know all names of its endpoint.
func objectAt(u *url.URL, domains []string) (bucket, key string) {
	host, path := strings.ToLower(u.Hostname()), strings.TrimPrefix(u.Path, "/")
	if u.Scheme == "s3" {
		return u.Host, path
	}
	if match := amazonBucket.FindStringSubmatch(host); match != nil {
		return match[1], path
	}
	for _, domain := range domains {
		// The longest matching domain wins.
		if name, ok := strings.CutSuffix(host, "."+domain); ok && (bucket == "" || len(name) < len(bucket)) {
			bucket = name
		}
	}
	if bucket != "" && !slices.Contains(domains, host) {
		return bucket, path
	}
	// for compatibility with Eucalyptus
	bucket, key, _ = strings.Cut(strings.TrimPrefix(path, "services/objectstorage/"), "/")
	return bucket, key
}

func (j *job) object(location string) string {
	u, err := url.Parse(location)
	if err != nil || u.User != nil || !among(u.Scheme, "http https s3") {
		j.fail("TemplateURL must be a supported URL.")
		return ""
	}
	// The range is inclusive, so it reads one extra byte, which reveals an oversized template.
	in := object{"Headers": object{"Range": "bytes=0-" + strconv.Itoa(template.MaxBytes)}}
	in["Bucket"], in["Key"] = objectAt(u, j.provider.env.Domains)
	set(in, "Query.versionId", firstNonEmpty(u.Query().Get("versionId")))
	body := text(get(j.send("s3", "GetObject", in), "Body"))
	if j.err != nil && errs.KindOf(j.err) != errs.Unavailable {
		j.err = template.Invalid("S3 error: %s", stack.Message(j.err))
	} else if len(body) > template.MaxBytes {
		j.fail("Template may not exceed %d bytes in size.", template.MaxBytes)
	}
	return body
}
