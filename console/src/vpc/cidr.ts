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
