namespace TiKvActors.Stress.Resources;

/// <summary>A figure that must level off under a steady load.</summary>
/// <param name="Name">The name, with the unit.</param>
/// <param name="AllowedGrowth">The highest ratio of the mean of a run's last third to that of its middle third.</param>
internal sealed record Resource(string Name, double AllowedGrowth = 1.1)
{
    /// <summary>A process's resident memory.</summary>
    public static Resource Memory { get; } = new("memory MiB");

    public static Resource Descriptors { get; } = new("descriptors");

    public static Resource Threads { get; } = new("threads");

    /// <summary>The files of all stores together.</summary>
    public static Resource Disks { get; } = new("disks MiB");

    public static double Mebibytes(double bytes) => bytes / (1 << 20);
}
