using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Apply;
using TiKvActors.Storage.Data;

namespace TiKvActors.Regions.Space;

/// <summary>
/// Keeps the last size scan of each region in the data engine. The region's MVCC statistics show what has changed
/// since, so that neither a restart nor a new leader has to read rows. The methods block on disk I/O.
/// </summary>
internal static class SavedSurveys
{
    /// <summary>Returns an upper bound of a region's size; null if it has no recent size scan.</summary>
    public static RangeSize? FindSize(DataEngine engine, Region region)
    {
        var section = new Section(region.Id, region.RegionEpoch.Version, region.StartKey, region.EndKey, isNew: false);
        Restore(engine, section);
        return section.HasChangedMuch ? null : section.MaxSize;
    }

    /// <summary>
    /// Restores a range's saved size scan and the changes since, if the MVCC statistics cover all of them.
    /// </summary>
    internal static void Restore(DataEngine engine, Section section)
    {
        if (engine.ReadSurvey(section.RegionId) is not { } saved || saved.Version != section.Version)
            return;
        var then = saved.Tally;
        var now = RegionTallies.Of(engine.ReadApplyState(section.RegionId));
        if (now.CountedSince != then.CountedSince)
            return;

        var survey = new RangeSurvey
        {
            Live = new RangeSize(saved.LiveBytes, saved.LiveRows),
            FileBytes = saved.FileBytes,
            GarbageBytes = saved.GarbageBytes,
            RowsOfPart = saved.RowsOfPart,
            FirstExpiry = saved.FirstExpiry,
            PartExpiry = saved.PartExpiry,
        };
        section.Surveyed(survey, then);
        var stored = new RangeSize(now.StoredBytes - then.StoredBytes, now.StoredRows - then.StoredRows);
        section.Written(new RowChanges(stored, now.DeletedRows - then.DeletedRows));
    }

    /// <summary>Saves the size scan of a region, without a sync: one that is lost is only repeated.</summary>
    internal static void Save(DataEngine engine, Section section)
    {
        if (section is not { Survey: { } survey, Tally: { } tally })
            return;
        var saved = new SavedSurvey
        {
            Version = section.Version,
            Tally = tally,
            LiveBytes = survey.Live.Bytes,
            LiveRows = survey.Live.Rows,
            FileBytes = survey.FileBytes,
            GarbageBytes = survey.GarbageBytes,
            RowsOfPart = survey.RowsOfPart,
            FirstExpiry = survey.FirstExpiry,
            PartExpiry = survey.PartExpiry,
        };
        using var batch = engine.NewBatch();
        batch.PutSurvey(section.RegionId, saved);
        engine.Write(batch);
    }
}
