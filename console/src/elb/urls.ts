import { links } from '../parts/named';

/** Returns the name in the ARN of a target group, or of an application or network load balancer. */
export const nameIn = (arn = '') => arn.split('/').at(-2) ?? '';

export const lastPart = (arn = '') => arn.split('/').at(-1) ?? '';

/** Returns the CloudWatch dimension of a load balancer or target group: app/NAME/ID, or targetgroup/NAME/ID. */
export const dimensionOf = (arn = '') => arn.replace(/^.*:(loadbalancer\/)?/, '');

export const classicURL = (name = '') => `/elb/classic/${encodeURIComponent(name)}`;

const isClassic = (arn: string) => arn.split('/').length === 2;

export const balancerURL = (arn = '') =>
  isClassic(arn) ? classicURL(lastPart(arn)) : `/elb/balancers/${encodeURIComponent(nameIn(arn))}`;

export const targetGroupURL = (arn = '') => `/elb/target-groups/${encodeURIComponent(nameIn(arn))}`;

export const certificateURL = (arn = '') =>
  `/elb/certificates/${arn.split(':')[2] === 'iam' ? 'iam/' : ''}${encodeURIComponent(lastPart(arn))}`;

export const balancerLinks = (arns: (string | undefined)[] | undefined) =>
  links(arns, balancerURL, (arn) => (isClassic(arn) ? lastPart(arn) : nameIn(arn)));

export const targetGroupLink = (arn: string | undefined) => links([arn], targetGroupURL, nameIn);

export const certificateLink = (arn: string | undefined) => links([arn], certificateURL, lastPart);
