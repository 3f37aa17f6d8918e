//! What may be done with a password that only allows to read.

use kvs::entities::Command as Encoded;

use super::Request;
use super::registry::Command;

/// Whether a request changes nothing, whatever comes of it.
pub(super) fn only_reads(command: &Command, request: &Request) -> bool {
    let encoded = || request.get(2).map(Vec::as_slice).unwrap_or_default();
    match command.name {
        // What typed clients send is told apart by what it is.
        "ENTITY.EXEC" => {
            // A lease changes nothing, but blocks writers.
            let reads = |it: Encoded| it.is_query() && !matches!(it, Encoded::Lease(_));
            Encoded::from_bytes(encoded()).is_ok_and(reads)
        }
        #[cfg(feature = "search")]
        "SEARCH.EXEC" => {
            use kvs::Value as _;
            kvs::search::Request::from_bytes(encoded()).is_ok_and(|request| request.is_query())
        }
        "CONFIG" => true,
        _ => !["write", "admin"].iter().any(|flag| command.flags.contains(flag)),
    }
}
