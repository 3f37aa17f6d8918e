using System.Threading.Channels;

namespace Kvs.Client;

/// <summary>The events that one view has yet to apply. A stream never waits for a view.</summary>
/// <param name="topic">The query string of the view.</param>
/// <param name="keepsOnlyNewest">Whether each event has the whole state, and so replaces the previous one.</param>
internal sealed class Inbox(string topic, bool keepsOnlyNewest)
{
    /// <summary>A view of feeds that falls further behind reloads its entries instead.</summary>
    private const int EventsMax = 1_000;

    private static readonly ServerEvent Reload = new("ready", "{}"u8.ToArray(), null);

    private readonly Channel<ServerEvent> _events = Channel.CreateBounded<ServerEvent>(keepsOnlyNewest ? 1 : EventsMax);

    public string Topic => topic;

    /// <summary>The last position that a node has sent.</summary>
    public string? Position { get; private set; }

    /// <summary>Whether a node has reported that it can't serve the view yet.</summary>
    public bool IsWaiting { get; set; }

    /// <summary>The node that serves the view, while it is connected.</summary>
    public string? Node { get; private set; }

    /// <summary>Why the view is not connected.</summary>
    public KvsException? Error { get; private set; }

    /// <summary>The events. They end with an exception if the view has failed.</summary>
    public ChannelReader<ServerEvent> Events => _events.Reader;

    public void Push(ServerEvent next, string node)
    {
        Position = string.IsNullOrEmpty(next.Id) ? Position : next.Id;
        (Node, Error) = (node, null);
        if (next.Name is "" or "resumed" || _events.Writer.TryWrite(next))
        {
            return;
        }
        while (_events.Reader.TryRead(out _))
        {
        }
        _events.Writer.TryWrite(keepsOnlyNewest ? next : Reload);
    }

    /// <summary>Reports a disconnect, after which the stream tries again.</summary>
    public void Interrupt(KvsException error) => (Node, Error) = (null, error);

    /// <summary>Closes the view.</summary>
    public void Fail(Exception error) => _events.Writer.TryComplete(error);
}
