// Amounts are integers of 10^-20, so that sums are exactly those of the server: prices and quantities have 10 places.

const places = 20;

export function decimal(text = '') {
  const [whole, fraction = ''] = text.split('.');
  return BigInt(whole + fraction.padEnd(places, '0').slice(0, places));
}

export const sum = (amounts: bigint[]) => amounts.reduce((a, b) => a + b, 0n);

/** Formats a non-negative amount with all its digits. */
export function exact(amount: bigint) {
  const digits = `${amount}`.padStart(places + 1, '0');
  return `${digits.slice(0, -places)}.${digits.slice(-places)}`.replace(/\.?0*$/, '');
}

/** Formats an amount with two decimals, or a small amount with three significant digits. */
export function rounded(amount: bigint) {
  const step = 10n ** BigInt(Math.max(0, Math.min(places - 2, `${amount}`.length - 3)));
  const [whole = '', fraction = ''] = exact(((amount + step / 2n) / step) * step).split('.');
  return `${BigInt(whole).toLocaleString('en')}.${fraction.padEnd(2, '0')}`;
}
