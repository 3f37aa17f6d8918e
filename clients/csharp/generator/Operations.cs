namespace Generator;

/// <summary>Generates the class <c>Api</c>, whose methods create the requests.</summary>
internal sealed class Operations(Types types)
{
    /// <summary>The transport sets the first two, and the client needs no quoted numbers.</summary>
    private static readonly string[] Omitted = ["db", "max_age", "strings"];

    public string Generate(JsonObject paths, Func<string, bool> isUsed)
    {
        var methods =
            from path in paths
            from method in path.Value!.AsObject()
            let name = Syntax.Pascal((string)method.Value!["operationId"]!)
            where isUsed(name)
            orderby name.ToUpperInvariant()
            select Method(name, method.Key, path.Key, method.Value!);
        return $"\nnamespace Kvs.Client;\n\ninternal static class Api\n{{\n{string.Join('\n', methods)}}}\n";
    }

    private static JsonNode? Json(JsonNode? body) => body?["content"]?["application/json"]?["schema"];

    private static string QueryType(JsonNode schema) => (string?)schema["type"] switch
    {
        "array" => $"IEnumerable<{QueryType(schema["items"]!)}>",
        "boolean" => "bool",
        "integer" => "long",
        "number" => "double",
        _ => "string",
    };

    private string Method(string name, string method, string path, JsonNode operation)
    {
        var all = operation["parameters"]!.AsArray()
            .Select(it => (Name: (string)it!["name"]!, In: (string)it["in"]!, Schema: it["schema"]!)).ToList();
        var names = Regex.Matches(path, @"\{(\w+)\}").Select(it => it.Groups[1].Value).ToList();
        var query = all.FindAll(it => it.In == "query" && !Omitted.Contains(it.Name));
        var parameters = names.ConvertAll(it => $"{(it is "eid" or "season" ? "long" : "string")} {it}");
        List<string> fields = [];

        if (Json(operation["requestBody"]) is { } body)
        {
            parameters.Add($"{types.Of(body)} json");
            fields.Add("Json = json");
        }
        if (all.Exists(it => it.Name == "Idempotency-Key"))
        {
            parameters.Add("string? idempotencyKey");
            fields.AddRange(["IsWrite = true", "IdempotencyKey = idempotencyKey"]);
        }
        if (all.Exists(it => it.Name == "max_age"))
        {
            fields.Add("IsCacheable = true");
        }
        if (Regex.IsMatch(path, "^/v1/(boards|feeds|hashes|names|registers|sets|tables|timelines)/"))
        {
            fields.Add($"OwnerKey = {names[0]}");
        }
        if (query.Count > 0)
        {
            parameters.AddRange(query.Select(it => $"{QueryType(it.Schema)}? {Syntax.Parameter(it.Name)} = null"));
            fields.Add($"Query = [{string.Join(", ", query.Select(it => $"(\"{it.Name}\", {Syntax.Parameter(it.Name)})"))}]");
        }

        var responses = operation["responses"]!;
        var type = Json(responses["200"] ?? responses["201"]) is { } response ? $"Request<{types.Of(response)}>" : "Request";
        var template = Regex.Replace(path, @"\{(\w+)\}", it => $"{{{names.IndexOf(it.Groups[1].Value)}}}");
        return $"    public static {type} {name}({string.Join(", ", parameters)}) =>\n"
            + $"        new({string.Join(", ", [$"HttpMethod.{Syntax.Pascal(method)}", $"\"{template}\"", .. names])})\n"
            + $"        {{\n{string.Concat(fields.Select(it => $"            {it},\n"))}        }};\n";
    }
}
