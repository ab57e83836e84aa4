import type { Subnet, Vpc } from '@aws-sdk/client-ec2';

/** Returns the first address of an IPv4 block as a number, and the number of its addresses. */
function parse(block: string): [first: number, size: number] {
  const [address = '', length] = block.split('/');
  return [address.split('.').reduce((sum, part) => sum * 256 + Number(part), 0), 2 ** (32 - Number(length))];
}

/** The number of addresses that a subnet can give out. EC2 reserves five. */
export const usableAddresses = (block = '') => parse(block)[1] - 5;

export const byAddress = (a = '', b = '') => parse(a)[0] - parse(b)[0];

/** Suggests a block for a new subnet: the first free /24, or a quarter of a small VPC. */
export function freeBlock(vpc: string, used: string[]) {
  const [first, total] = parse(vpc);
  const size = Math.max(16, Math.min(256, total / 4));
  const taken = used.map(parse);
  for (let at = first; at < first + total; at += size) {
    if (taken.some(([other, length]) => other < at + size && at < other + length)) continue;
    return `${[24, 16, 8, 0].map((shift) => (at >>> shift) & 255).join('.')}/${32 - Math.log2(size)}`;
  }
  return '';
}

/** Returns the IPv6 blocks that a VPC or a subnet has now. */
export const ipv6Associations = (owner: Vpc | Subnet) =>
  [...(owner.Ipv6CidrBlockAssociationSet ?? [])].filter((a) => a.Ipv6CidrBlockState?.State === 'associated');

export const ipv6Blocks = (owner: Vpc | Subnet) => ipv6Associations(owner).map((a) => a.Ipv6CidrBlock ?? '');

/** Returns the first /64 of an IPv6 block as a number, and how many /64 blocks the block has. */
function parseIPv6(block: string): [first: bigint, size: bigint] {
  const [head = '', length = 64] = block.split('::/');
  const groups = [...head.split(':'), '0', '0', '0'].slice(0, 4);
  return [BigInt(`0x${groups.map((group) => group.padStart(4, '0')).join('')}`), 1n << (64n - BigInt(length))];
}

/** Returns the /64 blocks of a VPC's IPv6 block that overlap none of the used blocks. */
export function freeIPv6Blocks(vpc: string, used: string[]) {
  const [first, total] = parseIPv6(vpc);
  const taken = used.map(parseIPv6);
  return Array.from({ length: Math.min(256, Number(total)) }, (_, i) => first + BigInt(i))
    .filter((at) => !taken.some(([other, size]) => other <= at && at < other + size))
    .map((at) => [48n, 32n, 16n, 0n].map((shift) => ((at >> shift) & 0xffffn).toString(16)).join(':'))
    .map((head) => `${head.replace(/(:0)+$/, '')}::/64`);
}
