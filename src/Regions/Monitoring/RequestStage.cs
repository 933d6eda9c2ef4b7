namespace TiKvActors.Regions.Monitoring;

/// <summary>What a request does or waits for, in the order in which requests usually pass the stages.</summary>
internal enum RequestStage
{
    /// <summary>Waits in the mailboxes of the gateway and of the region's peer.</summary>
    Queue,

    /// <summary>Waits for the responses to its parts, because it names no region.</summary>
    Route,

    /// <summary>Waits for the end of an election or of a leadership transfer.</summary>
    LeaderWait,

    /// <summary>Waits because its region or store is behind with earlier writes.</summary>
    Throttle,

    /// <summary>Waits for other writes to its keys.</summary>
    Latch,

    /// <summary>Waits until the leadership is confirmed, by the lease or by a majority.</summary>
    ReadIndex,

    /// <summary>Waits until the earlier writes are applied.</summary>
    ApplyWait,

    /// <summary>Waits for a thread that reads.</summary>
    ReaderWait,

    /// <summary>Reads the data engine.</summary>
    Read,

    /// <summary>Waits until a new leader has got a timestamp from PD.</summary>
    TimestampWait,

    /// <summary>Waits for the lock of another transaction.</summary>
    LockWait,

    /// <summary>Waits until it is in a log entry, and the peer's previous write to the journal has ended.</summary>
    Propose,

    /// <summary>Waits until the leader's journal has synced its entry.</summary>
    Persist,

    /// <summary>Waits until a majority has its entry.</summary>
    Commit,

    /// <summary>Waits until its entry is written to the data engine.</summary>
    Apply,
}

/// <summary>Names the stages for metrics, spans and the slow log.</summary>
internal static class RequestStages
{
    public const int Count = (int)RequestStage.Apply + 1;

    private static readonly string[] _names =
    [
        "queue",
        "route",
        "leader_wait",
        "throttle",
        "latch",
        "read_index",
        "apply_wait",
        "reader_wait",
        "read",
        "timestamp_wait",
        "lock_wait",
        "propose",
        "persist",
        "commit",
        "apply",
    ];

    public static string Name(this RequestStage stage) => _names[(int)stage];
}
