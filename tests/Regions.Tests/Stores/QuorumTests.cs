using TiKvActors.Regions.Stores;

namespace TiKvActors.Regions.Tests.Stores;

public sealed class QuorumTests
{
    [Fact]
    public void Lagging_voter_is_needed_beside_a_full_one_unless_it_is_full_too()
    {
        Assert.False(SurvivesLossOf(VoterCondition.Lagging));
        Assert.True(SurvivesLossOf(VoterCondition.Stuck));

        static bool SurvivesLossOf(VoterCondition lost) =>
            new Quorum<VoterCondition>([VoterCondition.Ready, VoterCondition.Full, lost], [], voter => voter).Survives([
                lost,
            ]);
    }
}
