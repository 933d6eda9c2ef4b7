using TiKvActors.Protocol;
using TiKvActors.Storage.Journal;

namespace TiKvActors.Storage.Tests;

/// <summary>
/// Simulates two nodes that write, crash and restart, while their reports are lost, repeated and reordered.
/// </summary>
public sealed class LostWriteDetectorTests
{
    private const int Seeds = 500;

    [Fact]
    public void Node_that_has_lost_nothing_is_never_accused()
    {
        for (var seed = 1; seed <= Seeds; seed++)
            Run(new Random(seed));
    }

    [Fact]
    public void Node_that_has_lost_a_recorded_write_learns_of_it_however_often_it_has_restarted_and_reported()
    {
        for (var seed = 1; seed <= Seeds; seed++)
        {
            var random = new Random(seed);
            var (node, detector) = Run(random);
            var older = node.Copy();
            for (var restarts = random.Next(3); restarts > 0; restarts--)
                node.Restart();
            node.Write();
            Assert.True(node.Accept(detector.Report()) && detector.Accept(node.Report()));
            detector.Save();

            for (var restarts = 1 + random.Next(3); restarts > 0; restarts--)
            {
                older.Restart();
                for (var writes = random.Next(10); writes > 0; writes--)
                    older.Write();
                if (random.Next(2) == 0)
                    detector.Restart();
                Assert.True(detector.Accept(older.Report()), $"seed {seed}");
            }

            Assert.False(older.Accept(detector.Report()), $"seed {seed}");
        }
    }

    [Fact]
    public void Copy_that_runs_beside_the_original_does_not_get_the_original_accused()
    {
        var (node, detector) = Run(new Random(1));
        var copy = node.Copy();
        copy.Restart();
        for (var i = 0; i < 3; i++)
        {
            copy.Write();
            Assert.True(
                detector.Accept(copy.Report()) && node.Accept(detector.Report()) && detector.Accept(node.Report())
            );
        }
    }

    private static (Node, Node) Run(Random random)
    {
        Node[] nodes = [new(random), new(random)];
        List<JournalReport>[] sent =
        [
            [],
            [],
        ];
        for (var step = 0; step < 100; step++)
        {
            var i = random.Next(2);
            switch (random.Next(10))
            {
                case 0:
                    nodes[i].Restart();
                    break;
                case 1:
                    nodes[i].Save();
                    break;
                case 2 or 3:
                    nodes[i].Write();
                    break;
                case 4 or 5 or 6:
                    sent[i].Add(nodes[i].Report());
                    break;
                case var _ when sent[i].Count > 0:
                    Assert.True(nodes[1 - i].Accept(sent[i][^(1 + random.Next(Math.Min(sent[i].Count, 5)))]));
                    break;
            }
        }

        return (nodes[0], nodes[1]);
    }

    private sealed class Node
    {
        private const string Other = "the other node";

        private readonly Random _random;
        private List<JournalPosition> _firstWrites = [];
        private ulong _lastWrite;
        private ObservedPositions _saved = new();
        private JournalIncarnations _history = null!;
        private LostWriteDetector _lostWriteDetector = null!;

        public Node(Random random)
        {
            _random = random;
            Restart();
        }

        public void Restart()
        {
            _firstWrites =
            [
                .. _firstWrites,
                new() { Incarnation = (ulong)_random.NextInt64(1, long.MaxValue), Number = ++_lastWrite },
            ];
            _history = new JournalIncarnations(_firstWrites);
            _lostWriteDetector = new LostWriteDetector(_history, _saved);
        }

        public void Write() => _history.Advance(++_lastWrite);

        public void Save() => _saved = _lostWriteDetector.ToSaved();

        /// <summary>Returns a node on a copy of the directory. It has to be restarted before it is used.</summary>
        public Node Copy() => (Node)MemberwiseClone();

        public JournalReport Report() => _lostWriteDetector.ReportFor(Other);

        public bool Accept(JournalReport report) => _lostWriteDetector.Accept(Other, report);
    }
}
