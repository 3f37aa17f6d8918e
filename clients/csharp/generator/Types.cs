namespace Generator;

/// <summary>Generates the records and enums for the schemas in use.</summary>
internal sealed class Types
{
    private readonly JsonObject _schemas;
    private readonly SortedSet<string> _used = new(Overrides.Extra, StringComparer.Ordinal);
    private readonly HashSet<string> _public = [];

    public Types(JsonObject schemas)
    {
        _schemas = schemas;
        // The document lists these values only in prose.
        _schemas["BoardStatus"] = JsonNode.Parse("""
            {"description": "What a call on many boards did on one of them.", "enum": ["applied", "refused", "failed", "unknown"]}
            """);
        foreach (var name in Overrides.Public)
        {
            Publish(name);
        }
    }

    /// <summary>Returns the C# type of a schema, without its nullability.</summary>
    public string Of(JsonNode schema)
    {
        if (Alternatives(schema) is [var only] && only != schema)
        {
            return Of(only);
        }
        if (schema["$ref"] is { } reference)
        {
            return Named(((string)reference!).Split('/')[^1]);
        }
        return string.Join('|', TypeNames(schema).Where(it => it != "null")) switch
        {
            "string" => "string",
            "boolean" => "bool",
            "integer" => (string?)schema["format"] == "int32" ? "int" : "long",
            "number" => "double",
            "array" => Item(schema["items"]!) is var item && item == "Number" ? "Score" : $"IReadOnlyList<{item}>",
            "object" when schema["additionalProperties"] is JsonObject values => $"IReadOnlyDictionary<string, {Item(values)}>",
            _ => "JsonElement",
        };
    }

    public string Generate()
    {
        SortedDictionary<string, string> declarations = new(StringComparer.Ordinal);
        while (_used.FirstOrDefault(it => !declarations.ContainsKey(it)) is { } name)
        {
            declarations[name] = Declaration(name);
        }
        return $"\nusing System.Text.Json.Serialization;\n\nnamespace Kvs.Client;\n\n{string.Join('\n', declarations.Values)}";
    }

    private static string[] TypeNames(JsonNode schema) =>
        schema["type"] is JsonArray names ? [.. names.Select(it => (string)it!)] : schema["type"] is { } name ? [(string)name!] : [];

    private static JsonNode[] Options(JsonNode schema) =>
        (schema["oneOf"] ?? schema["anyOf"]) is JsonArray all ? [.. all.OfType<JsonNode>()] : [schema];

    private static JsonNode[] Alternatives(JsonNode schema) => [.. Options(schema).Where(it => TypeNames(it) is not ["null"])];

    private static bool IsNullable(JsonNode schema) => Options(schema).Any(it => TypeNames(it).Contains("null"));

    private static string? Description(JsonNode schema) => (string?)(schema["description"] ?? Alternatives(schema)[0]["description"]);

    private static string TypeName(string name) => Overrides.Names.GetValueOrDefault(name, name);

    private string Item(JsonNode schema) => IsNullable(schema) ? $"{Of(schema)}?" : Of(schema);

    private string Named(string name)
    {
        if (Overrides.Types.TryGetValue(name, out var type))
        {
            return type;
        }
        var schema = _schemas[name]!;
        if (schema["enum"] is null && schema["properties"] is not JsonObject { Count: > 0 })
        {
            return Of(schema);
        }
        _used.Add(name);
        return TypeName(name);
    }

    /// <summary>Makes a type public, and those in its fields.</summary>
    private void Publish(string name)
    {
        if (_public.Add(name))
        {
            foreach (Match reference in Regex.Matches(_schemas[name]!.ToJsonString(), @"#/components/schemas/(\w+)"))
            {
                Publish(reference.Groups[1].Value);
            }
        }
    }

    private string Declaration(string name)
    {
        var schema = _schemas[name]!;
        var isPublic = _public.Contains(name);
        var summary = isPublic ? Syntax.Summary(Description(schema)!) : "";
        var (access, type) = (isPublic ? "public" : "internal", TypeName(name));
        string Members(Func<string, string> member) => string.Join('\n', schema["enum"]!.AsArray().Select(it => (string)it!)
            .Select(value => Syntax.Summary(Descriptions.Of(name, value) ?? $"`{value}`", "    ") + $"    {member(value)}\n"));

        if (name == "ErrorCode")
        {
            // Later releases may add codes, so they are no enum.
            return $"{summary}public static class {type}\n{{\n{Members(it => $"public const string {Syntax.Pascal(it)} = \"{it}\";")}}}\n";
        }
        if (schema["enum"] is not null)
        {
            return $"{summary}[JsonConverter(typeof(EnumConverter<{type}>))]\n"
                + $"{access} enum {type}\n{{\n{Members(it => $"{Syntax.Pascal(it)},")}}}\n";
        }
        var required = schema["required"]?.AsArray().Select(it => (string)it!).ToArray() ?? [];
        var properties = schema["properties"]!.AsObject().Select(it => Property(name, it.Key, it.Value!, required.Contains(it.Key)));
        return $"{summary}{access} sealed partial record {type}\n{{\n{string.Join('\n', properties)}}}\n";
    }

    private string Property(string owner, string field, JsonNode schema, bool isRequired)
    {
        var type = Overrides.FieldTypes.GetValueOrDefault($"{owner}.{field}") is { } replaced
            ? _schemas.ContainsKey(replaced) ? Named(replaced) : replaced
            : Of(schema);
        var name = Overrides.Names.GetValueOrDefault($"{owner}.{field}", Syntax.Pascal(field));
        var attributes = $"JsonPropertyName(\"{field}\")";
        if (field == "member" && type == "JsonElement")
        {
            (type, attributes) = ("string", $"{attributes}, JsonConverter(typeof(JsonTextConverter))");
        }
        else if (field is not ("data" or "displaced"))
        {
            // The other fields that may be bytes are names.
            type = type.Replace("EntryData", "string");
        }

        if (isRequired && !IsNullable(schema))
        {
            type = $"required {type}";
        }
        else if (type == "bool" && !IsNullable(schema))
        {
            attributes += ", JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)";
        }
        else
        {
            type += "?";
        }
        var description = Descriptions.Of(owner, field, Description(schema)) ?? $"The field `{field}`.";
        return (_public.Contains(owner) ? Syntax.Summary(description, "    ") : "")
            + $"    [{attributes}]\n    public {type} {(name == TypeName(owner) ? "Value" : name)} {{ get; init; }}\n";
    }
}
