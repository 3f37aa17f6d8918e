//! Enters the keys of a client's requests in the [tracking table](crate::state::tracking).

use kvs_frontend::access::may_read;

use crate::call::{Client, Command, Flag};
use crate::state::tracking::Tracker;
use crate::wire::Request;

/// Handles the request with this `number` if the client tracks keys. The request must wait for the returned future.
pub(super) fn begin(
    client: &mut Client,
    command: Option<&Command>,
    request: &Request,
    number: usize,
) -> Option<impl Future<Output = ()> + use<>> {
    let (command, tracker) = command.zip(client.tracker.as_ref())?;
    let (mut read, mut written) = (Vec::new(), Vec::new());
    for (database, command, request) in client.about_to_run(command, request) {
        let keys = command.keys(request).filter(|key| may_read(&client.user, database, key));
        let names = keys.map(|key| database.qualify(key));
        // A read that waits would hold back all later invalidations, so it isn't tracked.
        let may_block = command.has_for(Flag::Blocking, request);
        if command.has(Flag::Write) {
            written.extend(names.filter(|_| !command.is_blocking()));
        } else if command.accesses_data() && !may_block && tracker.tracks_next() {
            read.extend(names);
        }
    }
    // `CLIENT CACHING` applies to the next command, or to a whole transaction.
    let keeps_caching = match client.transaction {
        Some(_) => !command.has(Flag::EndsMulti),
        None => command.has(Flag::KeepsCaching),
    };
    let tracker = client.tracker.as_mut()?;
    tracker.is_exception &= keeps_caching;
    Some(tracker.begin(number, read, written))
}

/// Returns the invalidations that may be sent once this many requests are `answered`. A user without any command that reads
/// keys learns no names.
pub(super) fn take(client: &Client, answered: usize) -> Vec<u8> {
    let user = &client.user;
    let may_read_any = || {
        let mut reads = client.server.commands.all().iter().filter(|it| it.has(Flag::ReadOnly));
        reads.any(|it| it.accesses_data() && user.check_command(&it.info_of(&Vec::new())).is_ok())
    };
    let take =
        |tracker: &Tracker| tracker.take(answered, user, may_read_any, client.reply.protocol);
    client.tracker.as_ref().map(take).unwrap_or_default()
}
