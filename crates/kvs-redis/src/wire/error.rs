//! Error replies: how errors become replies, and how an encoded one is decoded.
//!
//! Other modules act on an error's [`ErrorCode`] and [`Detail`], never on its text.

use std::fmt::Display;

use kvs::collections::string::FloatError;
use kvs::entities::without_database_prefixes;
use kvs::{Database, DbaError, LeaderboardError, Outcome, RegisterError, TableError};
use kvs_frontend::access::users::Denied;
use kvs_frontend::access::users::refusals::Reason;
use kvs_frontend::port::reply_buffer::Overflow;

use super::argument::{is, shown};

/// The start of a script's error after a refused call.
const SCRIPT_REFUSED: &str = "ERR ACL failure in script: ";
/// The start of the error of an `EXEC` that is itself invalid.
const DISCARDED: &str = "EXECABORT Transaction discarded because of: ";
/// The words of [`DbaError::CommandReused`], whose reply has no code of its own.
const KEY_REUSED: &str = "was already used for a different command";

/// The first word of an error, as far as the server itself acts on it. [`resp`](crate) lists all codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ErrorCode {
    /// Nothing has changed, and a retry is safe.
    Unavailable,
    /// A write may have been applied.
    Unknown,
    WrongType,
    /// The client has not logged in.
    NoAuth,
    Other,
}

impl ErrorCode {
    fn of(text: &[u8]) -> Self {
        match text.split(u8::is_ascii_whitespace).next().unwrap_or_default() {
            b"UNAVAILABLE" => Self::Unavailable,
            b"UNKNOWN" => Self::Unknown,
            b"WRONGTYPE" => Self::WrongType,
            b"NOAUTH" => Self::NoAuth,
            _ => Self::Other,
        }
    }
}

/// What a caller may need to know about an error besides its code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Detail {
    None,
    /// The request was refused, because its user lacked this.
    Refused(Reason),
    /// A script has failed, because one of its calls was refused.
    RefusedInScript(Reason),
    /// The request's idempotency key belongs to a different request.
    KeyReused,
}

impl Detail {
    /// Recovers the detail of an encoded error, for which the protocol has no field.
    fn decode(text: &str) -> Self {
        let reason = |message: &str| {
            let known = [Denied::Key, Denied::Channel, Denied::Database];
            let found = known.iter().find(|denied| message.starts_with(&denied.to_string()));
            found.map_or(Reason::Command, Reason::from)
        };
        if let Some(message) = text.trim_start_matches(DISCARDED).strip_prefix("NOPERM ") {
            Self::Refused(reason(message))
        } else if let Some(message) = text.strip_prefix(SCRIPT_REFUSED) {
            Self::RefusedInScript(reason(message))
        } else if text.contains(KEY_REUSED) {
            Self::KeyReused
        } else {
            Self::None
        }
    }
}

/// The result of a handler. On success, the handler has written its complete reply.
pub(crate) type CommandResult = Result<(), ErrorReply>;

/// An error reply: a prefix and a message. It replaces anything that the handler has written.
#[derive(Clone, Debug)]
pub(crate) struct ErrorReply {
    text: String,
    code: ErrorCode,
    detail: Detail,
}

impl ErrorReply {
    pub(crate) fn new(text: impl Into<String>) -> Self {
        Self::with_detail(text.into(), Detail::None)
    }

    fn with_detail(text: String, detail: Detail) -> Self {
        Self { code: ErrorCode::of(text.as_bytes()), text, detail }
    }

    /// Decodes an encoded reply. Returns `None` if it is no error.
    pub(crate) fn decode(reply: &[u8]) -> Option<Self> {
        let text = reply.strip_prefix(b"-")?;
        let text = String::from_utf8_lossy(text.strip_suffix(b"\r\n").unwrap_or(text));
        let detail = Detail::decode(&text);
        Some(Self::with_detail(text.into_owned(), detail))
    }

    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    pub(crate) fn code(&self) -> ErrorCode {
        self.code
    }

    pub(crate) fn detail(&self) -> Detail {
        self.detail
    }

    /// Returns the message without the code and the outcome that precede it.
    pub(crate) fn cause(&self) -> &str {
        self.text.split_once(": ").map_or(&self.text, |(_, cause)| cause)
    }

    /// Returns the error that a script gets for a refused call.
    pub(crate) fn refused_in_script(denied: &Denied) -> Self {
        Self::with_detail(
            format!("{SCRIPT_REFUSED}{denied}"),
            Detail::RefusedInScript(denied.into()),
        )
    }

    /// Returns the error of an `EXEC` that is invalid for this reason.
    pub(crate) fn discarding_transaction(&self) -> Self {
        let text = format!("{DISCARDED}{}", self.text.trim_start_matches("ERR "));
        Self::with_detail(text, self.detail)
    }

    /// Returns the error for a write with the read-only password.
    pub(crate) fn read_only() -> Self {
        Denied::Command("this password is read-only; nothing was changed".to_owned()).into()
    }

    pub(crate) fn syntax() -> Self {
        Self::new("ERR syntax error")
    }

    pub(crate) fn arity(name: &str) -> Self {
        let name = name.to_ascii_lowercase();
        Self::new(format!("ERR wrong number of arguments for '{name}' command"))
    }

    pub(crate) fn integer() -> Self {
        Self::new("ERR value is not an integer or out of range")
    }

    pub(crate) fn subcommand(command: &str, subcommand: &[u8]) -> Self {
        let subcommand = shown(subcommand);
        Self::new(format!("ERR unknown subcommand '{subcommand}'. Try {command} HELP."))
    }

    /// Returns the error for a request that matches no form of `command`, whose subcommands are `known` and `HELP`.
    pub(crate) fn misused(command: &str, known: &[&str], request: &[Vec<u8>]) -> Self {
        let Some(subcommand) = request.get(1) else { return Self::arity(command) };
        match known.iter().chain(&["HELP"]).find(|known| is(subcommand, known)) {
            Some(known) => Self::arity(&format!("{command}|{known}")),
            None => Self::subcommand(command, subcommand),
        }
    }
}

impl From<DbaError> for ErrorReply {
    fn from(error: DbaError) -> Self {
        let is_reused = matches!(error, DbaError::CommandReused { .. });
        Self::with_detail(
            error_reply(&error),
            if is_reused { Detail::KeyReused } else { Detail::None },
        )
    }
}

impl From<kvs::Error> for ErrorReply {
    fn from(error: kvs::Error) -> Self {
        Self::new(error_text(&error, error.outcome(), error.is_retryable()))
    }
}

impl From<RegisterError> for ErrorReply {
    fn from(error: RegisterError) -> Self {
        match error {
            RegisterError::NotAnInteger { .. } => Self::integer(),
            RegisterError::Overflow { .. } => {
                Self::new("ERR increment or decrement would overflow")
            }
            RegisterError::Float(FloatError::InvalidValue | FloatError::InvalidIncrement) => {
                Self::new("ERR value is not a valid float")
            }
            RegisterError::Float(FloatError::Infinite) => {
                Self::new("ERR increment would produce NaN or Infinity")
            }
            RegisterError::Dba(error) => error.into(),
            error => Self::new(format!("ERR {error}")),
        }
    }
}

impl From<LeaderboardError> for ErrorReply {
    fn from(error: LeaderboardError) -> Self {
        match error {
            LeaderboardError::Dba(error) => error.into(),
            error => Self::new(format!("ERR {error}")),
        }
    }
}

impl From<TableError> for ErrorReply {
    fn from(error: TableError) -> Self {
        match error {
            TableError::Dba(error) => error.into(),
            error => Self::new(format!("ERR {error}")),
        }
    }
}

impl From<Overflow> for ErrorReply {
    fn from(overflow: Overflow) -> Self {
        Self::new(match overflow {
            Overflow::TooLarge { .. } => format!("ERR {overflow}"),
            Overflow::NoMemory => format!("UNKNOWN it may have been applied: {overflow}"),
        })
    }
}

impl From<Denied> for ErrorReply {
    fn from(denied: Denied) -> Self {
        Self::with_detail(format!("NOPERM {denied}"), Detail::Refused(Reason::from(&denied)))
    }
}

/// Maps an entity type to the name that `TYPE` returns.
pub(crate) fn type_name(kind: &str) -> &str {
    if kind == "register" { "string" } else { kind }
}

/// Formats a storage error as an error reply; [`resp`](crate) lists the prefixes.
fn error_reply(error: &DbaError) -> String {
    if let DbaError::WrongType { name, found, expected } = error {
        let (found, expected) = (type_name(found), type_name(expected));
        return format!(
            "WRONGTYPE Operation against a key holding the wrong kind of value: {name:?} is of type {found}, not {expected}"
        );
    }
    if let DbaError::Apart { name, other } = error {
        // The names are escaped, and each prefix is too.
        let mut prefixes =
            Database::all().skip(1).map(|it| it.qualify(b"").escape_ascii().to_string());
        if prefixes.any(|prefix| name.starts_with(&prefix) || other.starts_with(&prefix)) {
            return "CROSSSLOT Keys of different databases can't be changed atomically on a ring of several nodes; \
                    nothing was changed"
                .to_owned();
        }
        return format!(
            "CROSSSLOT Keys in request don't hash to the same slot: {error}; add /1 to the Redis URL to use database 1, \
             where any keys can be used together, or give the keys the same {{hash tag}}"
        );
    }
    error_text(error, error.outcome(), error.is_retryable())
}

/// Formats an error with the prefix that matches its outcome.
pub(crate) fn error_text(error: &dyn Display, outcome: Outcome, is_retryable: bool) -> String {
    // A transaction works with stored names.
    let error = without_database_prefixes(error.to_string());
    match (outcome, is_retryable) {
        (Outcome::NotApplied, false) => format!("ERR {error}"),
        (Outcome::NotApplied, true) => format!("UNAVAILABLE not applied: {error}"),
        (Outcome::Unknown, _) => {
            // Ring errors end with this phrase, which would repeat the prefix.
            let error = error.replace("; it may have been applied, or may still be", "");
            format!("UNKNOWN it may have been applied: {error}")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_decoded_error_says_what_the_original_said() {
        let decoded = |error: ErrorReply| {
            ErrorReply::decode(format!("-{}\r\n", error.text()).as_bytes()).unwrap()
        };
        for denied in
            [Denied::Key, Denied::AllKeys, Denied::Channel, Denied::Database, Denied::Admin]
        {
            let reason = Reason::from(&denied);
            let in_script = ErrorReply::refused_in_script(&denied);
            assert_eq!(decoded(in_script).detail(), Detail::RefusedInScript(reason));
            let error = ErrorReply::from(denied);
            assert_eq!(decoded(error.discarding_transaction()).detail(), Detail::Refused(reason));
            assert_eq!(decoded(error).detail(), Detail::Refused(reason));
        }
        let reused = DbaError::CommandReused { id: "7".to_owned(), name: "n".to_owned() };
        assert_eq!(decoded(reused.into()).detail(), Detail::KeyReused);
        let late = decoded(DbaError::Deadline { operation: "put" }.into());
        assert_eq!((late.code(), late.detail()), (ErrorCode::Unavailable, Detail::None));
        assert!(late.cause().starts_with("put: the deadline"), "{late:?}");
        assert!(ErrorReply::decode(b"+OK\r\n").is_none());
    }

    #[test]
    fn error_replies_hide_the_prefix_of_a_database() {
        let name = Database::new(9).unwrap().qualify(b"n").escape_ascii().to_string();
        let reply = error_reply(&DbaError::CommandReused { id: "7".to_owned(), name });
        assert!(reply.contains(" on \"n\" "), "{reply}");
    }

    #[test]
    fn error_replies_say_whether_anything_changed() {
        let full = DbaError::DiskFull { path: "data".into(), free: 1, reserve: 2 };
        let failed = |outcome| DbaError::Engine {
            operation: "put",
            engine: "fjall",
            outcome,
            source: "no luck".into(),
        };
        let lost = DbaError::Ring {
            operation: "put",
            reason: "no answer".to_owned(),
            outcome: Outcome::Unknown,
            is_retryable: true,
        };
        let cases = [
            (full, "UNAVAILABLE not applied: the disk of data is full"),
            (DbaError::Deadline { operation: "put" }, "UNAVAILABLE not applied: put: the deadline"),
            (failed(Outcome::Unknown), "UNKNOWN it may have been applied: put failed"),
            (failed(Outcome::NotApplied), "ERR put failed in the fjall engine: no luck"),
            (lost, "UNKNOWN it may have been applied: put: no answer"),
        ];
        for (error, expected) in cases {
            let reply = error_reply(&error);
            assert!(reply.starts_with(expected), "{reply}");
            assert!(reply.matches("may have been applied").count() <= 1, "{reply}");
        }
    }
}
