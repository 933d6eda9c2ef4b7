using TiKvActors.Client.Transport;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tests.Matrix;

/// <summary>
/// Each scene has one trouble: broken connections, lost responses, late requests, region splits, other clients that
/// meet a commit's locks, or an unavailable PD or node. In each scene the caller cancels, or the deadline expires, at
/// every point at which the call reads the time, starts a timer or uses the transport. <see cref="Scene"/> checks what
/// must hold in any case.
/// </summary>
public class InterruptionMatrixTests
{
    private static readonly Dictionary<string, Scene.Spoiler> _troubles = new()
    {
        ["none"] = (_, _, _, _, _, _) => Pass,
        ["cut before the request left"] = (_, _, address, _, _, _) =>
            throw new NodeUnreachableException(address, "refused"),
        ["too much waits here"] = (_, _, address, _, _, _) =>
            throw new NodeUnreachableException(address, "busy", isBusy: true),
        ["never sent"] = async (_, _, _, _, _, attempt) => await Never(attempt).ConfigureAwait(false),
        ["cut after the request left"] = (scene, _, address, request, delivery, _) =>
        {
            scene.Leave(request, delivery);
            throw new NodeUnreachableException(address, "cut");
        },
        ["cut while the answer comes"] = (scene, _, address, request, delivery, _) =>
        {
            scene.Leave(request, delivery);
            scene.Execute(address, request);
            throw new NodeUnreachableException(address, "cut");
        },
        ["answer lost"] = async (scene, _, address, request, delivery, attempt) =>
        {
            scene.Leave(request, delivery);
            scene.Execute(address, request);
            return await Never(attempt).ConfigureAwait(false);
        },
        ["node silently gone"] = async (scene, _, _, request, delivery, attempt) =>
        {
            scene.Leave(request, delivery);
            return await Never(attempt).ConfigureAwait(false);
        },
        ["answer lost, region split"] = async (scene, _, address, request, delivery, attempt) =>
        {
            scene.Leave(request, delivery);
            scene.Execute(address, request);
            scene.Split();
            return await Never(attempt).ConfigureAwait(false);
        },
        ["not leader"] = (scene, _, _, request, delivery, _) =>
        {
            scene.Leave(request, delivery);
            return Task.FromResult<IRegionResponse?>(
                FakeCluster.Failed(request, RegionErrors.NotLeader(request.Context.RegionId, null))
            );
        },
        ["answer of another kind"] = (scene, _, address, request, delivery, _) =>
        {
            scene.Leave(request, delivery);
            scene.Execute(address, request);
            return Task.FromResult<IRegionResponse?>(
                request is RawGetKeyTTLRequest ? new RawGetResponse() : new RawGetKeyTTLResponse()
            );
        },
    };

    private static readonly Dictionary<string, Scene.Spoiler> _troublesOfCommits = new()
    {
        ["executed when all is over"] = async (scene, _, address, request, delivery, attempt) =>
        {
            scene.Leave(request, delivery);
            scene.Late.Add((address, request));
            return await Never(attempt).ConfigureAwait(false);
        },
        ["slow, and others meet the locks"] = (scene, _, address, request, delivery, _) =>
        {
            scene.Leave(request, delivery);
            scene.LetOthersRead();
            return Task.FromResult<IRegionResponse?>(scene.Execute(address, request));
        },
    };

    private static Task<IRegionResponse?> Pass => Task.FromResult<IRegionResponse?>(null);

    private static async Task<IRegionResponse?> Never(CancellationToken attempt)
    {
        await Scene.NeverAsync(attempt).ConfigureAwait(false);
        return null;
    }

    private static readonly Dictionary<string, Func<int, bool>> _times = new()
    {
        ["at first"] = number => number == 1,
        ["after a part"] = number => number == 2,
        ["always"] = _ => true,
    };

    public static TheoryData<string, string, string> Cases()
    {
        var cases = new TheoryData<string, string, string>();
        foreach (var operation in Operation.All.Append(Operation.PessimisticCommit).Where(o => o.Regions > 0))
        foreach (
            var trouble in _troubles.Keys.Concat(
                operation is { IsWrite: true, Transaction: not null } ? _troublesOfCommits.Keys : []
            )
        )
        foreach (var time in trouble == "none" ? ["always"] : _times.Keys.ToArray())
            cases.Add(operation.Name, trouble, time);
        return cases;
    }

    [Theory]
    [MemberData(nameof(Cases))]
    public void Call_gives_a_correct_result_when_a_fault_coincides_with_cancellation_or_the_deadline(
        string name,
        string trouble,
        string time
    )
    {
        var operation = Operation.Of(name);
        var points = Scene.Run(operation, Troubled(trouble, time)).Points;
        Assert.InRange(points, 3, 20_000);
        foreach (var point in Choose(points))
        {
            Scene.Run(operation, Troubled(trouble, time), cancelAt: point);
            Scene.Run(operation, Troubled(trouble, time), expireAt: point);
        }
    }

    [Theory]
    [MemberData(nameof(Operation.Every), MemberType = typeof(Operation))]
    public void Call_gives_a_correct_result_while_PD_is_unreachable_or_silent(string name)
    {
        var operation = Operation.Of(name);
        foreach (var silent in new[] { false, true })
        {
            foreach (var losses in new[] { 1, int.MaxValue })
            {
                var points = Run(0, 0);
                foreach (var point in Choose(points))
                {
                    Run(point, 0);
                    Run(0, point);
                }

                int Run(int cancelAt, int expireAt)
                {
                    var left = losses;
                    return Scene
                        .Run(
                            operation,
                            Troubled("none", "always"),
                            cancelAt,
                            expireAt,
                            async (address, _, attempt) =>
                            {
                                if (left-- <= 0)
                                    return null;
                                if (!silent)
                                    throw new NodeUnreachableException(address, "gone");
                                await Scene.NeverAsync(attempt).ConfigureAwait(false);
                                return null;
                            },
                            cold: true
                        )
                        .Points;
                }
            }
        }
    }

    [Fact]
    public void Batch_with_a_lost_response_is_undetermined_even_if_another_part_failed()
    {
        foreach (var name in new[] { "batch put", "batch delete" })
        {
            var scene = Scene.Run(Operation.Of(name), async (s, number, address, request, delivery, attempt) =>
            {
                s.Leave(request, delivery);
                if (number == 1)
                    return FakeCluster.Failed(request, RegionErrors.RaftEntryTooLarge(1, 9, 8));
                s.Execute(address, request);
                return await Never(attempt).ConfigureAwait(false);
            });
            Assert.IsAssignableFrom<UndeterminedException>(scene.Failure);
        }
    }

    [Fact]
    public void Compare_and_swap_succeeds_even_if_its_response_was_too_large()
    {
        var scene = Scene.Run(Operation.Of("compare-and-swap"), (s, _, address, request, delivery, _) =>
        {
            s.Leave(request, delivery);
            s.Execute(address, request);
            return Task.FromResult<IRegionResponse?>(
                new RawCASResponse { Succeed = true, Error = "the response of 9 bytes does not fit" }
            );
        });
        Assert.Null(scene.Failure);
    }

    /// <summary>
    /// Chooses the first 100 points, which are all points of an ordinary run, and up to 30 later ones of a run that
    /// retries until its deadline. The default tier takes every tenth of them, from a start that differs between the
    /// scenes.
    /// </summary>
    private static IEnumerable<int> Choose(int points) =>
        Enumerable
            .Range(1, Math.Min(points, 100))
            .Concat(Enumerable.Range(1, 30).Select(i => 100 + (points - 100) * i / 30).Where(p => p > 100).Distinct())
            .Where((_, index) => Tier.IsFull || (index + points) % 20 == 0);

    private static Scene.Spoiler Troubled(string trouble, string time)
    {
        var spoil = _troubles.GetValueOrDefault(trouble) ?? _troublesOfCommits[trouble];
        var applies = _times[time];
        return (scene, number, address, request, delivery, attempt) =>
            applies(number) ? spoil(scene, number, address, request, delivery, attempt) : Pass;
    }
}
