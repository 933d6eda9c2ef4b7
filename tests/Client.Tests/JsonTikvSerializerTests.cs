using System.Text.Json;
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

    [Fact]
    public void Keys_and_cursors_are_stored_as_strings()
    {
        var bookmark = new Bookmark(new TupleKey("a", 1), "key", WatchCursor.At(7));
        var json = """{"tuple":"AmEAFQE=","bytes":"a2V5","cursor":"7.0.0"}""".B();
        foreach (var serializer in new[] { JsonTikvSerializer.Default, _generated })
        {
            Assert.Equal(json, serializer.Serialize(bookmark));
            Assert.Equal(bookmark, serializer.Deserialize<Bookmark>(json));
        }
    }

    [Theory]
    [InlineData("""{"tuple":{"count":3}}""")]
    [InlineData("""{"tuple":null}""")]
    [InlineData("""{"tuple":"a2V5"}""")]
    [InlineData("""{"bytes":"?"}""")]
    [InlineData("""{"cursor":{"timestamp":7}}""")]
    [InlineData("""{"cursor":"7"}""")]
    public void Malformed_key_or_cursor_is_refused(string json) =>
        Assert.Throws<JsonException>(() => JsonTikvSerializer.Default.Deserialize<Bookmark>(json.B()));

    private sealed record Bookmark(TupleKey Tuple, TikvBytes Bytes, WatchCursor Cursor);

    private sealed record User(string FullName, (int Year, int Month) Born);

    [JsonSerializable(typeof(Bookmark))]
    [JsonSerializable(typeof(User))]
    private sealed partial class UserJson : JsonSerializerContext;
}
