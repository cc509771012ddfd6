// `Math.random` and `crypto`, with the host's randomness. QuickJS seeds its own generator during the build, so that
// every call would get the same numbers.

import { getRandomBytes } from "wasi:random/random@0.2.0";
import { isBuilding } from "./log.js";

function randomBytes(length) {
  if (isBuilding) throw new Error("the top level runs once, during the build: take random values in a function");
  return getRandomBytes(BigInt(length));
}

Math.random = () => {
  const [high, low] = new Uint32Array(randomBytes(8).buffer);
  return ((high >>> 11) * 2 ** 32 + low) / 2 ** 53;
};

globalThis.crypto = {
  getRandomValues(array) {
    if (!/Int\d+(Clamped)?Array/i.test(array?.[Symbol.toStringTag])) {
      throw new TypeError("getRandomValues takes a typed array of integers");
    }
    new Uint8Array(array.buffer, array.byteOffset, array.byteLength).set(randomBytes(array.byteLength));
    return array;
  },

  // Version 4 of RFC 9562.
  randomUUID() {
    const bytes = randomBytes(16);
    bytes[6] = (bytes[6] & 0x0f) | 0x40;
    bytes[8] = (bytes[8] & 0x3f) | 0x80;
    return bytes.toHex().replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
  },

  get subtle() {
    throw new TypeError(
      "crypto.subtle returns promises, which QuickJS cannot await: import digest, hmac or sign from " +
        'portolan:plugin/credentials@0.2.0, as in digest("sha256", [{ tag: "text", val: body }]).toHex()',
    );
  },
};
