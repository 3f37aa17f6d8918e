//! The name of a key, and the stanza that puts it in an object's header.
//!
//! An age file doesn't say which key it needs, so a damaged header looks like a wrong key. Our headers therefore have one more
//! stanza, `-> kvs-key NAME`, with an empty body. Other tools ignore it, and the header's MAC covers it. The name is only the start
//! of the public key, so it doesn't let a reader of the backup encrypt objects to that key.

use std::collections::HashSet;
use std::fmt;

use age::{EncryptError, Recipient};
use age_core::format::{FileKey, Stanza};

const TAG: &str = "kvs-key";
/// The length of a name. After the key's prefix, that leaves at least 85 bits.
const NAME_BYTES: usize = 24;

/// The start of a public key. It is displayed with an ellipsis.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct KeyName(String);

impl KeyName {
    /// Returns the name of a public key, unless that is too short or has other characters than a key.
    pub(super) fn of(public_key: &[u8]) -> Option<Self> {
        let name = public_key.get(..NAME_BYTES)?;
        let is_plain = name.iter().all(u8::is_ascii_alphanumeric);
        is_plain.then(|| Self(String::from_utf8_lossy(name).into_owned()))
    }

    /// Returns the name in the header at the start of `object`. A file from another tool has none.
    pub(super) fn in_header(object: &[u8]) -> Option<Self> {
        let prefix = format!("-> {TAG} ");
        let lines = object.split(|byte| *byte == b'\n');
        let mut header = lines.take_while(|line| !line.starts_with(b"---"));
        Self::of(header.find_map(|line| line.strip_prefix(prefix.as_bytes()))?)
    }
}

impl fmt::Display for KeyName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}…", self.0)
    }
}

/// Adds a key's name to its stanzas. A separate recipient would not do, because all recipients of a file need the same labels.
pub(super) struct Named<'a> {
    pub(super) recipient: &'a dyn Recipient,
    pub(super) name: &'a KeyName,
}

impl Recipient for Named<'_> {
    fn wrap_file_key(
        &self,
        file_key: &FileKey,
    ) -> Result<(Vec<Stanza>, HashSet<String>), EncryptError> {
        let (mut stanzas, labels) = self.recipient.wrap_file_key(file_key)?;
        stanzas.push(Stanza {
            tag: TAG.to_owned(),
            args: vec![self.name.0.clone()],
            body: Vec::new(),
        });
        Ok((stanzas, labels))
    }
}
