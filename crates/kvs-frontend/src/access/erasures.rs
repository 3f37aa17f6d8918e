//! Access to the log of erasures. A restore acts on its entries, so a user may log only what it could erase itself.

use kvs::entities::{Answer, Bytes, Command};
use kvs::internal::{Erasure, SetCommand};
use kvs::{DbaError, Value};

use super::glob;
use super::users::{Right, User};

/// Returns the parts of `erasure` that the user may write. They have only the user's own patterns.
pub fn allowed_part(user: &User, erasure: &Erasure) -> Vec<Erasure> {
    let (database, name) = (erasure.database, erasure.name.as_slice());
    if !erasure.is_prefix {
        let may_write = user.may(Right::Write, database, name);
        return Vec::from_iter(may_write.then(|| erasure.narrowed(name, false, None)));
    }
    let patterns = user.patterns(Right::Write).filter(|_| user.may_use(database));
    let parts = patterns.filter_map(|pattern| {
        let literal = glob::literal_prefix(pattern);
        match pattern.strip_prefix(literal)? {
            b"" => literal.starts_with(name).then(|| erasure.narrowed(literal, false, None)),
            rest => {
                let pattern = (rest != b"*").then_some(pattern);
                let overlaps = name.starts_with(literal) || literal.starts_with(name);
                overlaps.then(|| erasure.narrowed(name.max(literal), true, pattern))
            }
        }
    });
    parts.collect()
}

/// Limits a typed client's command on the log to the user's keys. Returns `false` if it is no command that such a client needs.
pub fn limit_command(user: &User, command: &mut Command) -> Result<bool, DbaError> {
    let Command::Set(SetCommand::PutBack { members }) = command else {
        return Ok(matches!(command, Command::Set(SetCommand::Scan { .. })));
    };
    *members = allowed_entries(user, members)?;
    Ok(true)
}

/// Limits a page of the log to the user's keys.
pub fn limit_reply(user: &User, command: &Command, answer: Answer) -> Result<Answer, DbaError> {
    if matches!(command, Command::Set(SetCommand::Scan { .. }))
        && let Ok((entries, next)) = answer.read::<(Vec<Bytes>, Option<u64>)>()
    {
        return Ok(Answer::value((allowed_entries(user, &entries)?, next)));
    }
    Ok(answer)
}

fn allowed_entries(user: &User, entries: &[Bytes]) -> Result<Vec<Bytes>, DbaError> {
    let mut allowed = Vec::new();
    for Bytes(entry) in entries {
        for part in allowed_part(user, &Erasure::from_bytes(entry)?) {
            allowed.push(Bytes(part.to_bytes()?));
        }
    }
    Ok(allowed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_erasure_is_logged_only_for_the_keys_that_its_user_may_write() {
        let kvs = kvs::Kvs::memory();
        let user = User::with_rules("app", "on ~g/a/* ~g/b ~g/?/c %R~g/d/* ~other/* +@all");
        for (name, is_prefix, expected) in [
            ("g/", true, "g/a/* g/b g/*&g/?/c"),
            ("g/a/1", true, "g/a/1* g/a/1*&g/?/c"),
            ("g/1/c", false, "g/1/c"),
            ("g/d/1", false, ""),
        ] {
            let erasure =
                Erasure::new(kvs.entities(), name.as_bytes(), is_prefix, "ann").await.unwrap();
            let parts = allowed_part(&user, &erasure).into_iter().map(|it| {
                let pattern = it.pattern.map(|it| format!("&{}", it.escape_ascii()));
                let pattern = pattern.unwrap_or_default();
                format!(
                    "{}{}{pattern}",
                    it.name.escape_ascii(),
                    if it.is_prefix { "*" } else { "" }
                )
            });
            assert_eq!(Vec::from_iter(parts).join(" "), expected);
        }
    }
}
