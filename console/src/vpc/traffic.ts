/** The packets that a rule matches. For ICMP, `from` is the type and `to` is the code; -1 means any. */
export interface Traffic {
  protocol: string;
  from: number;
  to: number;
}

/** Traffic as a form has it: the name of a type, and the text of the field beside it. */
export interface TrafficText {
  type: string;
  ports: string;
}

const tcp = (port: number) => ({ protocol: 'tcp', from: port, to: port });

const presets: Record<string, Traffic> = {
  SSH: tcp(22),
  HTTP: tcp(80),
  HTTPS: tcp(443),
  PostgreSQL: tcp(5432),
  MySQL: tcp(3306),
  NFS: tcp(2049),
  RDP: tcp(3389),
  'DNS (UDP)': { protocol: 'udp', from: 53, to: 53 },
  'All TCP': { protocol: 'tcp', from: 0, to: 65535 },
  'All UDP': { protocol: 'udp', from: 0, to: 65535 },
  'All ICMP': { protocol: 'icmp', from: -1, to: -1 },
  'All ICMPv6': { protocol: 'icmpv6', from: -1, to: -1 },
  'All traffic': { protocol: '-1', from: -1, to: -1 },
};

/** The types whose ports are typed, with an example of the text. */
export const examples: Record<string, string> = {
  'Custom TCP': '8000-8080',
  'Custom UDP': '51820',
  'Custom ICMP': 'type/code',
  'Custom ICMPv6': 'type/code',
  'Custom protocol': 'number',
};

export const types = [...Object.keys(examples), ...Object.keys(presets)];

const names: Record<string, string> = { 1: 'icmp', 6: 'tcp', 17: 'udp', 58: 'icmpv6' };

/** Network ACLs name protocols by their numbers. */
export const protocolNumber = (protocol: string) => Object.keys(names).find((n) => names[n] === protocol) ?? protocol;

export const isICMP = (protocol: string) => protocol.startsWith('icmp');

export const hasPorts = (protocol: string) => protocol === 'tcp' || protocol === 'udp';

export const traffic = (protocol = '-1', from = -1, to = -1): Traffic => ({
  protocol: names[protocol] ?? protocol,
  from,
  to,
});

export const protocolText = ({ protocol }: Traffic) => (protocol === '-1' ? 'All' : protocol.toUpperCase());

export function portsText({ protocol, from, to }: Traffic) {
  if (from === -1) return 'All';
  if (isICMP(protocol)) return to === -1 ? `${from}` : `${from}/${to}`;
  return from === to ? `${from}` : `${from}-${to}`;
}

export function toText(t: Traffic): TrafficText {
  const [preset] =
    Object.entries(presets).find(([, p]) => p.protocol === t.protocol && p.from === t.from && p.to === t.to) ?? [];
  const type = preset ?? types.find((name) => name.toLowerCase() === `custom ${t.protocol}`);
  return type ? { type, ports: portsText(t) } : { type: 'Custom protocol', ports: t.protocol };
}

/** Returns the text of a form in which a type was just chosen. */
export const ofType = (type: string): TrafficText => ({ type, ports: presets[type] ? portsText(presets[type]) : '' });

/** Reads the text of a form, or throws what is wrong with it. */
export function fromText({ type, ports }: TrafficText): Traffic {
  if (presets[type]) return presets[type];
  const protocol = type.replace('Custom ', '').toLowerCase();
  const [, a, separator, b] = ports.replaceAll(' ', '').match(/^(\d+)(?:([-/])(\d+))?$/) ?? [];
  if (hasPorts(protocol)) {
    const [from, to] = [Number(a), Number(b ?? a)];
    if (separator !== '/' && from <= to && to <= 65535) return traffic(protocol, from, to);
    throw new Error('Enter a port from 0 to 65535, or a range such as 8000-8080.');
  }
  if (isICMP(protocol)) {
    const [from, to] = [Number(a), Number(b ?? -1)];
    if (/^all$/i.test(ports)) return traffic(protocol);
    if (separator !== '-' && from <= 255 && to <= 255) return traffic(protocol, from, to);
    throw new Error('Enter an ICMP type such as 8, a type and a code such as 3/4, or All.');
  }
  if (separator || !(Number(a) <= 255)) throw new Error('Enter the number of a protocol, from 0 to 255.');
  const result = traffic(`${Number(a)}`);
  return hasPorts(result.protocol) ? { ...result, from: 0, to: 65535 } : result;
}
