"""The hash that places a name: XXH3-64 with seed 0 (https://xxhash.com), for 1 to 240 bytes.

Longer input needs another algorithm. The package `xxhash` would make the client depend on a C extension.
"""

HASHED_BYTES_MAX = 240

_MASK = 2**64 - 1
_SECRET = bytes.fromhex(
    "b8fe6c3923a44bbe7c01812cf721ad1cded46de9839097db7240a4a4b7b3671fcb79e64eccc0e578825ad07dccff7221"
    "b8084674f743248ee03590e6813a264c3c2852bb91c300cb88d0658b1b532ea371644897a20df94e3819ef46a9deacd8"
    "a8fa763fe39c343ff9dcbbc7c70b4f1d8a51e04bcdb45931c89f7ec9d9787364eac5ac8334d3ebc3"
)


def xxh3(data: bytes) -> int:
    """Returns the hash."""
    if len(data) <= 3:
        return _up_to_3(data)
    if len(data) <= 8:
        return _up_to_8(data)
    return _up_to_16(data) if len(data) <= 16 else _up_to_240(data)


def _up_to_3(data: bytes) -> int:
    word = _read(bytes([data[-1], len(data), data[0], data[len(data) // 2]]), 0)
    mixed = _xor_shift((word ^ _read(_SECRET, 0, 4) ^ _read(_SECRET, 4, 4)) * 0xC2B2AE3D27D4EB4F, 29)
    return _xor_shift(mixed * 0x165667B19E3779F9, 32)


def _up_to_8(data: bytes) -> int:
    prime = 0x9FB21C651E98DF25
    value = _read(data[-4:] + data[:4], 0) ^ _secret_pair(8)
    value = (value ^ _rotate(value, 49) ^ _rotate(value, 24)) * prime & _MASK
    return _xor_shift((value ^ ((value >> 35) + len(data))) * prime, 28)


def _up_to_16(data: bytes) -> int:
    low, high = _read(data, 0) ^ _secret_pair(24), _read(data, len(data) - 8) ^ _secret_pair(40)
    swapped = int.from_bytes(low.to_bytes(8, "little"), "big")
    return _avalanche(len(data) + swapped + high + _fold(low * high))


def _up_to_240(data: bytes) -> int:
    def mix(at: int, secret: int) -> int:
        low = _read(data, at) ^ _read(_SECRET, secret)
        return _fold(low * (_read(data, at + 8) ^ _read(_SECRET, secret + 8)))

    length, last = len(data), len(data) - 16
    total = length * 0x9E3779B185EBCA87
    if length <= 128:
        total += sum(mix(at, 2 * at) + mix(last - at, 2 * at + 16) for at in range(0, (length + 1) // 2, 16))
        return _avalanche(total)
    total = _avalanche(total + sum(mix(at, at) for at in range(0, 128, 16)))
    return _avalanche(total + sum(mix(at, at - 125) for at in range(128, last + 1, 16)) + mix(last, 119))


def _read(data: bytes, at: int, size: int = 8) -> int:
    return int.from_bytes(data[at : at + size], "little")


def _secret_pair(at: int) -> int:
    return _read(_SECRET, at) ^ _read(_SECRET, at + 8)


def _rotate(value: int, bits: int) -> int:
    return (value << bits) & _MASK | value >> (64 - bits)


def _xor_shift(value: int, bits: int) -> int:
    return (value & _MASK) ^ (value & _MASK) >> bits


def _fold(product: int) -> int:
    return (product & _MASK) ^ product >> 64


def _avalanche(value: int) -> int:
    return _xor_shift(_xor_shift(value, 37) * 0x165667919E3779F9, 32)
