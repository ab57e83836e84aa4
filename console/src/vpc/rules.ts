import {
  AuthorizeSecurityGroupEgressCommand,
  AuthorizeSecurityGroupIngressCommand,
  type IpPermission,
  ModifySecurityGroupRulesCommand,
  RevokeSecurityGroupEgressCommand,
  RevokeSecurityGroupIngressCommand,
  type SecurityGroupRule,
} from '@aws-sdk/client-ec2';
import type { Call } from '../aws/call';
import { ec2 } from '../aws/ec2';
import { fromText, hasPorts, isICMP, type Traffic, type TrafficText, toText, traffic } from './traffic';

/** A row of the editor. It has an ID if it began as a stored rule. */
export interface Draft extends TrafficText {
  id?: string | undefined;
  /** The source of an inbound rule, or the destination of an outbound rule. */
  peer: string;
  description: string;
}

interface Rule extends Traffic, Omit<Draft, keyof TrafficText> {}

export const trafficOf = (rule: SecurityGroupRule) => traffic(rule.IpProtocol, rule.FromPort, rule.ToPort);

export const peerOf = (rule: SecurityGroupRule) =>
  rule.CidrIpv4 ?? rule.CidrIpv6 ?? rule.ReferencedGroupInfo?.GroupId ?? rule.PrefixListId ?? '';

export const toDraft = (rule: SecurityGroupRule): Draft => ({
  ...toText(trafficOf(rule)),
  id: rule.SecurityGroupRuleId,
  peer: peerOf(rule),
  description: rule.Description ?? '',
});

function readPeer(typed: string) {
  const peer = typed.trim();
  if (/^(sg|pl)-[0-9a-f]+$|^[0-9a-f.:]+\/\d+$/i.test(peer)) return peer;
  if (/^\d+(\.\d+){3}$/.test(peer)) return `${peer}/32`;
  if (/^[0-9a-f]*(:[0-9a-f]*){2,7}$/i.test(peer)) return `${peer}/128`;
  throw new Error('Enter an address or a CIDR block, or choose a security group or a prefix list.');
}

function read({ id, peer, description, ...text }: Draft, index: number): Rule {
  try {
    return { ...fromText(text), id, peer: readPeer(peer), description };
  } catch (error) {
    throw new Error(`Rule ${index + 1}: ${(error as Error).message}`);
  }
}

/** What a group cannot have twice. */
const keyOf = (rule: Rule) => `${rule.protocol} ${rule.from} ${rule.to} ${rule.peer}`;

const protocolAndPorts = ({ protocol, from, to }: Rule) => ({
  IpProtocol: protocol,
  ...((hasPorts(protocol) || isICMP(protocol)) && { FromPort: from, ToPort: to }),
});

/** Returns a peer as a new rule names it, and as a changed rule does. */
function encodePeer({ peer, description }: Rule): [IpPermission, object] {
  const Description = description || undefined;
  if (peer.startsWith('sg-'))
    return [{ UserIdGroupPairs: [{ GroupId: peer, Description }] }, { ReferencedGroupId: peer }];
  if (peer.startsWith('pl-')) return [{ PrefixListIds: [{ PrefixListId: peer, Description }] }, { PrefixListId: peer }];
  if (peer.includes(':')) return [{ Ipv6Ranges: [{ CidrIpv6: peer, Description }] }, { CidrIpv6: peer }];
  return [{ IpRanges: [{ CidrIp: peer, Description }] }, { CidrIpv4: peer }];
}

/**
 * Returns the calls that turn the stored rules of one direction into the drafts. Rules that stay are not touched.
 * Rules are revoked last, so that a refused call cannot leave the group without both an old rule and its successor.
 */
export function difference(GroupId: string, egress: boolean, stored: SecurityGroupRule[], drafts: Draft[]) {
  const wanted = drafts.map(read);
  const keys = wanted.map(keyOf);
  const twice = keys.findIndex((key, i) => keys.indexOf(key) < i);
  if (twice >= 0) throw new Error(`Rule ${twice + 1} is the same as an earlier rule.`);

  const old = stored.map((rule): Rule => ({ ...toDraft(rule), ...trafficOf(rule) }));
  // A draft continues the stored rule with the same content, or else the rule that it began as.
  const pairs = wanted.map((rule) => ({
    rule,
    was: old.find((o) => keyOf(o) === keyOf(rule)) ?? old.find((o) => o.id === rule.id && !keys.includes(keyOf(o))),
  }));
  const SecurityGroupRules = pairs
    .filter(({ rule, was }) => was && (keyOf(was) !== keyOf(rule) || was.description !== rule.description))
    .map(({ rule, was }) => ({
      SecurityGroupRuleId: was?.id,
      SecurityGroupRule: { ...protocolAndPorts(rule), ...encodePeer(rule)[1], Description: rule.description },
    }));
  const IpPermissions = pairs
    .filter(({ was }) => !was)
    .map(({ rule }) => ({ ...protocolAndPorts(rule), ...encodePeer(rule)[0] }));
  const SecurityGroupRuleIds = old.filter((o) => !pairs.some(({ was }) => was === o)).map((o) => o.id ?? '');

  const calls: Call<unknown>[] = [];
  if (SecurityGroupRules.length > 0) calls.push(ec2(ModifySecurityGroupRulesCommand, { GroupId, SecurityGroupRules }));
  if (IpPermissions.length > 0) {
    const input = { GroupId, IpPermissions };
    calls.push(
      egress ? ec2(AuthorizeSecurityGroupEgressCommand, input) : ec2(AuthorizeSecurityGroupIngressCommand, input),
    );
  }
  if (SecurityGroupRuleIds.length > 0) {
    const input = { GroupId, SecurityGroupRuleIds };
    calls.push(egress ? ec2(RevokeSecurityGroupEgressCommand, input) : ec2(RevokeSecurityGroupIngressCommand, input));
  }
  if (calls.length === 0) throw new Error('Nothing has changed yet.');
  return calls;
}
