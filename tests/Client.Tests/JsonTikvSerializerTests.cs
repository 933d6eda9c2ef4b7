using System.Text.Json.Serialization;

namespace TiKvActors.Client.Tests;

public sealed partial class JsonTikvSerializerTests
{
    private readonly JsonTikvSerializer _generated = new(UserJson.Default);

    [Fact]
    public void Context_reads_and_writes_the_same_JSON_as_the_default()
    {
        var user = new User("Ada", Born: (1815, 12));
        var json = JsonTikvSerializer.Default.Serialize(user);
        Assert.Equal(json, _generated.Serialize(user));
        Assert.Equal(user, _generated.Deserialize<User>(json));
    }

    [Fact]
    public void Type_that_the_context_lacks_is_refused_with_the_remedy()
    {
        var refusal = Assert.Throws<NotSupportedException>(() => _generated.Serialize(Guid.Empty));
        Assert.Contains("System.Guid: list the type with [JsonSerializable]", refusal.Message);
    }

    [Fact]
    public void Value_of_the_type_object_is_written_with_its_own_properties() =>
        Assert.Equal("""{"age":36}"""u8, JsonTikvSerializer.Default.Serialize<object>(new { Age = 36 }));

    private sealed record User(string FullName, (int Year, int Month) Born);

    [JsonSerializable(typeof(User))]
    private sealed partial class UserJson : JsonSerializerContext;
}
