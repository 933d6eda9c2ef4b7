namespace TiKvActors.Actors.Tests.Harness;

/// <summary>Throws in the first thread that reaches a fail point on any of the nodes.</summary>
internal sealed class OneFailure
{
    private int _hits;

    public bool HasHappened => Volatile.Read(ref _hits) > 0;

    public static OneFailure At(string point, params IEnumerable<TestNode> nodes)
    {
        var failure = new OneFailure();
        foreach (var node in nodes)
            node.Tikv.FailPoints.Set(point, failure.Hit);
        return failure;
    }

    private void Hit()
    {
        if (Interlocked.Increment(ref _hits) == 1)
            throw new IOException("error made by a test");
    }
}
