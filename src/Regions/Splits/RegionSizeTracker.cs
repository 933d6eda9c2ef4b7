using TiKvActors.Protocol;
using TiKvActors.Storage.Data;

namespace TiKvActors.Regions.Splits;

/// <summary>What a leader needs to know about the size of its region.</summary>
internal enum SizeCheckKind
{
    None,

    /// <summary>An estimate from the store's last size scan, or else from a few rows.</summary>
    Estimate,

    /// <summary>The keys at which to split the region. All rows have to be read for that.</summary>
    Search,
}

/// <summary>
/// Tracks the size of a region that this store leads, and decides when to measure the region. Between two measurements
/// it adds the size of all written rows. Overwritten rows then count twice, so the region can be smaller than this
/// size, but not larger, apart from the error of the last estimate. The region is searched for split keys only if this
/// size is above a limit. Has no clock and reads nothing.
/// </summary>
/// <param name="ownLimits">The store's limits, which hold unless PD asks for lower ones.</param>
internal sealed class RegionSizeTracker(RegionLimits ownLimits)
{
    /// <summary>
    /// After a search that has found the region small enough, it has to grow by this fraction of the split size before
    /// the next one.
    /// </summary>
    private const int SearchesPerSize = 4;

    /// <summary>A new estimate shows what was deleted while the store hasn't counted the region's rows.</summary>
    public static readonly TimeSpan EstimateInterval = TimeSpan.FromMinutes(10);

    private static readonly TimeSpan _minRetryPause = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan _maxRetryPause = TimeSpan.FromMinutes(10);

    private RangeSize _grown;
    private RangeSize _grownAtMeasurement;
    private RangeSize _grownAtSearch;
    private bool _hasSearched;
    private RegionLimits _searchedLimits;
    private SizeCheckKind _running;
    private TimeSpan _measuredAt;
    private TimeSpan _searchAgainAt;
    private TimeSpan _retryPause = _minRetryPause;
    private RegionLimits? _requestedLimits;

    /// <summary>The size at which the region is split.</summary>
    public RegionLimits Limits => _requestedLimits ?? ownLimits;

    /// <summary>The estimated size; 0 until the region was measured.</summary>
    public RangeSize Size { get; private set; }

    public bool IsKnown { get; private set; }

    /// <summary>Whether entries were applied since the last measurement began.</summary>
    public bool HasChanged { get; private set; }

    public bool IsEstimateDue => !IsKnown && _running == SizeCheckKind.None;

    /// <summary>
    /// Whether the region is too large, and no search has shown since that it needs no split or cannot be split.
    /// </summary>
    public bool IsSplitDue =>
        IsTooLarge(Size)
        && (
            !_hasSearched
            || _searchedLimits != Limits
            || IsTooLarge(
                new RangeSize(
                    SearchesPerSize * (_grown.Bytes - _grownAtSearch.Bytes),
                    SearchesPerSize * (_grown.Rows - _grownAtSearch.Rows)
                )
            )
        );

    /// <summary>
    /// The write pressure from an overdue split: from 0 at twice the store's own split size to 1 at 1 GiB more. A split
    /// that PD asks for is never urgent.
    /// </summary>
    public double SplitPressure =>
        IsSplitDue ? Math.Clamp((Size.Bytes - (2.0 * ownLimits.Bytes)) / (1 << 30), 0, 1) : 0;

    /// <summary>Discards the size: the peer has become the leader, or the region's range may have changed.</summary>
    public void Reset()
    {
        Size = default;
        IsKnown = _hasSearched = false;
        _running = SizeCheckKind.None;
        _searchAgainAt = default;
        _retryPause = _minRetryPause;
        _requestedLimits = null;
    }

    /// <summary>Uses the limits that PD has asked for, until the next <see cref="Reset"/>.</summary>
    public void SplitAt(RegionLimits limits) => _requestedLimits = limits.AtMost(ownLimits);

    /// <param name="stored">The rows that were put.</param>
    public void Written(RangeSize stored)
    {
        HasChanged = true;
        _grown += stored;
        if (IsKnown)
            Size += stored;
    }

    /// <summary>
    /// Records that the region has at most this size. An estimate that is in progress can't raise it again.
    /// </summary>
    public void LowerTo(RangeSize size)
    {
        Size = IsKnown ? Min(Size, size) : size;
        IsKnown = true;
    }

    private static RangeSize Min(RangeSize left, RangeSize right) =>
        new(Math.Min(left.Bytes, right.Bytes), Math.Min(left.Rows, right.Rows));

    /// <summary>Returns the measurement to begin now. <see cref="Measured"/> follows.</summary>
    public SizeCheckKind Next(TimeSpan now)
    {
        if (_running != SizeCheckKind.None)
            return SizeCheckKind.None;
        if (!IsKnown)
            _running = SizeCheckKind.Estimate;
        else if (IsSplitDue && now >= _searchAgainAt)
            _running = SizeCheckKind.Search;
        else if (HasChanged && now - _measuredAt >= EstimateInterval)
            _running = SizeCheckKind.Estimate;
        if (_running == SizeCheckKind.Search)
        {
            _hasSearched = false;
            _searchedLimits = Limits;
        }

        if (_running != SizeCheckKind.None)
        {
            HasChanged = false;
            _measuredAt = now;
            _grownAtMeasurement = _grown;
        }

        return _running;
    }

    private bool IsTooLarge(RangeSize size) => Limits.AreReachedBy(size.Bytes, size.Rows);

    public void Measured(SplitCheckResult result, TimeSpan now)
    {
        var wasSearch = _running == SizeCheckKind.Search;
        _running = SizeCheckKind.None;
        var grownSince = _grown - _grownAtMeasurement;
        var size = result.Size + grownSince;
        // An estimate counts overwritten rows, too, until RocksDB has removed them. So it never raises a size that is
        // known.
        Size = IsKnown && !result.IsExact ? Min(Size, size) : size;
        IsKnown = true;
        if (!wasSearch)
            return;
        _hasSearched = result is { IsExact: true, SplitKeys.Count: 0 };
        _grownAtSearch = _grownAtMeasurement;
        if (_hasSearched)
            return;
        // A split calls Reset. If the split fails, or the store could only estimate the size, the search has to be
        // repeated.
        _searchAgainAt = now + _retryPause;
        _retryPause = _retryPause * 2 < _maxRetryPause ? _retryPause * 2 : _maxRetryPause;
    }
}
