using Google.Protobuf;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Regions.Monitoring;

/// <summary>How a request has ended, as one of a fixed set of names.</summary>
internal sealed class RequestResultLabel
{
    private static readonly List<RequestResultLabel> _all = [];

    private static readonly RequestResultLabel _ok = new("ok", isFailure: false);
    private static readonly RequestResultLabel _locked = new("locked", isFailure: false);
    private static readonly RequestResultLabel _writeConflict = new("write_conflict", isFailure: false);
    private static readonly RequestResultLabel _deadlock = new("deadlock", isFailure: false);
    private static readonly RequestResultLabel _alreadyExists = new("already_exist", isFailure: false);
    private static readonly RequestResultLabel _keyError = new("key_error", isFailure: false);
    private static readonly RequestResultLabel _refused = new("refused", isFailure: true);

    /// <summary>The results of region errors, by <see cref="RegionErrorKind"/>.</summary>
    private static readonly RequestResultLabel[] _regionErrors = Array.ConvertAll(
        Enum.GetValues<RegionErrorKind>(),
        kind => new RequestResultLabel(
            kind == RegionErrorKind.Unknown ? "region_error" : ToSnakeCase(kind.ToString()),
            isFailure: true
        )
    );

    private RequestResultLabel(string name, bool isFailure)
    {
        Name = name;
        IsFailure = isFailure;
        Index = _all.Count;
        _all.Add(this);
    }

    public static IReadOnlyList<RequestResultLabel> All => _all;

    public string Name { get; }

    /// <summary>
    /// True for region errors and refusals. Locks and conflicts are normal responses to a transaction.
    /// </summary>
    public bool IsFailure { get; }

    /// <summary>The position in <see cref="All"/>.</summary>
    public int Index { get; }

    /// <summary>Returns the result of a response. If several keys have errors, the first one decides.</summary>
    public static RequestResultLabel Of(IMessage response) =>
        response switch
        {
            IRegionResponse { RegionError: { } error } => _regionErrors[(int)error.Kind()],
            Protocol.Coprocessorpb.Response { Locked: not null } => _locked,
            IErrorTextResponse text => text.Error.Length == 0 ? _ok : _refused,
            IKeyErrorResponse { Error: { } error } => Of(error),
            IKeyErrorsResponse { Errors: [var error, ..] } => Of(error),
            IPairsResponse pairs => Of(pairs),
            _ => _ok,
        };

    private static RequestResultLabel Of(IPairsResponse response)
    {
        var rows = response.Rows;
        for (var i = 0; i < rows.Count; i++)
        {
            if (rows[i].Error is { } error)
                return Of(error);
        }

        return _ok;
    }

    private static RequestResultLabel Of(KeyError error) =>
        error switch
        {
            { Deadlock: not null } => _deadlock,
            { Locked: not null } => _locked,
            { Conflict: not null } => _writeConflict,
            { AlreadyExist: not null } => _alreadyExists,
            { Abort.Length: > 0 } => _refused,
            _ => _keyError,
        };

    private static string ToSnakeCase(string name)
    {
        var text = new System.Text.StringBuilder();
        foreach (var letter in name)
            text.Append(char.IsUpper(letter) && text.Length > 0 ? "_" : "").Append(char.ToLowerInvariant(letter));
        return text.ToString();
    }
}
