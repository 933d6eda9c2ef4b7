using System.Text.Json.Nodes;
using YamlDotNet.Core;
using YamlDotNet.Core.Events;
using YamlDotNet.Serialization;

namespace TiKvActors.Repository.Tests.Deployment;

/// <summary>Reads YAML as JSON in which all scalars are strings.</summary>
internal static class Yaml
{
    public static IReadOnlyList<JsonNode> Parse(string text)
    {
        var parser = new Parser(new StringReader(text));
        var reader = new Deserializer();
        var writer = new SerializerBuilder().JsonCompatible().Build();
        var documents = new List<JsonNode>();
        parser.Consume<StreamStart>();
        while (parser.Accept<DocumentStart>(out _))
            documents.Add(JsonNode.Parse(writer.Serialize(reader.Deserialize(parser)))!);
        return documents;
    }

    /// <summary>Returns the node at a path such as <c>spec/containers/0</c>, which must exist.</summary>
    public static JsonNode At(this JsonNode node, string path) =>
        path.Split('/')
            .Aggregate(node, (parent, step) =>
                (int.TryParse(step, out var i) ? parent[i] : parent[step]) ?? throw new KeyNotFoundException(path)
            );

    public static string Text(this JsonNode node, string path) => node.At(path).ToString();

    public static int Number(this JsonNode node, string path) => int.Parse(node.Text(path));

    public static IEnumerable<JsonNode> Items(this JsonNode node, string path) =>
        node.At(path).AsArray().OfType<JsonNode>();

    /// <summary>Returns the item of a list that has this name.</summary>
    public static JsonNode Named(this JsonNode node, string path, string name) =>
        node.Items(path).Single(n => n.Text("name") == name);
}
