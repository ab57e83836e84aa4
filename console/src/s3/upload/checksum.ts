const table = Int32Array.from({ length: 256 }, (_, byte) => {
  let c = byte;
  for (let bit = 0; bit < 8; bit++) c = c & 1 ? 0xedb88320 ^ (c >>> 1) : c >>> 1;
  return c;
});

const step = 1 << 20;

function update(crc: number, data: Uint8Array) {
  for (let i = 0; i < data.length; i++) crc = (crc >>> 8) ^ (table[(crc ^ (data[i] as number)) & 255] as number);
  return crc;
}

/**
 * Returns the CRC32 in base64. It reads in small steps, so the page stays responsive. The SDK would need the whole body
 * in memory, and would hash it twice without a pause.
 */
export async function crc32(blob: Blob) {
  let crc = -1;
  for (let at = 0; at < blob.size; at += step) {
    crc = update(crc, new Uint8Array(await blob.slice(at, at + step).arrayBuffer()));
  }
  return btoa(String.fromCharCode(...[24, 16, 8, 0].map((shift) => (~crc >>> shift) & 255)));
}
