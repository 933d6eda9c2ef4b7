namespace TiKvActors.Simulation.Stores;

/// <summary>The kinds of faults in a run. Probabilities are per message; weights are relative.</summary>
internal sealed record StoreProfile
{
    public required string Name { get; init; }
    public double Drop { get; init; } = 0.01;
    public double Duplicate { get; init; } = 0.01;
    public double Straggle { get; init; } = 0.01;

    /// <summary>
    /// Whether the profile is used only when it is asked for by name. Profiles that were added later need this, because
    /// seeds without a name would otherwise change their profile.
    /// </summary>
    public bool NeedsName { get; init; }

    /// <summary>Mean time between two faults, in election timeouts.</summary>
    public double FaultInterval { get; init; } = 0.8;
    public double CrashWeight { get; init; } = 3;
    public double PointWeight { get; init; } = 6;
    public double PauseWeight { get; init; } = 1;
    public double PartitionWeight { get; init; } = 2;
    public double LeaseWeight { get; init; } = 1;
    public double TransferWeight { get; init; } = 1;
    public double SplitWeight { get; init; } = 2;
    public double MembershipWeight { get; init; } = 3;

    /// <summary>If this is 0, the run has no faults at the fail points of merges either.</summary>
    public double MergeWeight { get; init; }
    public double DiskWeight { get; init; } = 1;
    public double FullDiskWeight { get; init; }
    public double QuietWeight { get; init; } = 1;
    public double GetShare { get; init; } = 0.35;

    /// <summary>Mean pause between two operations of a client, in election timeouts.</summary>
    public double ThinkTime { get; init; } = 0.4;

    /// <summary>The number of bank clients, and also the number of history clients.</summary>
    public int TransactionPairs { get; init; }

    /// <summary>Whether most transactions queue for locks in force-lock mode, so that commits hand them over.</summary>
    public bool HasHotKeys { get; init; }

    /// <summary>The level of the <see cref="SerializableClient"/>s; null if the run has none.</summary>
    public TiKvActors.Client.TransactionIsolation? Isolation { get; init; }

    /// <summary>Regions with more data than this split automatically; 0 turns that off.</summary>
    public int SplitBytes { get; init; }

    /// <summary>The size of unapplied entries at which a store counts as overloaded.</summary>
    public long BacklogBytes { get; init; } = long.MaxValue;

    /// <summary>Whether the run has an <see cref="ImportRun"/>.</summary>
    public bool HasImports { get; init; }

    /// <summary>Whether the run has an <see cref="IngestionRun"/>.</summary>
    public bool HasIngestions { get; init; }

    /// <summary>Whether the run has a <see cref="WatchRun"/>.</summary>
    public bool HasWatchers { get; init; }

    /// <summary>Whether the faults are followed by a <see cref="SlowDiskRun"/>.</summary>
    public bool HasSlowDisks { get; init; }

    public bool HasFeeds => HasWatchers || HasIngestions;

    /// <summary>Whether the stores are in <see cref="SimSites"/>, along which the network is partitioned.</summary>
    public bool HasSites { get; init; }

    /// <summary>Whether the stores use <see cref="SimLinks"/>, and the run has a <see cref="NarrowLinkRun"/>.</summary>
    public bool HasLinks { get; init; }

    public static readonly IReadOnlyList<StoreProfile> All =
    [
        new() { Name = "stores" },
        new()
        {
            Name = "stores-leases",
            GetShare = 0.5,
            LeaseWeight = 6,
            PauseWeight = 4,
            TransferWeight = 4,
            SplitWeight = 0.5,
            MembershipWeight = 0.5,
            PointWeight = 1,
            ThinkTime = 0.2,
        },
        new()
        {
            Name = "stores-idle",
            QuietWeight = 6,
            FaultInterval = 2,
            MembershipWeight = 1,
            PointWeight = 2,
            TransferWeight = 2,
        },
        new()
        {
            Name = "stores-splits",
            SplitWeight = 8,
            MembershipWeight = 2,
            FaultInterval = 0.6,
        },
        new()
        {
            Name = "stores-snapshots",
            PartitionWeight = 5,
            MembershipWeight = 6,
            FaultInterval = 0.6,
            SplitWeight = 3,
        },
        new()
        {
            Name = "stores-transactions",
            TransactionPairs = 2,
            TransferWeight = 3,
            SplitWeight = 3,
            MembershipWeight = 1,
            ThinkTime = 1,
        },
        new()
        {
            Name = "stores-points",
            PointWeight = 20,
            FaultInterval = 0.5,
            MembershipWeight = 6,
            SplitWeight = 3,
        },
        new()
        {
            Name = "stores-sizes",
            NeedsName = true,
            SplitBytes = 60,
            SplitWeight = 1,
            GetShare = 0.2,
        },
        new()
        {
            Name = "stores-slow-disks",
            NeedsName = true,
            HasSlowDisks = true,
            DiskWeight = 8,
            MembershipWeight = 1,
        },
        new()
        {
            Name = "stores-overload",
            NeedsName = true,
            BacklogBytes = 200,
            TransactionPairs = 1,
            GetShare = 0.2,
        },
        new()
        {
            Name = "stores-links",
            NeedsName = true,
            HasLinks = true,
            Drop = 0.003,
            Duplicate = 0.003,
            Straggle = 0.003,
            GetShare = 0.2,
            SplitWeight = 6,
            PointWeight = 2,
            FaultInterval = 1.5,
        },
        new()
        {
            Name = "stores-sites",
            NeedsName = true,
            HasSites = true,
            PartitionWeight = 4,
            MembershipWeight = 6,
            TransactionPairs = 1,
        },
    ];

    /// <summary>
    /// The profiles in which regions also merge. They have their own list, so that the seeds of the other profiles
    /// still mean the same runs.
    /// </summary>
    public static readonly IReadOnlyList<StoreProfile> Merges =
    [
        new()
        {
            Name = "merges",
            MergeWeight = 6,
            SplitWeight = 6,
            MembershipWeight = 1,
            FaultInterval = 0.6,
        },
        new()
        {
            Name = "merges-transactions",
            MergeWeight = 6,
            SplitWeight = 6,
            MembershipWeight = 0.5,
            TransferWeight = 3,
            TransactionPairs = 2,
            ThinkTime = 1,
        },
        new()
        {
            Name = "merges-members",
            MergeWeight = 6,
            SplitWeight = 5,
            MembershipWeight = 4,
            PartitionWeight = 4,
            FaultInterval = 0.6,
        },
        new()
        {
            Name = "merges-points",
            MergeWeight = 6,
            SplitWeight = 6,
            PointWeight = 16,
            MembershipWeight = 1,
            FaultInterval = 0.5,
        },
        new()
        {
            Name = "merges-leases",
            MergeWeight = 6,
            SplitWeight = 6,
            GetShare = 0.5,
            LeaseWeight = 5,
            PauseWeight = 4,
            TransferWeight = 4,
            MembershipWeight = 0.5,
            ThinkTime = 0.2,
        },
        new()
        {
            Name = "merges-imports",
            NeedsName = true,
            HasImports = true,
            MergeWeight = 8,
            FaultInterval = 0.6,
            ThinkTime = 4,
        },
        new()
        {
            Name = "merges-full-disks",
            NeedsName = true,
            HasImports = true,
            FullDiskWeight = 10,
            MergeWeight = 4,
            SplitWeight = 4,
            CrashWeight = 1,
            PointWeight = 2,
        },
        new()
        {
            Name = "merges-ingestions",
            NeedsName = true,
            HasIngestions = true,
            MergeWeight = 6,
            TransferWeight = 3,
            FaultInterval = 1.5,
            ThinkTime = 4,
        },
        new()
        {
            Name = "merges-serializable",
            NeedsName = true,
            Isolation = TiKvActors.Client.TransactionIsolation.Serializable,
            MergeWeight = 6,
            SplitWeight = 8,
            TransferWeight = 3,
            MembershipWeight = 0.5,
            PointWeight = 3,
            FaultInterval = 2,
            ThinkTime = 1,
        },
        new()
        {
            Name = "merges-hot-keys",
            NeedsName = true,
            HasHotKeys = true,
            TransactionPairs = 4,
            MergeWeight = 3,
            SplitWeight = 3,
            TransferWeight = 3,
            MembershipWeight = 1,
            ThinkTime = 0.3,
        },
        new()
        {
            Name = "merges-sites",
            NeedsName = true,
            HasSites = true,
            MergeWeight = 6,
            SplitWeight = 5,
            PartitionWeight = 4,
        },
        new()
        {
            Name = "merges-watches",
            NeedsName = true,
            HasWatchers = true,
            TransactionPairs = 2,
            MergeWeight = 6,
            SplitWeight = 6,
            TransferWeight = 3,
            PointWeight = 3,
            FaultInterval = 1.5,
            ThinkTime = 1,
        },
    ];

    /// <summary>
    /// Returns the profile with this name. Without a name, the seeds take the profiles in turn, so that a range of
    /// seeds covers them all.
    /// </summary>
    public static StoreProfile For(int seed, string? name, IReadOnlyList<StoreProfile> of)
    {
        if (name is not null)
            return of.First(p => p.Name == name);
        var drawn = of.Where(p => !p.NeedsName).ToList();
        return drawn[(int)((uint)seed % (uint)drawn.Count)];
    }
}
