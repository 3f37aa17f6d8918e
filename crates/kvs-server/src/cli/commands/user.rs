//! `kvs user`: manages the users of a cluster. It sends servers only the hashes of passwords.

use std::path::Path;

use kvs::client::Connection;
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

const STILL_OPEN: &str = "warning: clients that don't log in still have full access. To refuse them, add an admin and run \
                          `kvs user disable default`";
const FILES_STILL_WORK: &str =
    "the password files keep working until they are removed from the nodes' settings";
const STILL_CONNECTED: &str = "Redis connections that logged in with an old password stay open. To close them, run \
                               `CLIENT KILL USER <name>` on every node";

/// Runs a subcommand of `kvs user`.
pub(crate) async fn run(command: UserCommand, connect: &ConnectArgs, out: &mut Output) -> Result {
    let server = connect.open_one().await?;
    let users: Vec<_> = server.users().await?.iter().map(|line| Listed::parse(line)).collect();
    let find = |name: &str| {
        let found = users.iter().find(|user| user.name == name);
        found.ok_or_else(|| Failure::not_found(format!("there is no user named {name:?}")))
    };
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
            warn_of_shared_home(&server, &name, out.is_json()).await;
            if find(DEFAULT).is_ok_and(|default| default.enabled && default.nopass) {
                note(STILL_OPEN, out.is_json());
            }
            Ok(())
        }
        UserCommand::Set { name, rights, password } => {
            let user = find(&name)?;
            let (mut rules, password) = (rules_of(rights), Password::given(&password)?);
            rules.extend(password.is_some().then(|| "resetpass".to_owned()));
            if rules.is_empty() {
                return Err(Failure::Usage("give something to change, such as --read".to_owned()));
            }
            let replaces_password = password.is_some() && user.passwords > 0;
            set(&server, &name, rules, password, out).await?;
            warn_of_shared_home(&server, &name, out.is_json()).await;
            if user.enabled && replaces_password {
                note(STILL_CONNECTED, out.is_json());
            }
            Ok(())
        }
        UserCommand::Rotate { name, finish: false, password } => {
            let password = Password::new(&password)?;
            let mut hashes = find(&name)?.hashes.iter().filter_map(|it| PasswordHash::parse(it));
            if hashes.any(|hash| hash.matches(&password.digest)) {
                return Err(Failure::Refused(format!("{name:?} already has this password")));
            }
            set(&server, &name, Vec::new(), Some(password), out).await
        }
        UserCommand::Rotate { name, finish: true, .. } => {
            let user = find(&name)?;
            let old = user.hashes.iter().rev().skip(1);
            set(&server, &name, old.map(|hash| format!("!{hash}")).collect(), None, out).await?;
            if user.enabled && user.passwords > 1 {
                note(STILL_CONNECTED, out.is_json());
            }
            Ok(())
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

/// Warns if the user `name` shares a home database by default, as its owner or as the other user.
async fn warn_of_shared_home(server: &Connection, name: &str, is_json: bool) {
    // The change has succeeded, and may have removed the caller's right to list users.
    let Ok(lines) = server.users().await else { return };
    let users: Vec<_> = lines.iter().map(|line| Listed::parse(line)).collect();
    if let Some((owner, other)) = shared_home(&users, name) {
        let warning = format!(
            "warning: the key patterns of {other:?} also apply in the home database of {owner:?}. Limit {other:?} with --databases"
        );
        note(&warning, is_json);
    }
}

/// Returns the owner of a home database, and a user who has all databases by default. One of them is `name`.
fn shared_home<'a>(users: &'a [Listed], name: &str) -> Option<(&'a str, &'a str)> {
    let user = users.iter().find(|user| user.name == name)?;
    let mut pairs = users.iter().flat_map(|other| [(user, other), (other, user)]);
    let (owner, other) =
        pairs.find(|(owner, other)| owner.has_rule(&["home="]) && other.is_unconfined())?;
    Some((owner.name.as_str(), other.name.as_str()))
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
    for pattern in rights.prefixes.iter().map(|prefix| pattern_of(prefix)) {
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

/// Returns the glob pattern of all names that start with `prefix`.
fn pattern_of(prefix: &str) -> String {
    let escaped =
        prefix.chars().flat_map(|it| "*?[\\".contains(it).then_some('\\').into_iter().chain([it]));
    escaped.chain(['*']).collect()
}

/// A new password.
struct Password {
    digest: Digest,
    /// The password itself, if the caller doesn't know it yet.
    generated: Option<String>,
}

impl Password {
    /// Reads the password, or generates one.
    fn new(source: &NewPassword) -> Result<Self> {
        Ok(Self::given(source)?.unwrap_or_else(|| {
            let password = generate_password(PASSWORD_BITS);
            Self { digest: Digest::of(password.as_bytes()), generated: Some(password) }
        }))
    }

    /// Returns the hash to store. A generated password is too long to guess, so its logins needn't pay for a slow hash.
    fn hash(&self) -> PasswordHash {
        match self.generated {
            Some(_) => PasswordHash::Unsalted(self.digest),
            None => PasswordHash::salted(self.digest),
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
        Ok(Some(Self { digest: Digest::of(password.as_bytes()), generated: None }))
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

    fn has_rule(&self, prefixes: &[&str]) -> bool {
        self.rules.split(' ').any(|rule| prefixes.iter().any(|prefix| rule.starts_with(*prefix)))
    }

    /// Returns whether the user has key patterns, but no rule about databases.
    fn is_unconfined(&self) -> bool {
        self.enabled
            && self.name != DEFAULT
            && self.has_rule(&["~", "%"])
            && !self.has_rule(&["home=", "db=", "alldbs", "resetdbs"])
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
    fn a_home_is_shared_with_users_that_have_no_database_rule() {
        let users = [
            "user default on nopass ~* &* +@all",
            "user ops on ~* &* alldbs +@all",
            "user web on ~* db=0 +@read",
            "user jobs on ~* &* home=2 resetdbs +@all -@admin",
            "user shop on ~shop:* +@read",
        ]
        .map(Listed::parse);
        for name in ["jobs", "shop"] {
            assert_eq!(shared_home(&users, name), Some(("jobs", "shop")));
        }
        assert_eq!(shared_home(&users, "web"), None);
    }
}
