//! Reading the words of a request.

use kvs::entities::PAGE_ITEMS_MAX;

use crate::resp::commands::{ErrorReply, Request, is};

/// Most entries, elements or members that one command answers with: what there is at one moment.
pub(crate) const LIMIT_MAX: usize = PAGE_ITEMS_MAX as usize;

/// The words of a request that has exactly so many.
pub(crate) fn args<const N: usize>(
    request: Request,
    name: &str,
) -> Result<[Vec<u8>; N], ErrorReply> {
    request.try_into().map_err(|_request: Request| ErrorReply::arity(name))
}

/// The words of a request that has at least so many, and its options.
pub(crate) fn args_and_options<const N: usize>(
    mut request: Request,
    name: &str,
) -> Result<([Vec<u8>; N], Options), ErrorReply> {
    let options = request.split_off(request.len().min(N));
    Ok((args(request, name)?, Options(options.into_iter())))
}

/// Options that have not been looked at.
pub(crate) struct Options(std::vec::IntoIter<Vec<u8>>);

impl Options {
    /// The next one, if it is this word.
    pub(crate) fn next_is(&mut self, word: &str) -> bool {
        let found = self.0.as_slice().first().is_some_and(|next| is(next, word));
        if found {
            self.0.next();
        }
        found
    }

    /// The word after the one just taken.
    pub(crate) fn value(&mut self) -> Result<Vec<u8>, ErrorReply> {
        self.0.next().ok_or_else(ErrorReply::syntax)
    }

    /// The same as a number for how many.
    pub(crate) fn limit(&mut self) -> Result<usize, ErrorReply> {
        limit(&self.value()?)
    }

    /// Whether all are taken.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.as_slice().is_empty()
    }

    /// Refuses what is left.
    pub(crate) fn end(&self) -> Result<(), ErrorReply> {
        if self.is_empty() { Ok(()) } else { Err(ErrorReply::syntax()) }
    }
}

/// How many are wanted.
pub(crate) fn limit(word: &[u8]) -> Result<usize, ErrorReply> {
    let limit = number(word)?;
    match usize::try_from(limit) {
        Ok(limit) if limit <= LIMIT_MAX => Ok(limit),
        _ => Err(ErrorReply::new(format!("ERR {limit} is more than the limit of {LIMIT_MAX}"))),
    }
}

/// A number without a sign.
pub(crate) fn number(word: &[u8]) -> Result<u64, ErrorReply> {
    let text = std::str::from_utf8(word).ok().filter(|text| !text.starts_with('+'));
    text.and_then(|text| text.parse().ok()).ok_or_else(ErrorReply::integer)
}

/// A text. Feeds, sorted sets and leaderboards of this port and of the command line hold texts.
pub(crate) fn text(word: Vec<u8>, what: &str) -> Result<String, ErrorReply> {
    String::from_utf8(word).map_err(|_binary| {
        ErrorReply::new(format!("ERR {what} has to be text in UTF-8. Nothing was done"))
    })
}
