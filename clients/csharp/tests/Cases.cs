using System.Globalization;

namespace Tests;

/// <summary>Runs the cases that all clients share. <c>clients/cases/README.md</c> describes their format.</summary>
internal sealed class Cases(JsonNode? each)
{
    /// <summary>Stands for half a surrogate pair, which a JSON node can't hold.</summary>
    private const string Surrogate = "$surrogate";

    private readonly string _name = $"c{Guid.NewGuid():N}";
    private string? _lastKey;

    public static IEnumerable<(string Name, Func<Task> Run)> All() =>
        from topic in JsonNode.Parse(File.ReadAllText($"{Child.Variable("TEST_CHECKOUT")}/clients/cases/cases.json"))!.AsObject()
        from test in topic.Value!.AsArray()
        select ($"Cases.{topic.Key}: {test["title"]}", new Func<Task>(() => RunCaseAsync(test)));

    private static async Task RunCaseAsync(JsonNode test)
    {
        foreach (var each in test["each"]?.AsArray() ?? new JsonArray([null]))
        {
            var run = new Cases(each);
            foreach (var step in test["steps"]!.AsArray())
            {
                try
                {
                    await run.RunStepAsync(run.Expand(step)!.AsObject());
                }
                catch (Exception error)
                {
                    throw new InvalidOperationException($"In the step {step!.ToJsonString()}, with {each?.ToJsonString()}", error);
                }
            }
        }
    }

    private static string Text(JsonNode? node) => (string)node! is var text && text == Surrogate ? "\uD800" : text;

    private static string[] Texts(JsonNode? node) => node is null ? [] : [.. node.AsArray().Select(Text)];

    private static Number ToNumber(JsonNode? node) => node!.ToJsonString() switch
    {
        "\"$nan\"" => double.NaN,
        "\"$infinity\"" => double.PositiveInfinity,
        var text when long.TryParse(text, CultureInfo.InvariantCulture, out var integer) => (Number)integer,
        var text => (Number)double.Parse(text, CultureInfo.InvariantCulture),
    };

    private static Score ToScore(JsonNode? node) => Score.Create(node!.AsArray().Select(ToNumber).ToArray());

    private static EntryData? ToData(JsonNode? node) =>
        node is JsonArray bytes ? bytes.Select(it => (byte)it!).ToArray() : node is null ? null : (EntryData)Text(node);

    private static TableKey ToKey(JsonNode? node) => node.Deserialize<TableKey>()!;

    private static bool Matches(JsonNode? actual, JsonNode? expected) => expected switch
    {
        null => actual is null,
        JsonObject fields => actual is JsonObject && fields.All(it => Matches(actual[it.Key], it.Value)),
        JsonArray items => actual is JsonArray list && list.Count == items.Count && list.Zip(items, Matches).All(it => it),
        _ when expected.GetValueKind() == JsonValueKind.Number =>
            actual?.GetValueKind() == JsonValueKind.Number && ToNumber(actual) == ToNumber(expected),
        _ => JsonNode.DeepEquals(actual, expected),
    };

    private static void Match(object? actual, JsonNode? expected)
    {
        var json = JsonSerializer.SerializeToNode(actual);
        That(Matches(json, expected), $"got {json?.ToJsonString() ?? "null"}");
    }

    private static Func<Exchange, Task> Fault(JsonNode? fault) => async exchange =>
    {
        var response = fault is not JsonObject || (bool?)fault["forward"] == true ? await exchange.FetchAsync() : [];
        if (fault is JsonObject)
        {
            var body = fault["body"] is JsonValue text && text.TryGetValue(out string? plain)
                ? plain
                : fault["body"]?.ToJsonString() ?? "null";
            await exchange.RespondAsync((int)fault["status"]!, body, "Location: /elsewhere\r\n");
        }
        else if (Text(fault) == "cut")
        {
            await exchange.Client.WriteAsync(response.AsMemory(..^1));
        }
    };

    private static KvsClientOptions WithOverrides(KvsClientOptions options, JsonObject? client)
    {
        options = options with { Database = (int?)client?["db"] ?? 0 };
        if (client?["token"] is { } claims)
        {
            var view = claims["member_view"] is { } it
                ? new MemberView(
                    Text(it["member"]), Texts(it["boards"]), it["friends"] is null ? null : Texts(it["friends"]), (int?)it["top"])
                : null;
            var token = new ReadToken { Prefixes = Texts(claims["prefixes"]), MemberView = view, Database = options.Database };
            return options with { Password = null, Token = token.Sign(Cluster.TokenKey) };
        }
        return client?.ContainsKey("password") == true ? options with { Password = (string?)client["password"] } : options;
    }

    private static string Kind(KvsException error) => error switch
    {
        NotUniqueException => "not_unique",
        InvalidRequestException => "invalid",
        AccessDeniedException => "auth",
        NotFoundException => "not_found",
        ConditionFailedException => "condition_failed",
        ConflictException => "conflict",
        UnavailableException => "unavailable",
        _ => "other",
    };

    private JsonNode? Expand(JsonNode? node)
    {
        int Times() => (int)Expand(node["times"])!;
        return node switch
        {
            JsonArray items => new JsonArray([.. items.Select(Expand)]),
            JsonObject when node["$repeat"] is { } part => string.Concat(Enumerable.Repeat(Text(Expand(part)), Times())),
            JsonObject when Expand(node["$numbered"]) is { } prefix =>
                new JsonArray([.. Enumerable.Range(0, Times()).Select(n => (JsonNode)$"{Text(prefix)}{n:D4}")]),
            JsonObject fields => new JsonObject(fields.Select(it => KeyValuePair.Create(it.Key, Expand(it.Value)))),
            JsonValue value when value.TryGetValue(out string? text) =>
                text == "$each" ? Expand(each) : text == "$key" ? _lastKey : text.Replace("$case", _name),
            _ => node?.DeepClone(),
        };
    }

    private async Task RunStepAsync(JsonObject step)
    {
        using var proxy = (step["faults"] ?? step["sends"]) is null
            ? null
            : Server.Proxy([.. (step["faults"]?.AsArray() ?? []).Select(Fault)]);
        try
        {
            using var own = proxy is null && step["client"] is null
                ? null
                : new KvsClient(WithOverrides(proxy is null ? Options() : Options(proxy.Url), step["client"]?.AsObject()));
            var result = await CallAsync(own ?? Store, step);
            That(step["fails"] is null, "the call succeeded");
            if (step.ContainsKey("returns"))
            {
                Match(result, step["returns"]);
            }
        }
        catch (KvsException error) when (step["fails"] is JsonObject expected)
        {
            _lastKey = error.IdempotencyKey;
            expected["outcome"] ??= "not_applied";
            expected["retryable"] ??= false;
            var actual = new
            {
                kind = Kind(error),
                outcome = error.Outcome == Outcome.Unknown ? "unknown" : "not_applied",
                retryable = error.IsRetryable,
                status = (int?)error.StatusCode,
                code = error.Code,
                step = error.Step,
                found = (error as ConditionFailedException)?.Found,
                message = error.Message,
            };
            Match(actual, expected);
        }
        if (step["sends"] is { } sends)
        {
            Match(proxy!.Requests
                .Select(it => it.Headers.Append(new("method", it.Method)).ToDictionary(h => h.Key.ToLowerInvariant(), h => h.Value)), sends);
        }
    }

    private async Task<object?> CallAsync(KvsClient kvs, JsonObject step)
    {
        string Arg(string field) => Text(step[field]);
        var name = step["name"] is null ? _name : Arg("name");
        var key = step["idempotency_key"] is null ? null : Arg("idempotency_key");
        var ifAbsent = (bool?)step["if_absent"] ?? false;
        var mode = step["mode"]?.Deserialize<SubmitMode>() ?? default;
        var (board, feed, table) = (kvs.Board(name), kvs.Feed(name), kvs.Table<JsonObject>(name));

        if (Arg("call") == "table.create")
        {
            await table.CreateAsync(step["declaration"].Deserialize<TableDeclaration>(), key);
            return null;
        }
        return Arg("call") switch
        {
            "delete" => await kvs.DeleteAsync(name, key),
            "expire" => await kvs.ExpireAsync(name, TimeSpan.FromSeconds((int)step["seconds"]!), key),
            "string.get" => await kvs.String(name).GetAsync(),
            "string.set" => await kvs.String(name).SetAsync(Arg("value"), null, ifAbsent, key),
            "counter.get" => await kvs.Counter(name).GetAsync(),
            "counter.add" => await kvs.Counter(name).AddAsync((long)step["amount"]!, key),
            "hash.get" => await kvs.Hash(name).GetAsync(Arg("field")),
            "hash.put" => await kvs.Hash(name).PutAsync(Arg("field"), Arg("value"), key),
            "feed.add" => await feed.AddAsync(Arg("value"), idempotencyKey: key),
            "feed.put" => (await feed.PutAsync(Arg("key"), Arg("value"), key)).Eid,
            "feed.get" when step["key"]!.GetValueKind() == JsonValueKind.Number => (await feed.GetAsync((long)step["key"]!))?.Value,
            "feed.get" => (await feed.GetAsync(Arg("key")))?.Value,
            "board.declare" =>
                await board.DeclareAsync(Rules(step["columns"]?.Deserialize<BoardColumnType[]>() ?? [BoardColumnType.I64]), key),
            "board.submit" => await board.SubmitAsync(mode, Arg("member"), ToScore(step["score"]), ToData(step["data"]), key),
            "board.get" => await board.GetAsync(Arg("member")),
            "board.among" => (await board.AmongAsync(Texts(step["members"]))).Entries.Select(it => it.Member),
            "board.count" => await board.CountAsync(ToScore(step["min"]), ToScore(step["max"])),
            "board.set_data" => await board.SetDataAsync(Arg("member"), ToData(step["data"])!, key),
            "board.remove" => await board.RemoveAsync(Arg("member"), key),
            "boards.submit_many" => (await kvs.Boards.SubmitManyAsync(
                mode, [new() { Board = name, Member = Arg("member"), Score = ToScore(step["score"]) }], null, key)).Complete,
            "table.put" => await table.PutAsync(ToKey(step["key"]), step["record"]!.AsObject(), ifAbsent ? Condition.Absent : null, key),
            "table.get" => await table.GetAsync(ToKey(step["key"])),
            "table.find" => (await Fixture.All(table.FindAsync(
                new() { By = Texts(step["by"]), Equal = [.. step["equal"]!.AsArray().Select(ToKey)] }))).Select(it => it.Key),
            "file.put" => await kvs.Files(name).PutAsync(Arg("file"), Encoding.UTF8.GetBytes(Arg("value")), ifAbsent, key),
            "file.read" => Encoding.UTF8.GetString(await kvs.Files(name).ReadAsync(Arg("file"))),
            var call => throw new InvalidOperationException($"The runner lacks the call {call}."),
        };

        static BoardDeclaration Rules(BoardColumnType[] types) =>
            new() { Columns = [.. types.Select((type, at) => new DeclaredColumn { Name = $"c{at}", Type = type })] };
    }
}
