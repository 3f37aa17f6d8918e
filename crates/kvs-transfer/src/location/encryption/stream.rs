//! Encrypts and decrypts streams. All calls block.

use std::collections::VecDeque;
use std::io::{self, BufReader, ErrorKind, Read, Write};
use std::sync::Arc;

use age::stream::StreamWriter;
use age::{DecryptError, Decryptor, Encryptor, Identity, Recipient};
use kvs_frontend::message::one_line;
use parking_lot::Mutex;

use super::KeyFile;
use super::key_name::{KeyName, Named};
use super::keys::Keys;
use super::size::{CHUNK_BYTES, HEADER_BYTES_MAX, size_of_tags};
use crate::location::Payload;

impl KeyFile {
    /// Returns a payload that encrypts `plain` to the first key while it is read.
    pub(in crate::location) fn encrypt(&self, plain: Payload) -> io::Result<Payload> {
        let keys = self.keys().map_err(|failure| denied(one_line(&failure)))?;
        let recipients = keys.first.file.to_recipients().map_err(io::Error::other)?;
        let name = &keys.first.name;
        let named = Vec::from_iter(recipients.iter().map(|it| Named { recipient: &**it, name }));
        let encryptor = Encryptor::with_recipients(named.iter().map(|it| it as &dyn Recipient));
        let output = Queue::default();
        let writer = encryptor.map_err(io::Error::other)?.wrap_output(output.clone())?;
        let size = output.size() as u64 + plain.size + size_of_tags(plain.size);
        let reader = Encrypting {
            plain: plain.reader,
            chunk: vec![0; CHUNK_BYTES],
            writer: Some(writer),
            output,
        };
        Ok(Payload { size, reader: Box::new(reader) })
    }
}

/// Turns the library's writer into a reader. It holds at most two chunks of output.
struct Encrypting {
    plain: Box<dyn Read + Send>,
    chunk: Vec<u8>,
    /// `None` once `plain` is exhausted.
    writer: Option<StreamWriter<Queue>>,
    output: Queue,
}

impl Read for Encrypting {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.output.size() == 0
            && let Some(writer) = &mut self.writer
        {
            let count = self.plain.read(&mut self.chunk)?;
            writer.write_all(self.chunk.get(..count).unwrap_or_default())?;
            if count == 0 {
                self.writer.take().map(StreamWriter::finish).transpose()?;
            }
        }
        self.output.0.lock().read(buffer)
    }
}

/// Bytes that are written through one clone, and read through another.
#[derive(Clone, Default)]
struct Queue(Arc<Mutex<VecDeque<u8>>>);

impl Queue {
    fn size(&self) -> usize {
        self.0.lock().len()
    }
}

impl Write for Queue {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Decrypts `input` to `output`. The caller names the object in an error.
///
/// # Errors
/// [`ErrorKind::InvalidData`] if the object is damaged, and [`ErrorKind::PermissionDenied`] if no key fits.
pub(in crate::location) fn decrypt(
    key_file: Option<&KeyFile>,
    mut input: impl Read,
    output: &mut impl Write,
) -> io::Result<()> {
    let mut head = Vec::new();
    input.by_ref().take(HEADER_BYTES_MAX).read_to_end(&mut head)?;
    if Decryptor::new_buffered(head.as_slice()).is_err() {
        return Err(bad_header());
    }
    let needed = KeyName::in_header(&head);
    let key_file = key_file.ok_or_else(|| {
        let key = needed.as_ref().map_or("its key".to_owned(), |name| format!("the key {name}"));
        denied(format!(
            "it is encrypted, and no key is set; pass the file with {key} in --backup-key-file"
        ))
    })?;
    let keys = key_file.keys().map_err(|it| {
        denied(format!("it is encrypted, and the keys are unusable: {}", one_line(&it)))
    })?;
    let identities = keys.iter().map(|key| &*key.identity as &dyn Identity);
    let decryptor = Decryptor::new_buffered(head.as_slice().chain(BufReader::new(input)));
    let mut plain =
        decryptor.and_then(|it| it.decrypt(identities)).map_err(|error| match error {
            DecryptError::NoMatchingKeys => no_matching_key(needed, &keys, key_file),
            _ => bad_header(),
        })?;
    io::copy(&mut plain, output).map(drop).map_err(|error| match error.kind() {
        ErrorKind::InvalidData | ErrorKind::UnexpectedEof => {
            damaged("the encrypted data is truncated or damaged")
        }
        _ => error,
    })
}

/// Explains why none of `keys` fits a header that names the key `needed`.
fn no_matching_key(needed: Option<KeyName>, keys: &Keys, file: &KeyFile) -> io::Error {
    let advice = match needed {
        Some(name) if keys.iter().any(|key| key.name == name) => return bad_header(),
        Some(name) => format!("append the key {name} to that file"),
        None => "append its key to that file. If that key is already there, the header is damaged"
            .to_owned(),
    };
    let (path, names) = (file.path().display(), keys.names());
    denied(format!("it is encrypted to another key than those in {path} ({names}); {advice}"))
}

fn bad_header() -> io::Error {
    damaged("the encryption header is truncated or damaged")
}

fn denied(problem: String) -> io::Error {
    io::Error::new(ErrorKind::PermissionDenied, problem)
}

fn damaged(problem: &'static str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, problem)
}
