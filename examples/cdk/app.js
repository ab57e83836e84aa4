// The web servers of examples/stack/web.yaml as an app of the CDK, and a bucket that reports uploads to a queue.
// docs/how-to/cdk.md deploys this app.
const { App, CfnOutput, CfnParameter, Duration, RemovalPolicy, Stack } = require('aws-cdk-lib');
const autoscaling = require('aws-cdk-lib/aws-autoscaling');
const ec2 = require('aws-cdk-lib/aws-ec2');
const elb = require('aws-cdk-lib/aws-elasticloadbalancingv2');
const iam = require('aws-cdk-lib/aws-iam');
const s3 = require('aws-cdk-lib/aws-s3');
const { SqsDestination } = require('aws-cdk-lib/aws-s3-notifications');
const sqs = require('aws-cdk-lib/aws-sqs');

const stack = new Stack(new App(), 'web');
const imageId = new CfnParameter(stack, 'Image', { type: 'AWS::EC2::Image::Id' }).valueAsString;
const release = new CfnParameter(stack, 'Release', { default: '1', allowedPattern: '[\\w.-]+' }).valueAsString;
const size = Number(stack.node.tryGetContext('size') ?? 2);

const vpc = new ec2.Vpc(stack, 'Vpc', { maxAzs: 2, natGateways: 1 });
const userData = ec2.UserData.forLinux({ shebang: '#!/bin/sh -e' }); // the tiny image has no bash
const group = new autoscaling.AutoScalingGroup(stack, 'Group', {
  vpc,
  userData,
  instanceType: new ec2.InstanceType('t2.nano'),
  machineImage: { getImage: () => ({ imageId, userData, osType: ec2.OperatingSystemType.LINUX }) },
  minCapacity: size,
  maxCapacity: size + 1,
  signals: autoscaling.Signals.waitForMinCapacity({ timeout: Duration.minutes(10) }),
  updatePolicy: autoscaling.UpdatePolicy.rollingUpdate({ minInstancesInService: size }),
});
group.addToRolePolicy(new iam.PolicyStatement({ actions: ['elasticloadbalancing:DescribeTargetHealth'], resources: ['*'] }));

const balancer = new elb.ApplicationLoadBalancer(stack, 'Balancer', { vpc, internetFacing: true });
const targets = balancer.addListener('Http', { port: 80 }).addTargets('Web', {
  port: 80,
  targets: [group],
  deregistrationDelay: Duration.seconds(10), // longer than any request
  healthCheck: {
    interval: Duration.seconds(5),
    timeout: Duration.seconds(4),
    healthyThresholdCount: 2,
    unhealthyThresholdCount: 5,
  },
});

userData.addSignalOnExitCommand(group);
userData.addCommands(
  `[ ${release} != broken ]`,
  'id=$(imds meta-data/instance-id)',
  'mkdir -p /srv/www',
  `echo "release ${release} on $id" >/srv/www/index.html`,
  'httpd -p 80 -h /srv/www',
  // The signal ends an old instance, so wait until the balancer sends requests here.
  `health="Action=DescribeTargetHealth&Version=2015-12-01&TargetGroupArn=${targets.targetGroupArn}&Targets.member.1.Id=$id"`,
  `until sleep 5; aws-call elasticloadbalancing / "$health" | grep -q '>healthy<'; do :; done`,
);

const uploads = new s3.Bucket(stack, 'Uploads', { removalPolicy: RemovalPolicy.DESTROY, autoDeleteObjects: true });
const queue = new sqs.Queue(stack, 'Uploaded');
uploads.addObjectCreatedNotification(new SqsDestination(queue));

new CfnOutput(stack, 'Url', { value: `http://${balancer.loadBalancerDnsName}/` });
new CfnOutput(stack, 'Bucket', { value: uploads.bucketName });
new CfnOutput(stack, 'Queue', { value: queue.queueUrl });
