//! Parses an age identity file. No error quotes the file.

use age::{Identity, IdentityFile, NoCallbacks};
use kvs_frontend::parse::encoding;

use super::is_encrypted;
use super::key_name::KeyName;

const ADVICE: &str = "create a key with `kvs dump keygen FILE` or `age-keygen`";

/// The keys of one file.
pub(super) struct Keys {
    /// The key that encrypts.
    pub(super) first: Key,
    others: Vec<Key>,
}

/// A secret key.
pub(super) struct Key {
    /// A file with only this key, from which the library derives the recipient.
    pub(super) file: IdentityFile<NoCallbacks>,
    pub(super) identity: Box<dyn Identity + Send + Sync>,
    pub(super) name: KeyName,
}

impl Keys {
    /// Parses the content of a file. An error continues a sentence that starts with the file's name.
    pub(super) fn parse(bytes: &[u8]) -> Result<Self, String> {
        if is_encrypted(bytes) {
            return Err(
                "is itself encrypted; it must hold a secret key without a passphrase".to_owned()
            );
        }
        let text = encoding::unicode(bytes).ok_or_else(|| format!("is not text; {ADVICE}"))?;
        let mut keys = Vec::new();
        for (index, line) in text.lines().enumerate() {
            // Appending one file to another leaves a byte-order mark in the middle.
            let line = line.trim_start_matches('\u{feff}').trim();
            if !line.is_empty() && !line.starts_with('#') {
                let invalid = || format!("has {} on line {}; {ADVICE}", describe(line), index + 1);
                keys.push(Key::parse(line).ok_or_else(invalid)?);
            }
        }
        let mut keys = keys.into_iter();
        let first = keys.next().ok_or_else(|| format!("has no key; {ADVICE}"))?;
        Ok(Self { first, others: keys.collect() })
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Key> {
        std::iter::once(&self.first).chain(&self.others)
    }

    /// Lists the public keys for a message.
    pub(super) fn names(&self) -> String {
        Vec::from_iter(self.iter().map(|key| key.name.to_string())).join(", ")
    }
}

impl Key {
    fn parse(line: &str) -> Option<Self> {
        let parse = || IdentityFile::from_buffer(line.as_bytes()).ok();
        let (file, mut public) = (parse()?, Vec::new());
        file.write_recipients_file(&mut public).ok()?;
        let name = KeyName::of(&public)?;
        Some(Self { file, identity: parse()?.into_identities().ok()?.pop()?, name })
    }
}

/// Says what a line is that is not a usable key.
fn describe(line: &str) -> &'static str {
    const KINDS: &[(&str, &str)] = &[
        ("age1", "a public key instead of a secret key"),
        ("Public key:", "a public key instead of a secret key"),
        ("AGE-SECRET-KEY-", "a truncated or mistyped key"),
        ("AGE-PLUGIN-", "an unsupported plugin's key"),
        ("-----BEGIN", "an unsupported SSH, PEM or passphrase-protected key"),
    ];
    let kind = KINDS.iter().find(|(prefix, _)| line.starts_with(prefix));
    kind.map_or("something other than an age secret key", |&(_, kind)| kind)
}
