using System.Diagnostics;

namespace TiKvActors.Support;

/// <summary>
/// Runs a decoder on randomly damaged inputs, for one second or for TKV_FUZZ_SECONDS. TKV_SEED selects other random
/// numbers. The test fails if the decoder throws an exception, or allocates far more memory than the input has bytes.
/// The caller catches the exceptions that the decoder documents.
/// </summary>
internal static class Fuzz
{
    private const int FewestRuns = 2_000;

    public static int Seed { get; } =
        int.Parse(
            Environment.GetEnvironmentVariable("TKV_SEED") ?? "1",
            System.Globalization.CultureInfo.InvariantCulture
        );

    public static TimeSpan Time { get; } =
        TimeSpan.FromSeconds(
            int.Parse(
                Environment.GetEnvironmentVariable("TKV_FUZZ_SECONDS") ?? "1",
                System.Globalization.CultureInfo.InvariantCulture
            )
        );

    /// <param name="overhead">The number of bytes that one run may allocate for any input.</param>
    /// <param name="perByte">
    /// The number of bytes that one run may allocate in addition, for each byte of its input.
    /// </param>
    public static void Run(
        Random random,
        IReadOnlyList<byte[]> corpus,
        Action<byte[]> decode,
        int overhead = 64 * 1024,
        int perByte = 64
    )
    {
        var mutations = new Mutations(random, corpus);
        foreach (var bytes in corpus)
            decode(bytes);
        var watch = Stopwatch.StartNew();
        var runs = 0;
        for (; runs < FewestRuns || watch.Elapsed < Time; runs++)
        {
            var bytes = mutations.Next();
            var before = GC.GetAllocatedBytesForCurrentThread();
            try
            {
                decode(bytes);
            }
            catch (Exception e)
            {
                throw new InvalidOperationException(
                    $"run {runs} of seed {Seed}, bytes {Convert.ToHexString(bytes)}",
                    e
                );
            }

            var allocated = GC.GetAllocatedBytesForCurrentThread() - before;
            Assert.True(
                allocated <= overhead + (long)perByte * bytes.Length,
                $"run {runs} of seed {Seed}: {allocated} bytes allocated for {Convert.ToHexString(bytes)}"
            );
        }

        Console.WriteLine($"{runs} mutations of {corpus.Count} inputs, seed {Seed}");
    }
}
