package ec2api

import (
	"strings"

	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// s3 returns an S3 client with the keys of a signer.
func (f *fixture) s3(who *wire.Signer) *s3.Client {
	return s3.New(s3.Options{Region: f.s.Region, BaseEndpoint: &f.s.Endpoint, UsePathStyle: true,
		Credentials: credentials.NewStaticCredentialsProvider(who.Access, who.Secret, "")})
}

const (
	logVPC    = "ResourceType=VPC&TrafficType=ALL&LogDestinationType=s3&LogDestination=arn:aws:s3:::"
	logVPC3   = "ResourceId.1={vpc3}&" + logVPC + "logs-{account}"
	pathToIGW = "ClientToken=p&Protocol=tcp&Source={eni6}&Destination={igw}"
)

// insights gives both accounts a flow log, a path with an analysis, and a path without.
func (f *fixture) insights() {
	n := f.names
	for of, who := range map[string]*wire.Signer{"": f.owner, "eve.": f.eve} {
		bucket := "logs-" + n[of+"account"]
		testutil.MustGet(f.s3(who).CreateBucket(f.t.Context(), &s3.CreateBucketInput{Bucket: &bucket}))(f.t)
		n[of+"fl"] = f.made(who, "CreateFlowLogs&ResourceId.1="+n[of+"vpc"]+"&"+logVPC+bucket, "item")
		for _, name := range []string{"nip", "analyzed"} {
			n[of+name] = f.made(who, "CreateNetworkInsightsPath&Protocol=tcp&DestinationIp=192.0.2.1&Source="+
				n[of+"igw"]+"&ClientToken="+name, "networkInsightsPathId")
		}
		n[of+"nia"] = f.made(who, "StartNetworkInsightsAnalysis&ClientToken=first&NetworkInsightsPathId="+
			n[of+"analyzed"], "networkInsightsAnalysisId")
	}
}

var badInsightPages = []bad{{"MaxResults=0", "InvalidParameterValue", ""}, {"NextToken=x", "InvalidNextToken", ""}}

var insightRefusals = map[string]refusals{
	"CreateFlowLogs": {
		good:    logVPC3,
		missing: map[string]string{"LogDestinationType": "InvalidParameter"},
		rows: rows(badTags(logVPC3, "vpc-flow-log"), []bad{
			{logVPC3 + "&ResourceId.2={vpc}", "FlowLogAlreadyExists", ""},
			{logVPC3 + "&ResourceId.2={subnet}", "InvalidVpcID.NotFound", ""},
			{logVPC3 + "/AWSLogs/{eve.account}", "InvalidParameter", "AWSLogs"},
			{logVPC3 + "/*", "InvalidParameter", "LogDestination"},
			{logVPC3 + "/" + strings.Repeat("p", 700), "InvalidParameter", "700"},
			{logVPC3 + "&LogFormat=$%7Bcolour%7D", "InvalidParameter", "colour"},
			{logVPC3 + "&LogFormat=version", "InvalidParameter", "LogFormat"},
			{logVPC3 + "&MaxAggregationInterval=61", "InvalidParameter", "MaxAggregationInterval"},
			{logVPC3 + "&DestinationOptions.FileFormat=parquet", "UnsupportedOperation", "FileFormat"},
			{logVPC3 + "&LogGroupName=g", "InvalidParameter", "LogGroupName"},
			{strings.Replace(logVPC3, "=s3", "=kinesis-data-firehose", 1), "UnsupportedOperation", "kinesis"},
			{strings.Replace(logVPC3, "=VPC", "=TransitGateway", 1), "UnsupportedOperation", "TransitGateway"},
		}),
	},
	"DeleteFlowLogs": {
		good: "FlowLogId.1={fl}",
		rows: []bad{{"FlowLogId.1={fl}&FlowLogId.2={eve.fl}", "InvalidFlowLogId.NotFound", ""}},
	},
	"DescribeFlowLogs": {rows: badInsightPages},
	"CreateNetworkInsightsPath": {
		good:      pathToIGW,
		malformed: map[string]string{"*": "InvalidParameterValue"},
		rows: rows(badTags(pathToIGW, "network-insights-path"), []bad{
			{pathToIGW + "&SourceIp=10.0.0.256", "InvalidParameterValue", "SourceIp"},
			{pathToIGW + "&SourceIp=192.0.2.1", "InvalidParameterValue", "does not have"},
			{pathToIGW + "&DestinationPort=65536", "InvalidParameterValue", ""},
			{pathToIGW + "&DestinationPort=1&FilterAtSource.DestinationAddress=192.0.2.1",
				"InvalidParameterCombination", ""},
			{pathToIGW + "&FilterAtSource.SourcePortRange.FromPort=2&FilterAtSource.SourcePortRange.ToPort=1",
				"InvalidParameterValue", "range"},
			{"ClientToken=p&Protocol=tcp&Source={vpce}&Destination={eni6}", "InvalidParameterValue", ""},
			{"ClientToken=p&Protocol=tcp&Source={eni6}&Destination={vpc}", "InvalidParameterValue", ""},
			{"ClientToken=nip&Protocol=tcp&Source={eni6}&Destination={igw}", "IdempotentParameterMismatch", ""},
		}),
	},
	"DeleteNetworkInsightsPath": {
		good: "NetworkInsightsPathId={nip}",
		rows: []bad{{"NetworkInsightsPathId={analyzed}", "AnalysisExistsForNetworkInsightsPath", ""}},
	},
	"DescribeNetworkInsightsPaths": {good: "?NetworkInsightsPathId.1={nip}", rows: badInsightPages},
	"StartNetworkInsightsAnalysis": {
		good: "ClientToken=a&NetworkInsightsPathId={nip}",
		rows: rows(badTags("ClientToken=a&NetworkInsightsPathId={nip}", "network-insights-analysis"), []bad{
			{"ClientToken=a&NetworkInsightsPathId={nip}&FilterInArn.1={igw}", "InvalidParameterValue", "FilterInArn"},
			{"ClientToken=a&NetworkInsightsPathId={nip}&AdditionalAccount.1={eve.account}", "UnsupportedOperation",
				"AdditionalAccount"},
		}),
	},
	"DeleteNetworkInsightsAnalysis": {good: "NetworkInsightsAnalysisId={nia}"},
	"DescribeNetworkInsightsAnalyses": {
		good: "?NetworkInsightsAnalysisId.1={nia}&?NetworkInsightsPathId={analyzed}", rows: badInsightPages,
	},
}
