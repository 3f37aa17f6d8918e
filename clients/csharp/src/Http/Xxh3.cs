using System.Buffers.Binary;
using System.Numerics;

namespace Kvs.Client;

/// <summary>The hash that places a name: XXH3-64 with seed 0 (https://xxhash.com), for 1 to 240 bytes.</summary>
internal static class Xxh3
{
    /// <summary>Longer input needs another algorithm.</summary>
    public const int BytesMax = 240;

    private static readonly byte[] Secret = Convert.FromHexString(
        "b8fe6c3923a44bbe7c01812cf721ad1cded46de9839097db7240a4a4b7b3671fcb79e64eccc0e578825ad07dccff7221" +
        "b8084674f743248ee03590e6813a264c3c2852bb91c300cb88d0658b1b532ea371644897a20df94e3819ef46a9deacd8" +
        "a8fa763fe39c343ff9dcbbc7c70b4f1d8a51e04bcdb45931c89f7ec9d9787364eac5ac8334d3ebc3");

    public static ulong Hash(byte[] input) => input.Length switch
    {
        <= 3 => UpTo3(input),
        <= 8 => UpTo8(input),
        <= 16 => UpTo16(input),
        _ => UpTo240(input),
    };

    private static ulong UpTo3(byte[] input)
    {
        var word = (uint)(input[^1] | (input.Length << 8) | (input[0] << 16) | (input[input.Length / 2] << 24));
        var mixed = XorShift((word ^ Read32(Secret, 0) ^ Read32(Secret, 4)) * 0xc2b2ae3d27d4eb4f, 29);
        return XorShift(mixed * 0x165667b19e3779f9, 32);
    }

    private static ulong UpTo8(byte[] input)
    {
        const ulong Prime = 0x9fb21c651e98df25;
        var hash = ((Read32(input, 0) << 32) | Read32(input, input.Length - 4)) ^ SecretPair(8);
        hash = (hash ^ BitOperations.RotateLeft(hash, 49) ^ BitOperations.RotateLeft(hash, 24)) * Prime;
        return XorShift((hash ^ ((hash >> 35) + (ulong)input.Length)) * Prime, 28);
    }

    private static ulong UpTo16(byte[] input)
    {
        var low = Read64(input, 0) ^ SecretPair(24);
        var high = Read64(input, input.Length - 8) ^ SecretPair(40);
        return Avalanche((ulong)input.Length + BinaryPrimitives.ReverseEndianness(low) + high + Fold(low, high));
    }

    private static ulong UpTo240(byte[] input)
    {
        ulong Mix(int at, int secret) =>
            Fold(Read64(input, at) ^ Read64(Secret, secret), Read64(input, at + 8) ^ Read64(Secret, secret + 8));

        var length = input.Length;
        var sum = (ulong)length * 0x9e3779b185ebca87;
        if (length <= 128)
        {
            for (var at = 0; 2 * at < length; at += 16)
            {
                sum += Mix(at, 2 * at) + Mix(length - 16 - at, (2 * at) + 16);
            }
            return Avalanche(sum);
        }
        for (var at = 0; at < 128; at += 16)
        {
            sum += Mix(at, at);
        }
        sum = Avalanche(sum);
        for (var at = 128; at + 16 <= length; at += 16)
        {
            sum += Mix(at, at - 125);
        }
        return Avalanche(sum + Mix(length - 16, 119));
    }

    private static ulong Read32(byte[] bytes, int at) => BinaryPrimitives.ReadUInt32LittleEndian(bytes.AsSpan(at));

    private static ulong Read64(byte[] bytes, int at) => BinaryPrimitives.ReadUInt64LittleEndian(bytes.AsSpan(at));

    private static ulong SecretPair(int at) => Read64(Secret, at) ^ Read64(Secret, at + 8);

    private static ulong XorShift(ulong value, int bits) => value ^ (value >> bits);

    private static ulong Fold(ulong a, ulong b) => Math.BigMul(a, b, out var low) ^ low;

    private static ulong Avalanche(ulong value) => XorShift(XorShift(value, 37) * 0x165667919e3779f9, 32);
}
