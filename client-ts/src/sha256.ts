/** SHA-256 (FIPS 180-4). Web Crypto's is asynchronous, and missing on pages that are served without TLS. */

const BLOCK_BYTES = 64;

const PRIMES = Array.from({ length: 310 }, (_, index) => index + 2).filter((number, _, all) =>
  all.every((divisor) => divisor >= number || number % divisor !== 0)
);

const INITIAL_STATE = PRIMES.slice(0, 8).map((prime) => fractionBits(Math.sqrt(prime)));
const ROUND_CONSTANTS = PRIMES.map((prime) => fractionBits(Math.cbrt(prime)));

type State = [number, number, number, number, number, number, number, number];

/** Return the digest of a text's UTF-8 bytes, in hexadecimal. */
export function sha256(text: string): string {
  const bytes = new TextEncoder().encode(text);
  const padded = new Uint8Array(Math.ceil((bytes.length + 9) / BLOCK_BYTES) * BLOCK_BYTES);
  padded.set(bytes);
  padded[bytes.length] = 0x80;
  const view = new DataView(padded.buffer);
  view.setBigUint64(padded.length - 8, BigInt(bytes.length * 8));
  let state = INITIAL_STATE as State;
  for (let offset = 0; offset < padded.length; offset += BLOCK_BYTES) state = compress(state, expandBlock(view, offset));
  return state.map((word) => (word >>> 0).toString(16).padStart(8, "0")).join("");
}

function expandBlock(view: DataView, offset: number): number[] {
  const words = Array.from({ length: 16 }, (_, index) => view.getInt32(offset + index * 4));
  while (words.length < ROUND_CONSTANTS.length) {
    const [early, late] = [words.at(-15)!, words.at(-2)!];
    const sigma0 = rotateRight(early, 7) ^ rotateRight(early, 18) ^ early >>> 3;
    const sigma1 = rotateRight(late, 17) ^ rotateRight(late, 19) ^ late >>> 10;
    words.push(words.at(-16)! + sigma0 + words.at(-7)! + sigma1 | 0);
  }
  return words;
}

function compress(state: State, words: number[]): State {
  let [a, b, c, d, e, f, g, h] = state;
  for (const [round, word] of words.entries()) {
    const sum0 = rotateRight(a, 2) ^ rotateRight(a, 13) ^ rotateRight(a, 22);
    const sum1 = rotateRight(e, 6) ^ rotateRight(e, 11) ^ rotateRight(e, 25);
    const mixed = h + sum1 + (e & f ^ ~e & g) + ROUND_CONSTANTS[round]! + word;
    [a, b, c, d, e, f, g, h] = [mixed + sum0 + (a & b ^ a & c ^ b & c) | 0, a, b, c, d + mixed | 0, e, f, g];
  }
  return [a, b, c, d, e, f, g, h].map((word, index) => word + state[index]! | 0) as State;
}

function rotateRight(word: number, bits: number): number {
  return word >>> bits | word << 32 - bits;
}

/** Return the first 32 bits after the binary point. */
function fractionBits(number: number): number {
  return number % 1 * 2 ** 32 | 0;
}
