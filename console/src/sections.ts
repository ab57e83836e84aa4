import { autoscaling } from './autoscaling';
import { cloudwatch } from './cloudwatch';
import { costs } from './costs';
import { ebs } from './ebs';
import { ec2 } from './ec2';
import { elb } from './elb';
import { iam } from './iam';
import { kms } from './kms';
import { messaging } from './messaging';
import { operator } from './operator';
import { route53 } from './route53';
import { s3 } from './s3';
import { secrets } from './secrets';
import { ssm } from './ssm';
import { stacks } from './stacks';
import { vpc } from './vpc';

/** The sections in the order of the navigation. */
export const sections = [
  s3,
  ec2,
  ebs,
  vpc,
  elb,
  route53,
  autoscaling,
  stacks,
  cloudwatch,
  messaging,
  iam,
  kms,
  secrets,
  ssm,
  costs,
  operator,
].filter((section) => section.views.length > 0);
