//! Argument parsing.

use std::fmt::Display;
use std::str::FromStr;
use std::time::Duration;

use kvs::entities::PAGE_ITEMS_MAX;

use crate::call::Call;
use crate::wire::{ErrorReply, Request, decimal, is};

/// Maximum number of items in a page, which is read from one snapshot.
pub(crate) const LIMIT_MAX: usize = PAGE_ITEMS_MAX as usize;

/// Splits a request into exactly `N` arguments, counting the command name.
pub(crate) fn args<const N: usize>(
    request: Request,
    name: &str,
) -> Result<[Vec<u8>; N], ErrorReply> {
    request.try_into().map_err(|_request: Request| ErrorReply::arity(name))
}

/// Splits a request into its first `N` arguments and all others.
pub(crate) fn args_and_values<const N: usize>(
    mut request: Request,
    name: &str,
) -> Result<([Vec<u8>; N], Request), ErrorReply> {
    if request.len() < N {
        return Err(ErrorReply::arity(name));
    }
    let mut first = request.drain(..N);
    let arguments = std::array::from_fn(|_| first.next().unwrap_or_default());
    drop(first);
    Ok((arguments, request))
}

/// Splits a request into its first `N` arguments and the options that follow.
pub(crate) fn args_and_options<const N: usize>(
    request: Request,
    name: &str,
) -> Result<([Vec<u8>; N], Options), ErrorReply> {
    let (first, options) = args_and_values(request, name)?;
    Ok((first, Options(options.into_iter())))
}

/// The options that have not been parsed yet.
pub(crate) struct Options(std::vec::IntoIter<Vec<u8>>);

impl Options {
    /// Consumes the next argument if it is the keyword `word`.
    pub(crate) fn next_is(&mut self, word: &str) -> bool {
        let found = self.0.as_slice().first().is_some_and(|next| is(next, word));
        if found {
            self.0.next();
        }
        found
    }

    /// Consumes the next argument, such as the value of an option.
    pub(crate) fn value(&mut self) -> Result<Vec<u8>, ErrorReply> {
        self.0.next().ok_or_else(ErrorReply::syntax)
    }

    /// Consumes and parses the next argument.
    pub(crate) fn parse<T: FromStr<Err: Display>>(&mut self) -> Result<T, ErrorReply> {
        self.parse_with(str::parse)
    }

    /// Consumes the next argument, and parses it with `parse`.
    pub(crate) fn parse_with<T, E: Display>(
        &mut self,
        parse: impl FnOnce(&str) -> Result<T, E>,
    ) -> Result<T, ErrorReply> {
        let parsed = parse(&text(self.value()?, "an argument")?);
        parsed.map_err(|problem| ErrorReply::new(format!("ERR {problem}")))
    }

    /// Consumes the next argument as a [`limit`].
    pub(crate) fn limit(&mut self) -> Result<usize, ErrorReply> {
        limit(&self.value()?)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.as_slice().is_empty()
    }

    /// Fails with a syntax error if any argument is left.
    pub(crate) fn end(&self) -> Result<(), ErrorReply> {
        if self.is_empty() { Ok(()) } else { Err(ErrorReply::syntax()) }
    }
}

impl Call {
    /// Consumes `ID text` if it is the next option and the request has no id yet. From then on, the call's
    /// [options](Self::options) have that idempotency key.
    pub(crate) fn take_id(&mut self, options: &mut Options) -> Result<bool, ErrorReply> {
        let found = self.idempotency_key.is_none() && options.next_is("ID");
        if found {
            self.idempotency_key =
                Some(self.server.idempotency_key(&self.user, &options.value()?)?);
        }
        Ok(found)
    }
}

/// Parses an item count of at most [`LIMIT_MAX`].
pub(crate) fn limit(word: &[u8]) -> Result<usize, ErrorReply> {
    let limit = number(word)?;
    match usize::try_from(limit) {
        Ok(limit) if limit <= LIMIT_MAX => Ok(limit),
        _ => Err(ErrorReply::limit(format!("ERR {limit} exceeds the limit of {LIMIT_MAX}"))),
    }
}

/// Parses a signed integer.
pub(crate) fn integer(word: &[u8]) -> Result<i64, ErrorReply> {
    decimal(word).ok_or_else(ErrorReply::integer)
}

/// Parses an integer of at least `min`. Anything else fails with `error`.
pub(crate) fn at_least(min: u64, word: &[u8], error: &str) -> Result<u64, ErrorReply> {
    let number = decimal(word).and_then(|number| u64::try_from(number).ok());
    number.filter(|number| *number >= min).ok_or_else(|| ErrorReply::new(error))
}

/// Returns Redis' error for an integer that is not between `min` and `max`.
pub(crate) fn out_of_range(min: i64, max: i64) -> ErrorReply {
    ErrorReply::new(format!("ERR value is out of range, value must between {min} and {max}"))
}

/// Parses a timeout in milliseconds. 0 means forever, which is [`Duration::MAX`].
pub(crate) fn timeout_ms(word: &[u8]) -> Result<Duration, ErrorReply> {
    match decimal(word) {
        None => Err(ErrorReply::new("ERR timeout is not an integer or out of range")),
        Some(..0) => Err(ErrorReply::new("ERR timeout is negative")),
        Some(0) => Ok(Duration::MAX),
        Some(ms) => Ok(Duration::from_millis(ms.unsigned_abs())),
    }
}

/// Parses an unsigned integer.
pub(crate) fn number(word: &[u8]) -> Result<u64, ErrorReply> {
    let text = std::str::from_utf8(word).ok().filter(|text| !text.starts_with('+'));
    text.and_then(|text| text.parse().ok()).ok_or_else(ErrorReply::integer)
}

/// Decodes a UTF-8 argument. `what` names the argument in the error.
pub(crate) fn text(word: Vec<u8>, what: &str) -> Result<String, ErrorReply> {
    String::from_utf8(word).map_err(|_binary| {
        ErrorReply::new(format!("ERR {what} must be valid UTF-8; nothing was changed"))
    })
}
