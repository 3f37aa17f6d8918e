//! `kvs user`: manages the users of a cluster. It sends servers only the hashes of passwords.

use std::path::Path;
use std::time::Duration;

use kvs::client::{ClientError, Connection};
use kvs_frontend::access::users::{
    DEFAULT, Digest, PASSWORD_BITS, PasswordHash, generate_password,
};
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::message::note;
use kvs_frontend::parse::secret;
use kvs_terminal::Alignment::{Left, Right};
use kvs_terminal::Output;
use serde::Serialize;
use serde_json::json;

use crate::cli::args::user::{NewPassword, Rights, UserCommand};
use crate::cli::connect::ConnectArgs;
use crate::cli::input;

const STILL_OPEN: &str = "warning: clients that don't log in still have full access. Adding the first admin ends that, and so does \
                          `kvs user disable default`";
const NOW_CLOSED: &str =
    "clients must now log in, with --user and --password-file on the command line";
const FILES_STILL_WORK: &str =
    "the password files keep working until they are removed from the nodes' settings";

/// Runs a subcommand of `kvs user`.
pub(crate) async fn run(command: UserCommand, connect: &ConnectArgs, out: &mut Output) -> Result {
    let server = connect.open_one().await?;
    let users: Vec<_> = server.users().await?.iter().map(|line| Listed::parse(line)).collect();
    let find = |name: &str| {
        let found = users.iter().find(|user| user.name == name);
        found.ok_or_else(|| Failure::not_found(format!("there is no user named {name:?}")))
    };
    let was_open = find(DEFAULT).is_ok_and(|default| default.enabled && default.nopass);
    match command {
        UserCommand::Add { name, rights, password } => {
            if find(&name).is_ok() {
                return Err(Failure::Refused(format!(
                    "the user {name:?} exists; change it with `kvs user set`"
                )));
            }
            let mut rules = words("reset on");
            if rights.prefixes.is_empty() && (rights.read || rights.write) {
                rules.extend(words("allkeys allchannels"));
            }
            rules.extend(rules_of(rights));
            set(&server, &name, rules, Some(Password::new(&password)?), out).await?;
            if was_open {
                let is_closed = requires_login(connect).await;
                note(if is_closed { NOW_CLOSED } else { STILL_OPEN }, out.is_json());
            }
            Ok(())
        }
        UserCommand::Set { name, rights, password } => {
            let user = find(&name)?;
            let (mut rules, password) = (rules_of(rights), Password::given(&password)?);
            // A new salt for the same password would close the user's connections.
            let password = password.map(|it| Password { stored: user.hash_of(&it), ..it });
            rules.extend(password.is_some().then(|| "resetpass".to_owned()));
            if rules.is_empty() {
                return Err(Failure::Usage("give something to change, such as --read".to_owned()));
            }
            set(&server, &name, rules, password, out).await?;
            if was_open && requires_login(connect).await {
                note(NOW_CLOSED, out.is_json());
            }
            Ok(())
        }
        UserCommand::Rotate { name, finish: false, password } => {
            let password = Password::new(&password)?;
            if find(&name)?.hash_of(&password).is_some() {
                return Err(Failure::Refused(format!("{name:?} already has this password")));
            }
            set(&server, &name, Vec::new(), Some(password), out).await
        }
        UserCommand::Rotate { name, finish: true, .. } => {
            let user = find(&name)?;
            let old = user.hashes.iter().rev().skip(1);
            set(&server, &name, old.map(|hash| format!("!{hash}")).collect(), None, out).await
        }
        UserCommand::Enable { name } => {
            set(&server, &find(&name)?.name, words("on"), None, out).await
        }
        UserCommand::Disable { name } => {
            let user = find(&name)?;
            set(&server, &name, words("off"), None, out).await?;
            if name == DEFAULT && !user.nopass {
                note(FILES_STILL_WORK, out.is_json());
            }
            Ok(())
        }
        UserCommand::Remove { name } => {
            let is_removed = server.remove_user(&find(&name)?.name).await?;
            out.quiet(&json!({ "user": name, "removed": is_removed }))
        }
        UserCommand::Show { name } => print([find(&name)?], out),
        UserCommand::List => print(&users, out),
    }
}

/// Applies `rules` and adds `password`, atomically. Prints the password if it was generated.
async fn set(
    server: &Connection,
    name: &str,
    mut rules: Vec<String>,
    password: Option<Password>,
    out: &mut Output,
) -> Result {
    if let Some(password) = &password {
        rules.push(format!("#{}", password.hash().to_text()));
    }
    server.set_user(name, &rules).await?;
    match password.and_then(|password| password.generated) {
        Some(password) => out.line(&password, &json!({ "user": name, "password": password })),
        None => out.quiet(&json!({ "user": name })),
    }
}

/// Returns whether the server now refuses a client that doesn't log in.
async fn requires_login(connect: &ConnectArgs) -> bool {
    let Ok(servers) = connect.without_login().servers() else { return false };
    let asked = async { servers.open_one(Duration::from_secs(5)).await?.users().await };
    matches!(asked.await, Err(ClientError::Password { .. }))
}

fn words(text: &str) -> Vec<String> {
    text.split_whitespace().map(str::to_owned).collect()
}

/// Translates flags into the rules of `ACL SETUSER`.
fn rules_of(rights: Rights) -> Vec<String> {
    let mut rules = words(match rights {
        Rights { admin: true, .. } => "allkeys allchannels nohome alldbs +@all",
        Rights { write: true, .. } => "+@all -@admin",
        Rights { read: true, .. } => "+@all -@admin -@write -publish -spublish",
        _ => "",
    });
    if !rights.prefixes.is_empty() {
        rules.extend(words("resetkeys resetchannels"));
    }
    for pattern in rights.prefixes.iter().flat_map(|prefix| patterns_of(prefix)) {
        rules.extend([format!("~{pattern}"), format!("&{pattern}")]);
    }
    if let Some(home) = rights.home {
        rules.push(format!("home={home}"));
    }
    if !rights.databases.is_empty() {
        let numbers = Vec::from_iter(rights.databases.iter().map(ToString::to_string));
        rules.push(format!("db={}", numbers.join(",")));
    } else if rights.home.is_some() {
        rules.push("resetdbs".to_owned());
    }
    rules.extend(rights.rules.iter().flat_map(|text| words(text)));
    rules
}

/// Returns the glob patterns of the names under `prefix`. As in a token, `player/1` covers `player/1/bag`, but not `player/10`.
fn patterns_of(prefix: &str) -> Vec<String> {
    let escaped =
        prefix.chars().flat_map(|it| "*?[\\".contains(it).then_some('\\').into_iter().chain([it]));
    let escaped = String::from_iter(escaped);
    if prefix.is_empty() || prefix.ends_with(['/', ':']) {
        vec![format!("{escaped}*")]
    } else {
        vec![format!("{escaped}/*"), escaped]
    }
}

/// A new password.
struct Password {
    digest: Digest,
    /// The password itself, if the caller doesn't know it yet.
    generated: Option<String>,
    /// Its hash, if the user has this password already.
    stored: Option<PasswordHash>,
}

impl Password {
    /// Reads the password, or generates one.
    fn new(source: &NewPassword) -> Result<Self> {
        Ok(Self::given(source)?.unwrap_or_else(|| {
            let password = generate_password(PASSWORD_BITS);
            Self {
                digest: Digest::of(password.as_bytes()),
                generated: Some(password),
                stored: None,
            }
        }))
    }

    /// Returns the hash to store. A generated password is too long to guess, so its logins needn't pay for a slow hash.
    fn hash(&self) -> PasswordHash {
        match (&self.generated, &self.stored) {
            (Some(_), _) => PasswordHash::Unsalted(self.digest),
            (None, Some(stored @ PasswordHash::Salted(_))) => stored.clone(),
            (None, _) => PasswordHash::salted(self.digest),
        }
    }

    fn given(source: &NewPassword) -> Result<Option<Self>> {
        let Some(path) = source.new_password_file.as_deref() else { return Ok(None) };
        let password = match path == Path::new("-") {
            true => input::text("-".to_owned())?.trim_ascii().to_owned(),
            false => secret::password_of(path, "--new-password-file")?,
        };
        if password.is_empty() {
            return Err(Failure::Refused(
                "--new-password-file: standard input is empty".to_owned(),
            ));
        }
        Ok(Some(Self { digest: Digest::of(password.as_bytes()), generated: None, stored: None }))
    }
}

/// A line of `ACL LIST`.
#[derive(Default, Serialize)]
struct Listed {
    name: String,
    enabled: bool,
    /// Whether any password is accepted.
    nopass: bool,
    passwords: usize,
    #[serde(skip)]
    hashes: Vec<String>,
    /// The rules for keys, channels, databases and commands.
    rules: String,
}

impl Listed {
    fn parse(line: &str) -> Self {
        let mut words = line.split(' ').skip(1);
        let mut user =
            Self { name: words.next().unwrap_or_default().to_owned(), ..Self::default() };
        let mut rules = Vec::new();
        for word in words {
            match (word, word.strip_prefix('#')) {
                (_, Some(hash)) => user.hashes.push(hash.to_owned()),
                ("on" | "off", _) => user.enabled = word == "on",
                ("nopass", _) => user.nopass = true,
                ("resetchannels", _) => {}
                _ => rules.push(word),
            }
        }
        Self { passwords: user.hashes.len(), rules: rules.join(" "), ..user }
    }

    /// Returns the user's hash of `password`, if it has that password.
    fn hash_of(&self, password: &Password) -> Option<PasswordHash> {
        let mut hashes = self.hashes.iter().filter_map(|it| PasswordHash::parse(it));
        hashes.find(|hash| hash.matches(&password.digest))
    }

    fn row(&self) -> [String; 4] {
        let passwords = match self.nopass {
            true => "any".to_owned(),
            false if self.name == DEFAULT => "file".to_owned(),
            false => self.passwords.to_string(),
        };
        let state = if self.enabled { "enabled" } else { "disabled" };
        [self.name.clone(), state.to_owned(), passwords, self.rules.clone()]
    }
}

fn print<'a>(users: impl IntoIterator<Item = &'a Listed>, out: &mut Output) -> Result {
    if out.is_json() {
        return users.into_iter().try_for_each(|user| out.json(user));
    }
    let header = ["user", "state", "passwords", "rules"];
    out.columns(Some(header), [Left, Left, Right, Left], users.into_iter().map(Listed::row))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefixes_match_whole_segments() {
        for (prefix, expected) in
            [("player/1", "player/1/* player/1"), ("shop:", "shop:*"), ("a*/", r"a\*/*"), ("", "*")]
        {
            assert_eq!(patterns_of(prefix).join(" "), expected);
        }
    }
}
