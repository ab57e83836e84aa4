import type { Call } from '../aws/call';
import type { Hit, Search } from '../section';
import { balancers, certificates, classicBalancers, serverCertificates, targetGroups } from './lists';
import { balancerURL, certificateURL, classicURL, lastPart, nameIn, targetGroupURL } from './urls';

/** Finds resources by name, DNS name or ARN. Their lists have no tags. */
export const search: Search = (text) => {
  const find = <T>(list: Call<T[]>, hit: (row: T) => Hit & { arn?: string | undefined }) =>
    list.map((rows) =>
      rows
        .map(hit)
        .filter(({ id, name = '', arn }) => arn === text || `${id}\n${name}`.toLowerCase().includes(text.toLowerCase()))
        .slice(0, 25),
    );
  return {
    'Load balancers': find(balancers, ({ LoadBalancerArn: arn, DNSName: name }) => ({
      id: nameIn(arn),
      name,
      arn,
      href: balancerURL(arn),
    })),
    'Target groups': find(targetGroups(), ({ TargetGroupArn: arn }) => ({
      id: nameIn(arn),
      arn,
      href: targetGroupURL(arn),
    })),
    'Classic load balancers': find(classicBalancers, ({ LoadBalancerName: id = '', DNSName: name }) => ({
      id,
      name,
      href: classicURL(id),
    })),
    Certificates: find(certificates, ({ CertificateArn: arn, DomainName: name }) => ({
      id: lastPart(arn),
      name,
      arn,
      href: certificateURL(arn),
    })),
    'Server certificates': find(serverCertificates, ({ Arn: arn }) => ({
      id: lastPart(arn),
      arn,
      href: certificateURL(arn),
    })),
  };
};
