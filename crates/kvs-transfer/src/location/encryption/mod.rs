//! Encryption of archives and segments in the [age](https://age-encryption.org/v1) format.
//!
//! An encrypted object is an ordinary age file whose plaintext is the unencrypted object. It is recognized by its first
//! bytes, whatever its name.
//!
//! - `key_file`: the keys, and their rotation. `keys`: the syntax of their file. `stream`: encrypts and decrypts.
//! - `key_name`: says in the header which key an object needs. `size`: what the format adds to an object.
//! - `disabled`: refuses every key, in a build without the `encryption` feature.

#[cfg(any(test, not(feature = "encryption")))]
#[cfg_attr(feature = "encryption", expect(unreachable_pub, reason = "only its test uses it"))]
mod disabled;
#[cfg(feature = "encryption")]
mod key_file;
#[cfg(feature = "encryption")]
mod key_name;
#[cfg(feature = "encryption")]
mod keys;
#[cfg(feature = "s3")]
mod size;
#[cfg(feature = "encryption")]
mod stream;
#[cfg(test)]
#[cfg(feature = "encryption")]
mod tests;

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;

use kvs::GuardedFile;

use super::local::{COPY_BUFFER_BYTES, detached};
#[cfg(not(feature = "encryption"))]
pub use disabled::KeyFile;
#[cfg(not(feature = "encryption"))]
pub(super) use disabled::decrypt;
#[cfg(feature = "encryption")]
pub use key_file::KeyFile;
#[cfg(feature = "s3")]
pub(super) use size::encrypted_size_max;
#[cfg(feature = "encryption")]
pub(super) use stream::decrypt;

/// The start of every age file.
const MAGIC: &[u8] = b"age-encryption.org/";

/// Returns whether an object that starts with `bytes` is encrypted.
pub(super) fn is_encrypted(bytes: &[u8]) -> bool {
    bytes.starts_with(MAGIC)
}

/// Opens the regular file at `path` if it is encrypted. A file that can't be read is left to the archive's reader.
pub(super) async fn open_if_encrypted(path: &Path) -> io::Result<Option<File>> {
    let path = path.to_owned();
    let open = move || {
        let file = File::open(Some(path).filter(|it| it.is_file())?).ok()?;
        let mut start = [0; MAGIC.len()];
        file.read_exact_at(&mut start, 0).ok()?;
        is_encrypted(&start).then_some(file)
    };
    detached(move || Ok(open())).await
}

/// Decrypts `input` into a file. The errors are those of `decrypt`.
pub(super) async fn decrypt_to_file(
    keys: Option<KeyFile>,
    input: File,
    output: GuardedFile,
) -> io::Result<()> {
    detached(move || {
        let mut output = BufWriter::with_capacity(COPY_BUFFER_BYTES, output);
        decrypt(keys.as_ref(), input, &mut output)?;
        output.flush()
    })
    .await
}
