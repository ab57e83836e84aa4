// Puts the result of an analysis into plain words.

import type {
  AnalysisAclRule,
  AnalysisPacketHeader,
  AnalysisRouteTableRoute,
  Explanation,
  NetworkInsightsAnalysis,
  PathComponent,
} from '@aws-sdk/client-ec2';
import { acls, groups, instances, interfaces, natGateways } from './kinds';
import { targetOf } from './routes';

/** A component on the path of a packet. */
export interface Step {
  number: number;
  id: string;
  vpc: string | undefined;
  /** The node of the map that stands for the component. */
  node: string;
  /** The instance or NAT gateway at which the step happens. */
  owner: string | undefined;
  /** What the component does with the packet. */
  text: string;
  blocks?: boolean;
}

/** Says which packets are meant: "TCP port 22 from 10.0.0.0/16". */
function packets(
  protocol: string | undefined,
  ports: AnalysisAclRule['PortRange'],
  egress: boolean,
  peer = 'anywhere',
) {
  const { From = 0, To = 65535 } = ports ?? {};
  const range = From === To ? ` port ${From}` : To - From < 65535 ? ` ports ${From}–${To}` : '';
  return `${!protocol || protocol === 'all' ? 'all traffic' : protocol.toUpperCase() + range} ${egress ? 'to' : 'from'} ${peer}`;
}

const routeName = (route: AnalysisRouteTableRoute = {}) =>
  `The route for ${route.DestinationPrefixListId ?? route.DestinationCidr}`;

const leads = (route: AnalysisRouteTableRoute) =>
  `${routeName(route)} ${route.GatewayId === 'local' ? 'stays in the VPC' : `leads to ${targetOf(route)}`}`;

/** Says why a component drops the packet, and where possible what would let the packet pass. */
export function explain(e: Explanation) {
  const [id, egress, route] = [e.Component?.Id, e.Direction === 'egress', e.RouteTableRoute];
  const direction = egress ? 'outbound' : 'inbound';
  const what = packets(e.Protocols?.[0], e.PortRanges?.[0], egress, e.Address);
  const owner = e.AttachedTo?.Id ?? id;
  const entry = e.AclRule?.RuleNumber ?? 32767;
  switch (e.ExplanationCode) {
    case 'ENI_SG_RULES_MISMATCH':
      return `No security group of ${owner} allows ${what}. Add an ${direction} rule.`;
    case 'SUBNET_ACL_RESTRICTION':
      return entry < 32767
        ? `The ${direction} rule ${entry} of the network ACL denies ${what}.`
        : `No ${direction} rule of the network ACL allows ${what}.`;
    case 'NO_ROUTE_TO_DESTINATION':
      if (!egress) return 'The subnet is private: its route table has no route to the internet gateway.';
      return route
        ? `${leads(route)}, which is not the way to the destination.`
        : `The route table has no route to ${e.Address}.`;
    case 'BAD_STATE_ROUTE':
      return `${routeName(route)} is a blackhole: its target is gone or not active.`;
    case 'BAD_STATE':
      return `${owner} is stopped, detached or not yet active.`;
    case 'DISCONNECTED_VPCS':
      return 'The source and the destination are in different VPCs without an active peering connection.';
    case 'ENI_SOURCE_DEST_CHECK_RESTRICTION':
      return `${owner} may not forward packets, since its source/destination check is on.`;
    case 'ENI_ADDRESS_RESTRICTION':
      return `${owner} may not send packets from the address of another interface.`;
    case 'IGW_PUBLIC_IP_ASSOCIATION_FOR_EGRESS':
      return 'The sender has no public address. Associate an Elastic IP address, or use a public NAT gateway.';
    case 'IGW_PRIVATE_IP_ASSOCIATION_FOR_INGRESS':
      return 'The destination has no public address, so the internet cannot reach it.';
    case 'IGW_REJECTS_SPOOFED_TRAFFIC':
    case 'GATEWAY_REJECTS_SPOOFED_TRAFFIC':
      return `${id} drops packets whose source address does not belong to their sender.`;
    case 'FIREWALL_RULES_RESTRICTION':
      return 'The operator keeps instances out of private networks and servers. The setting --guest-reach opens a range.';
    case 'NGW_DEST_ADDRESS_PRESERVATION':
      return 'A NAT gateway accepts no connection to its own addresses.';
    case 'PCX_REQUIRES_ADDRESS_IN_VPC':
      return 'A peering connection only carries packets between the addresses of its two VPCs.';
    case 'NO_POSSIBLE_DESTINATION':
      return `Nothing behind ${id} has the destination address.`;
    case 'NO_PATH':
      return 'The routes form a loop, or bypass the destination.';
    case 'PROTOCOL_RESTRICTION':
    case 'TARGET_PORT_RESTRICTION':
      return `${id} does not carry ${what}.`;
    case 'COMPONENT_FILTER_RESTRICTION':
      return 'No path matches the filters of the analysis.';
    default:
      return `${id} drops the packet: ${e.ExplanationCode}.`;
  }
}

const between = (header: AnalysisPacketHeader) =>
  `from ${header.SourceAddresses} to ${header.DestinationAddresses}`.replaceAll('/32', '');

function describe({ AclRule: entry, SecurityGroupRule: rule, ...c }: PathComponent) {
  if (entry)
    return `Rule ${entry.RuleNumber} allows ${packets(entry.Protocol, entry.PortRange, !!entry.Egress, entry.Cidr)}.`;
  if (rule) {
    const peer = rule.SecurityGroupId ?? rule.PrefixListId ?? rule.Cidr;
    return `A rule allows ${packets(rule.Protocol, rule.PortRange, rule.Direction === 'egress', peer)}.`;
  }
  if (c.RouteTableRoute) return `${leads(c.RouteTableRoute)}.`;
  if (c.InboundHeader) return `Receives the packet ${between(c.InboundHeader)}.`;
  if (c.OutboundHeader) return `Sends the packet ${between(c.OutboundHeader)}.`;
  return groups.hasId(c.Component?.Id) ? 'A reply needs no rule.' : 'Forwards the packet.';
}

function locate({ Component, AttachedTo, Subnet, Vpc }: PathComponent | Explanation) {
  const [id, owner] = [Component?.Id ?? '', AttachedTo?.Id];
  const inSubnet = [instances, interfaces, groups, acls].some((kind) => kind.hasId(id));
  const node = interfaces.hasId(id) && natGateways.hasId(owner) ? owner : inSubnet ? Subnet?.Id : id;
  return { id, vpc: Vpc?.Id, node: node ?? id, owner: interfaces.hasId(id) ? owner : undefined };
}

function toSteps(components: PathComponent[], explanations: Explanation[]): Step[] {
  const passed = components.map((c, i) => {
    // The ACL of a NAT gateway's subnet is shown with the gateway, which saves the path two detours to the subnet.
    const neighbor = c.AclRule && components[c.AclRule.Egress ? i - 1 : i + 1]?.AttachedTo?.Id;
    return { ...locate(c), ...(neighbor && natGateways.hasId(neighbor) && { node: neighbor }), text: describe(c) };
  });
  const blocking = explanations.map((e) => ({ ...locate(e), text: explain(e), blocks: true }));
  return [...passed, ...blocking].map((step, i) => ({ ...step, number: i + 1 }));
}

/** Returns the steps of the request and of the reply. An analysis has a reply only if the request arrives. */
export function stepsOf({
  ForwardPathComponents = [],
  ReturnPathComponents = [],
  Explanations = [],
}: NetworkInsightsAnalysis) {
  const replied = ReturnPathComponents.length > 0;
  return {
    request: toSteps(ForwardPathComponents, replied ? [] : Explanations),
    reply: toSteps(ReturnPathComponents, replied ? Explanations : []),
  };
}
