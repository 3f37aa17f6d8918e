//! Error replies: how errors become replies.
//!
//! Other modules act on an error's [`ErrorCode`] and [`Detail`], never on its text.

use std::fmt::Display;
use std::time::Duration;

use kvs::collections::string::FloatError;
use kvs::internal::without_database_prefixes;
use kvs::{DbaError, LeaderboardError, Outcome, RegisterError, TableError};
use kvs_frontend::access::users::Denied;
use kvs_frontend::access::users::refusals::Reason;
use kvs_frontend::error::is_from_standby;
use kvs_frontend::port::reply_buffer::Overflow;

use super::argument::{is, shown};

/// Texts that the nodes of other releases recognize.
pub(super) const UNSUPPORTED: &str =
    "ERR a forwarded transaction contains a command that this node does not support";
pub(super) const UNKNOWN_COMMAND: &str = "ERR another node has sent an unknown command";
pub(super) const TIMED_OUT: &str = "ERR the script ran for more than";

/// The first word of an error, as far as the server itself acts on it. The [crate] lists all codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ErrorCode {
    /// Nothing has changed, and a retry is safe.
    Unavailable,
    /// A write may have been applied.
    Unknown,
    /// A command has changed some of its keys, and not the others.
    Partial,
    /// The keys can't be in one transaction.
    CrossSlot,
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
            b"PARTIAL" => Self::Partial,
            b"CROSSSLOT" => Self::CrossSlot,
            b"WRONGTYPE" => Self::WrongType,
            b"NOAUTH" => Self::NoAuth,
            _ => Self::Other,
        }
    }
}

/// What a caller may need to know about an error besides its code.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Detail {
    #[default]
    None,
    /// The request was refused, because its user lacked this.
    Refused(Reason),
    /// A script has failed, because one of its calls was refused.
    RefusedInScript(Reason),
    /// A key or its owner has changed while the command was using it. Only errors from this node have this detail.
    Conflict,
    /// The request's idempotency key belongs to a different request.
    KeyReused,
    /// The command has met a limit that Redis lacks, or the store has failed. Only errors from this node have this detail.
    Limit,
    /// Like `Limit`, for the size of a transaction. Some commands can then build their result outside one.
    TooLarge,
    /// A transaction was discarded because of the size of its replies.
    RepliesTooLarge,
    /// Nothing was changed, because a large command is using one of the keys.
    Fenced,
    /// The owner of the keys can't run a command that another node has sent. Nothing was changed.
    Unsupported,
    /// A script or a long command was stopped because of its deadline, and not for its CPU time. Its transaction was discarded.
    RanTooLong,
}

/// The result of a handler. On success, the handler has written its complete reply.
pub(crate) type CommandResult = Result<(), ErrorReply>;

/// An error reply: a prefix and a message. It replaces anything that the handler has written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ErrorReply {
    text: String,
    /// The offset of the [cause](Self::cause) in `text`.
    cause_start: usize,
    code: ErrorCode,
    detail: Detail,
}

impl ErrorReply {
    pub(crate) fn new(text: impl Into<String>) -> Self {
        let text = text.into();
        Self { code: ErrorCode::of(text.as_bytes()), text, cause_start: 0, detail: Detail::None }
    }

    /// Returns the error for a limit that Redis lacks.
    pub(crate) fn limit(text: impl Into<String>) -> Self {
        Self::new(text).with_detail(Detail::Limit)
    }

    /// Returns the error for a forwarded command that this node can't run.
    pub(crate) fn unsupported() -> Self {
        Self::new(UNSUPPORTED).with_detail(Detail::Unsupported)
    }

    /// Like [`unsupported`](Self::unsupported), from a node whose server has stopped.
    pub(crate) fn no_server() -> Self {
        Self::new(UNKNOWN_COMMAND).with_detail(Detail::Unsupported)
    }

    /// Returns the error for scripts or commands that have run for longer than `time`. Nodes of all releases recognize its text.
    pub(crate) fn ran_too_long(time: Duration) -> Self {
        Self::new(format!("{TIMED_OUT} {time:.0?}; nothing was changed"))
            .with_detail(Detail::RanTooLong)
    }

    /// Returns the error of a transaction in which a command has failed with this one, or `None` if the transaction continues.
    ///
    /// It continues only after the errors that Redis has too. A program doesn't expect any other, and would lose data if
    /// `DEL old` were committed without the `HSET` before it.
    pub(crate) fn abort(&self) -> Option<Self> {
        match (self.code, self.detail) {
            (ErrorCode::Unknown, _) => Some(Self::unavailable(self.cause())),
            (ErrorCode::Unavailable, _) => Some(self.clone()),
            (_, Detail::Limit | Detail::TooLarge)
                if kvs::internal::Safeguard::LimitsAbort.is_on() =>
            {
                Some(self.clone())
            }
            _ => None,
        }
    }

    /// Removes what was concluded from the text. A script can return any text, so nothing follows from its error.
    pub(super) fn unclassify(&mut self) {
        self.code = ErrorCode::Other;
        if !matches!(self.detail, Detail::RefusedInScript(_)) {
            self.detail = Detail::None;
        }
    }

    pub(super) fn with_cause(prefix: &str, cause: impl Display) -> Self {
        Self { cause_start: prefix.len(), ..Self::new(format!("{prefix}{cause}")) }
    }

    pub(crate) fn with_detail(self, detail: Detail) -> Self {
        Self { detail, ..self }
    }

    /// Returns a temporary failure that has changed nothing.
    pub(crate) fn unavailable(cause: impl Display) -> Self {
        Self::with_cause("UNAVAILABLE not applied: ", cause)
    }

    /// Returns a failure after which a write may have been applied.
    pub(crate) fn unknown(cause: impl Display) -> Self {
        Self::with_cause("UNKNOWN it may have been applied: ", cause)
    }

    /// Returns `error` with the prefix that matches its outcome.
    pub(crate) fn with_outcome(error: &dyn Display, outcome: Outcome, is_retryable: bool) -> Self {
        // A transaction works with stored names.
        let error = without_database_prefixes(error.to_string());
        match (outcome, is_retryable) {
            (Outcome::NotApplied, false) => Self::with_cause("ERR ", error),
            (Outcome::NotApplied, true) => Self::unavailable(error),
            // Ring errors state their outcome too, which would repeat the prefix.
            (Outcome::Unknown, _) => Self::unknown(outcome.remove_from(&error)),
        }
    }

    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    /// Returns the first word, such as `ERR`.
    pub(crate) fn prefix(&self) -> &str {
        self.text.split(' ').next().unwrap_or_default()
    }

    pub(crate) fn code(&self) -> ErrorCode {
        self.code
    }

    pub(crate) fn detail(&self) -> Detail {
        self.detail
    }

    /// Returns the message without the code and the outcome that precede it.
    pub(crate) fn cause(&self) -> &str {
        self.text.get(self.cause_start..).unwrap_or_default()
    }

    /// Returns the error that a script gets for a refused call.
    pub(crate) fn refused_in_script(denied: &Denied) -> Self {
        Self::with_cause("ERR ACL failure in script: ", denied)
            .with_detail(Detail::RefusedInScript(denied.into()))
    }

    /// Returns the error of an `EXEC` that is invalid for this reason.
    pub(crate) fn discarding_transaction(&self) -> Self {
        let cause = if self.prefix() == "ERR" { self.text.get("ERR ".len()..) } else { None };
        let cause = cause.unwrap_or(&self.text);
        Self::with_cause("EXECABORT Transaction discarded because of: ", cause)
            .with_detail(self.detail)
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
        match &error {
            DbaError::WrongType { name, found, expected } => {
                let (found, expected) = (type_name(found), type_name(expected));
                Self::new(format!(
                    "WRONGTYPE Operation against a key holding the wrong kind of value: {name:?} is of type {found}, not {expected}"
                ))
            }
            DbaError::Standby => Self::with_cause("READONLY ", error).with_detail(Detail::Limit),
            DbaError::Apart { .. } => Self::with_cause("CROSSSLOT ", error),
            _ => {
                let reply = Self::with_outcome(&error, error.outcome(), error.is_retryable());
                reply.with_detail(match error {
                    DbaError::CommandReused { .. } => Detail::KeyReused,
                    DbaError::Changed { .. } => Detail::Conflict,
                    DbaError::Limit(_) => Detail::TooLarge,
                    DbaError::Fenced => Detail::Fenced,
                    // These say that a value has another type, as `WRONGTYPE` does.
                    DbaError::TypeMismatch { .. }
                    | DbaError::Encode { .. }
                    | DbaError::Decode { .. } => Detail::None,
                    _ => Detail::Limit,
                })
            }
        }
    }
}

impl From<kvs::Error> for ErrorReply {
    fn from(error: kvs::Error) -> Self {
        if is_from_standby(&error) {
            return DbaError::Standby.into();
        }
        Self::with_outcome(&error, error.outcome(), error.is_retryable())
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
        match overflow {
            Overflow::TooLarge { .. } => Self::limit(format!("ERR {overflow}")),
            Overflow::NoMemory => Self::unknown(overflow),
        }
    }
}

impl From<Denied> for ErrorReply {
    fn from(denied: Denied) -> Self {
        Self::with_cause("NOPERM ", &denied).with_detail(Detail::Refused(Reason::from(&denied)))
    }
}

/// Maps an entity type to the name that `TYPE` returns.
pub(crate) fn type_name(kind: &str) -> &str {
    if kind == "register" { "string" } else { kind }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_replies_hide_the_prefix_of_a_database() {
        let name = kvs::Database::new(9).unwrap().qualify(b"n").escape_ascii().to_string();
        let reply = ErrorReply::from(DbaError::CommandReused { id: "7".to_owned(), name }).text;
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
            let reply = ErrorReply::from(error).text;
            assert!(reply.starts_with(expected), "{reply}");
            assert!(reply.matches("may have been applied").count() <= 1, "{reply}");
        }
    }
}
