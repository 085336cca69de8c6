/** The stored name of an atomic bucket begins with these bytes, which are no UTF-8. Clients need them to find a key's owners. */
export const ATOMIC_PREFIX = Uint8Array.of(0xff, 0xc0, 0x61, 0x74, 0x6f, 0x6d, 0xfe, 0x01)
