using TiKvActors.Protocol;

namespace TiKvActors.Backup.Tests;

public sealed class DivergedHistoriesTests
{
    /// <summary>Clusters restart, are copied and write in any order. The model knows the past of each one.</summary>
    [Fact]
    public void Marks_show_exactly_which_histories_have_diverged()
    {
        for (var seed = 0; seed < 300; seed++)
        {
            var random = new Random(seed);
            List<(Timeline Timeline, HashSet<string> Past)> clusters = [(new() { Eras = { new Era { Id = 1 } } }, [])];
            var points = new List<BackupHistoryPosition>();
            var continued = new HashSet<string>();
            for (var step = 2ul; step < 30; step++)
            {
                var (timeline, past) = clusters[random.Next(clusters.Count)];
                switch (random.Next(8))
                {
                    case 0:
                        clusters.Add((new(timeline) { Eras = { new Era { Id = step } } }, [.. past]));
                        break;
                    case 1:
                        timeline.Eras.Add(new Era { Id = step });
                        break;
                    default:
                        timeline.Eras[^1].Marks++;
                        var point = new BackupHistoryPosition($"{step}", 1, step, timeline.LastMark, timeline.Clone());
                        points.Insert(random.Next(points.Count + 1), point);
                        continued.UnionWith(past);
                        past.Add(point.Name);
                        break;
                }

                Assert.Equal(points.Where(p => !past.Contains(p.Name)), points.Where(p => p.IsOutside(1, timeline)));
                Assert.Equal(points.Where(p => !continued.Contains(p.Name)), DivergedHistories.FindEnds(points));
            }
        }
    }

    [Theory]
    [InlineData(1ul, 1, true)]
    [InlineData(2ul, 1, false)]
    [InlineData(1ul, Timeline.MaxEras, false)]
    public void Unknown_era_is_another_history_unless_it_is_forgotten_or_of_another_cluster(
        ulong clusterId,
        int eras,
        bool isOutside
    )
    {
        var timeline = new Timeline { Eras = { Enumerable.Repeat(new Era { Id = 7, PreviousEnd = 100 }, eras) } };
        var point = new BackupHistoryPosition("old", clusterId, 10, new TimelineMark(5, 1), null);
        Assert.Equal(isOutside, point.IsOutside(1, timeline));
    }
}
