using System.Security.Cryptography;
using System.Transactions;
using System.Xml.Linq;
using Microsoft.AspNetCore.DataProtection;
using Microsoft.AspNetCore.DataProtection.KeyManagement;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using TiKvActors.Client;

namespace TiKvActors.Akka.Tests;

[Collection(nameof(SharedCluster))]
public sealed class DataProtectionTests(SharedCluster shared)
{
    private readonly string _ring = $"{Guid.NewGuid()}";

    [Fact]
    public void Instances_that_both_find_the_ring_empty_use_the_first_key()
    {
        using var fast = NewInstance();
        var cookie = "";
        // A key is escrowed after the ring was read, and before the key is stored.
        var overtaking = new Escrow(() => cookie = fast.GetDataProtector("cookies").Protect("ada"));
        using var slow = NewInstance(protection => protection.AddKeyEscrowSink(overtaking));
        Assert.Equal(
            "bob",
            fast.GetDataProtector("cookies").Unprotect(slow.GetDataProtector("cookies").Protect("bob"))
        );
        Assert.Equal("ada", slow.GetDataProtector("cookies").Unprotect(cookie));
        Assert.Single(fast.GetRequiredService<IKeyManager>().GetAllKeys());
    }

    [Fact]
    public void Ring_keeps_concurrent_keys_for_different_periods_and_the_successor_of_revoked_keys()
    {
        using var instance = NewInstance();
        var keys = instance.GetRequiredService<IKeyManager>();
        var now = DateTimeOffset.UtcNow;
        Assert.Empty(keys.GetAllKeys());
        Parallel.For(0, 8, day => keys.CreateNewKey(now.AddDays(day), now.AddDays(90)));
        keys.RevokeAllKeys(DateTimeOffset.UtcNow);
        var successor = keys.CreateNewKey(DateTimeOffset.UtcNow, now.AddDays(90));
        Assert.Equal(9, keys.GetAllKeys().Count);
        Assert.Equal(successor.KeyId, keys.GetAllKeys().Single(key => !key.IsRevoked).KeyId);
    }

    [Fact]
    public async Task Ring_that_could_not_be_loaded_is_loaded_on_a_later_use()
    {
        using var instance = NewInstance(keyspace: "late");
        var protector = instance.GetDataProtector("cookies");
        Assert.Throws<CryptographicException>(() => protector.Protect("ada"));
        await shared.Cluster.Client.Admin.Keyspaces.CreateAsync("late");
        Assert.Equal("ada", protector.Unprotect(protector.Protect("ada")));
    }

    [Fact]
    public async Task Ring_survives_the_loss_of_either_of_its_keys()
    {
        var client = shared.Cluster.Client;
        var cookie = Protect("ada");
        await client.Transactions.RunAsync(transaction => transaction.DeleteAsync(_ring));
        Assert.Equal("ada", Unprotect(cookie));
        await client.Raw.DeleteAsync(_ring);
        Assert.Equal("ada", Unprotect(cookie));
    }

    [Fact]
    public async Task Ring_is_shared_with_instances_that_know_only_the_raw_key()
    {
        var client = shared.Cluster.Client;
        using var instance = NewInstance();
        var keys = instance.GetRequiredService<IKeyManager>();
        var now = DateTimeOffset.UtcNow;
        var ours = keys.CreateNewKey(now, now.AddDays(90)).KeyId;
        Assert.Contains($"{ours}", await client.Transactions.GetStringAsync(_ring));
        var raw = XElement.Parse((await client.Raw.GetStringAsync(_ring))!);
        var theirs = Guid.NewGuid();
        raw.Add(new XElement(Assert.Single(raw.Elements())));
        raw.Elements().Last().SetAttributeValue("id", theirs);
        await client.Raw.PutAsync(_ring, raw.ToString());

        Assert.Equal([ours, theirs], keys.GetAllKeys().Select(key => key.KeyId));
        await client.Raw.DeleteAsync(_ring);
        Assert.Equal([ours, theirs], keys.GetAllKeys().Select(key => key.KeyId));
    }

    [Fact]
    public void Ring_is_created_within_a_TransactionScope()
    {
        string cookie;
        using (new TransactionScope(TransactionScopeAsyncFlowOption.Enabled))
            cookie = Protect("ada");
        Assert.Equal("ada", Unprotect(cookie));
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Ring_works_in_a_cluster_without_transactions()
    {
        await using var cluster = await PlaygroundProcess.StartAsync("--ephemeral --stores 1 --api v1ttl");
        await using var instance = new ServiceCollection()
            .AddTikvClient(cluster.Endpoint)
            .AddDataProtection()
            .PersistKeysToTikv()
            .Services.BuildServiceProvider();
        var protector = instance.GetDataProtector("cookies");
        Assert.Equal("ada", protector.Unprotect(protector.Protect("ada")));
        Assert.Contains("<key ", await cluster.Client.Raw.GetStringAsync("data-protection/keys"));
    }

    [Fact]
    public void Application_keeps_the_name_that_it_has_set()
    {
        using var instance = NewInstance(protection => protection.SetApplicationName("shop"));
        var options = instance.GetRequiredService<IOptions<DataProtectionOptions>>().Value;
        Assert.Equal("shop", options.ApplicationDiscriminator);
    }

    private string Protect(string text)
    {
        using var instance = NewInstance();
        return instance.GetDataProtector("cookies").Protect(text);
    }

    private string Unprotect(string cookie)
    {
        using var instance = NewInstance();
        return instance.GetDataProtector("cookies").Unprotect(cookie);
    }

    private ServiceProvider NewInstance(Action<IDataProtectionBuilder>? configure = null, string? keyspace = null)
    {
        var protection = new ServiceCollection()
            .AddKeyedTikvClient("keys", shared.Cluster.ConnectionString, options => options.Keyspace = keyspace)
            .AddDataProtection();
        configure?.Invoke(protection);
        return protection.PersistKeysToTikv(_ring, clientName: "keys").Services.BuildServiceProvider();
    }

    private sealed class Escrow(Action onKey) : IKeyEscrowSink
    {
        public void Store(Guid keyId, XElement element) => onKey();
    }
}
