using System.Net;
using System.Text.Json.Nodes;
using Google.Protobuf;
using Grpc.Core;
using Grpc.Net.Client;
using TiKvActors.Protocol.Etcdserverpb;
using TiKvActors.Protocol.ImportSstpb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.ResourceManagerpb;

namespace TiKvActors.Conformance;

/// <summary>Sends PD the requests that TiDB sends, without a TiDB.</summary>
[Trait("Tier", "Full")]
public sealed class TidbPdTests
{
    [Fact]
    public async Task PD_answers_what_TiDB_needs_and_refuses_what_it_lacks()
    {
        await using var playground = await PlaygroundProcess.StartAsync(
            $"--ephemeral --api v1 {PlaygroundProcess.NoSchedulers}"
        );
        using var http = new HttpClient { BaseAddress = new Uri($"http://{playground.Endpoint}/pd/api/v1/") };
        Assert.True((long)(await PageAsync("GET", "status"))["start_timestamp"]! > 0);
        await PageAsync(
            "POST",
            "operators",
            $$"""
            {"name":"split-region","region_id":{{(await PageAsync("GET", "region/key/t"))[
                "id"
            ]}},"policy":"usekey","keys":["740001"]}
            """
        );
        await Eventually.TrueAsync(
            async () => (int)(await PageAsync("GET", "stats/region?start_key=t%00"))["count"]! == 2,
            "a split"
        );
        Assert.Equal("740001", (string?)(await PageAsync("GET", "region/key/t%00%00%FF"))["end_key"]);
        Assert.Equal("740001", (string?)(await PageAsync("GET", "region/key/t%00%01"))["start_key"]);
        Assert.Equal("REPLICATED", (string?)await PageAsync("GET", "regions/replicated?startKey=74&endKey=75"));

        const string Bundles = "config/placement-rule?partial=true",
            Labels = "config/region-label/rules";
        Assert.Empty((await PageAsync("GET", $"{Labels}/ids", """["schema/test/t"]""")).AsArray());
        var pause = """
            {"id":"index","index":0,"labels":[{"key":"schedule","value":"deny","ttl":"5m0s"}],
            "rule_type":"key-range","data":[{"start_key":"74","end_key":"75"}]}
            """;
        await PageAsync("POST", "config/region-label/rule", pause);
        var attribute = pause.Replace("schedule", "merge_option");
        await PageAsync("POST", "config/region-label/rule", attribute, HttpStatusCode.BadRequest);
        await PageAsync("PATCH", Labels, """{"sets":[],"deletes":["schema/test/t","index"]}""");
        await PageAsync(
            "POST",
            Bundles,
            """[{"group_id":"TiDB_DDL_9","group_index":0,"group_override":false,"rules":null}]"""
        );
        await PageAsync(
            "POST",
            "config/rules/batch",
            """[{"group_id":"tiflash","id":"table-9-r","index":120,"action":"del"}]"""
        );
        await PageAsync("PATCH", Labels, """{"sets":[{"id":"schema/test/t"}]}""", HttpStatusCode.BadRequest);
        await PageAsync(
            "POST",
            Bundles,
            """[{"group_id":"TiDB_DDL_9","rules":[{"count":5}]}]""",
            HttpStatusCode.BadRequest
        );

        using var channel = GrpcChannel.ForAddress($"http://{playground.Endpoint}");
        Assert.Equal(0ul, (await new PD.PDClient(channel).GetExternalTimestampAsync(new())).Timestamp);
        var backup = new UpdateServiceGCSafePointRequest
        {
            Header = new() { ClusterId = (await new PD.PDClient(channel).GetMembersAsync(new())).Header.ClusterId },
            ServiceId = ByteString.CopyFromUtf8($"br-{Guid.NewGuid()}"),
            TTL = 60,
        };
        var refusal = (await new PD.PDClient(channel).UpdateServiceGCSafePointAsync(backup)).Header.Error;
        Assert.Contains("BACKUP and RESTORE are not supported", refusal.Message);
        var unknown = await Assert.ThrowsAsync<RpcException>(async () =>
            await new ImportSST.ImportSSTClient(channel).SwitchModeAsync(new())
        );
        Assert.Equal("/import_sstpb.ImportSST/SwitchMode is not supported", unknown.Status.Detail);
        var groups = new ResourceManager.ResourceManagerClient(channel);
        var group = Assert.Single((await groups.ListResourceGroupsAsync(new())).Groups);
        Assert.Equal(group, (await groups.GetResourceGroupAsync(new() { ResourceGroupName = "default" })).Group);
        Assert.NotNull((await groups.AddResourceGroupAsync(new() { Group = new() { Name = "batch" } })).Error);
        using var tokens = groups.AcquireTokenBuckets();
        await tokens.RequestStream.WriteAsync(
            new() { Requests = { new TokenBucketRequest { ResourceGroupName = "default" } } }
        );
        Assert.True(await tokens.ResponseStream.MoveNext());
        Assert.Equal(
            -1,
            tokens.ResponseStream.Current.Responses[0].GrantedRUTokens[0].GrantedTokens.Settings.BurstLimit
        );

        async Task<JsonNode> PageAsync(
            string method,
            string path,
            string body = "",
            HttpStatusCode status = HttpStatusCode.OK
        )
        {
            using var response = await http.SendAsync(
                new(new HttpMethod(method), path) { Content = new StringContent(body) }
            );
            var text = await response.Content.ReadAsStringAsync();
            Assert.True(response.StatusCode == status, $"{method} {path}: {response.StatusCode} {text}");
            return JsonNode.Parse(text)!;
        }
    }

    [Fact]
    public async Task PD_leaves_garbage_collection_to_TiDB_until_its_keys_are_deleted()
    {
        await using var playground = await PlaygroundProcess.StartAsync(
            $"--ephemeral --api v1 {PlaygroundProcess.NoSchedulers}"
        );
        using var channel = GrpcChannel.ForAddress($"http://{playground.Endpoint}");
        var pd = new PD.PDClient(channel);
        var kv = new KV.KVClient(channel);
        var key = ByteString.CopyFromUtf8("/tidb/ddl/global_schema_version");
        var header = new RequestHeader { ClusterId = (await kv.PutAsync(new() { Key = key })).Header.ClusterId };

        Assert.Equal(0ul, (await pd.GetGCStateAsync(new() { Header = header })).LifeTimeMillis);
        await pd.SetGCBarrierAsync(
            new()
            {
                Header = header,
                BarrierId = "backup",
                BarrierTs = 500,
                TtlSeconds = 600,
            }
        );
        Assert.Equal(
            500ul,
            (await pd.UpdateGCSafePointAsync(new() { Header = header, SafePoint = 1000 })).NewSafePoint
        );

        await kv.DeleteRangeAsync(new() { Key = key });
        Assert.Equal(600_000ul, (await pd.GetGCStateAsync(new() { Header = header })).LifeTimeMillis);
    }
}
