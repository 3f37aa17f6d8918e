// The hash that places a name: XXH3-64 with seed 0 (https://xxhash.com), for 1 to 240 bytes. Longer input needs another algorithm.

export const HASHED_BYTES_MAX = 240;

const SECRET_HEX =
  "b8fe6c3923a44bbe7c01812cf721ad1cded46de9839097db7240a4a4b7b3671fcb79e64eccc0e578825ad07dccff7221" +
  "b8084674f743248ee03590e6813a264c3c2852bb91c300cb88d0658b1b532ea371644897a20df94e3819ef46a9deacd8" +
  "a8fa763fe39c343ff9dcbbc7c70b4f1d8a51e04bcdb45931c89f7ec9d9787364eac5ac8334d3ebc3";
const SECRET = new DataView(Uint8Array.from(SECRET_HEX.match(/../g) ?? [], (it) => Number.parseInt(it, 16)).buffer);

const u64 = (value: bigint): bigint => BigInt.asUintN(64, value);
const read32 = (view: DataView, at: number): bigint => BigInt(view.getUint32(at, true));
const read64 = (view: DataView, at: number): bigint => view.getBigUint64(at, true);
const secretPair = (at: number): bigint => read64(SECRET, at) ^ read64(SECRET, at + 8);
const rotate = (value: bigint, bits: bigint): bigint => u64(value << bits) | (value >> (64n - bits));
const xorShift = (value: bigint, bits: bigint): bigint => u64(value) ^ (u64(value) >> bits);
const fold = (product: bigint): bigint => u64(product) ^ (product >> 64n);
const avalanche = (value: bigint): bigint => xorShift(xorShift(value, 37n) * 0x165667919e3779f9n, 32n);

export function xxh3(bytes: Uint8Array): bigint {
  const input = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  if (bytes.length <= 3) return upTo3(input);
  if (bytes.length <= 8) return upTo8(input);
  return bytes.length <= 16 ? upTo16(input) : upTo240(input);
}

function upTo3(input: DataView): bigint {
  const length = input.byteLength;
  const word = input.getUint8(length - 1) | (length << 8) | (input.getUint8(0) << 16);
  const hash = BigInt(word) | (BigInt(input.getUint8(length >> 1)) << 24n);
  const mixed = xorShift((hash ^ read32(SECRET, 0) ^ read32(SECRET, 4)) * 0xc2b2ae3d27d4eb4fn, 29n);
  return xorShift(mixed * 0x165667b19e3779f9n, 32n);
}

function upTo8(input: DataView): bigint {
  const prime = 0x9fb21c651e98df25n;
  let hash = ((read32(input, 0) << 32n) | read32(input, input.byteLength - 4)) ^ secretPair(8);
  hash = u64((hash ^ rotate(hash, 49n) ^ rotate(hash, 24n)) * prime);
  return xorShift((hash ^ ((hash >> 35n) + BigInt(input.byteLength))) * prime, 28n);
}

function upTo16(input: DataView): bigint {
  const low = read64(input, 0) ^ secretPair(24);
  const high = read64(input, input.byteLength - 8) ^ secretPair(40);
  const swapped = input.getBigUint64(0) ^ SECRET.getBigUint64(24) ^ SECRET.getBigUint64(32);
  return avalanche(BigInt(input.byteLength) + swapped + high + fold(low * high));
}

function upTo240(input: DataView): bigint {
  const length = input.byteLength;
  const mix = (at: number, secret: number): bigint =>
    fold((read64(input, at) ^ read64(SECRET, secret)) * (read64(input, at + 8) ^ read64(SECRET, secret + 8)));
  let sum = BigInt(length) * 0x9e3779b185ebca87n;
  if (length <= 128) {
    for (let at = 0; 2 * at < length; at += 16) sum += mix(at, 2 * at) + mix(length - 16 - at, 2 * at + 16);
    return avalanche(sum);
  }
  for (let at = 0; at < 128; at += 16) sum += mix(at, at);
  sum = avalanche(sum);
  for (let at = 128; at + 16 <= length; at += 16) sum += mix(at, at - 125);
  return avalanche(sum + mix(length - 16, 119));
}
