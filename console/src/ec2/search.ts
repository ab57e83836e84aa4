import { DescribeKeyPairsCommand, type Filter } from '@aws-sdk/client-ec2';
import { ec2 } from '../aws/ec2';
import type { Search } from '../section';
import { anyOf, byInstanceId, containing, exactly, instances, templates, where } from './calls';
import { fleets, spotFleets, spotRequests } from './fleet-kinds';
import { nameOf } from './tags';

const MaxResults = 20;

const findInstances = (Filters: Filter[]) =>
  instances({ Filters, MaxResults }).map(({ items }) =>
    items.map((i) => ({ id: i.InstanceId ?? '', name: nameOf(i), href: `/ec2/instances/${i.InstanceId}` })),
  );

const findTemplates = (request: Parameters<typeof templates>[0]) =>
  templates(request).map(({ items }) =>
    items.map(({ LaunchTemplateId: id = '', LaunchTemplateName: name }) => ({
      id,
      name,
      href: `/ec2/launch-templates/${id}`,
    })),
  );

const findKeyPairs = (Filters: Filter[]) =>
  ec2(DescribeKeyPairsCommand, { Filters }).map(({ KeyPairs = [] }) =>
    KeyPairs.map(({ KeyPairId: id = '', KeyName: name }) => ({ id, name, href: `/ec2/key-pairs/${id}` })),
  );

export const search: Search = (text) => {
  const by = (name: string) => where(name, containing(text));
  const [id, tag] = [byInstanceId(text), [by('tag-value'), where('tag-key', exactly(text))] as const];
  const addresses = /^\d+(\.\d+){3}$/.test(text) ? [where('private-ip-address', text), where('ip-address', text)] : [];
  return {
    Instances: anyOf(findInstances, ...tag, ...(id ? [id] : addresses)),
    'Launch templates': /^lt-[0-9a-f]{17}$/.test(text)
      ? findTemplates({ LaunchTemplateIds: [text] })
          .optional('InvalidLaunchTemplateId.NotFound')
          .map((hits) => hits ?? [])
      : anyOf((Filters) => findTemplates({ Filters, MaxResults }), by('launch-template-name'), ...tag),
    'Spot requests': spotRequests.search(text),
    Fleets: fleets.search(text),
    'Spot Fleets': spotFleets.search(text),
    'Key pairs': anyOf(findKeyPairs, by('key-name'), ...tag, where('key-pair-id', exactly(text))),
  };
};
