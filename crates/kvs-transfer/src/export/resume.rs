//! Keeps an import from adding a file's rows twice.
//!
//! Adding to scores, or appending without keys, can't be repeated. So each batch of such an import is a transaction that also
//! stores a [`Receipt`] in the entity, under an idempotency key with the file's digest. The next import of that file continues
//! after the receipt's rows. Receipts expire after 30 days.
//!
//! A receipt outlasts the deletion of its entity, as idempotency keys do. So it also has the entity's length, which shows whether
//! the imported rows may have been removed since. For a board it names the open periods, so that no file is split between two
//! weeks unless the user asks for that.

use std::collections::BTreeSet;
use std::io::BufRead;

use kvs::entities::{Executor, IdempotentRequest};
use kvs::env::blocking;
use kvs::{IdempotencyKey, Kvs, Value};
use kvs_frontend::error::{Failure, Result};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3;

use super::import::{Importer, Job};
use crate::records::Source;

/// How far the import of a file has got.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Receipt {
    /// The rows that were written, and the new items among them.
    pub(super) rows: u64,
    pub(super) added: u64,
    /// The entity's length after the last of them. It is 0 if the import stores no receipts.
    length: u64,
    /// The [periods](Importer::periods) that got those rows.
    periods: String,
    /// The number of rows to write, which options such as `totals` change.
    total: u64,
}

impl Receipt {
    /// Returns the receipt after further `rows`, of which `added` were new.
    ///
    /// # Errors
    /// Fails if these rows went into other `periods` than the earlier ones.
    pub(super) fn plus(&self, rows: usize, added: u64, periods: &str) -> Result<Self, String> {
        if !self.fits(periods) {
            return Err(format!(
                "the open periods have changed from {} to {periods}",
                self.periods
            ));
        }
        Ok(Self {
            rows: self.rows + rows as u64,
            added: self.added + added,
            periods: periods.to_owned(),
            ..*self
        })
    }

    fn fits(&self, periods: &str) -> bool {
        self.periods.is_empty() || self.periods == periods
    }
}

/// Reads and stores the receipt of one file in one entity.
pub(super) struct Receipts {
    kvs: Kvs,
    name: String,
    request: IdempotentRequest,
    /// What the entity holds, unless another import has changed it.
    stored: Option<Receipt>,
}

impl Receipts {
    /// Looks for an earlier import of the job's file, which has `total` rows. Returns the receipt to continue from.
    pub(super) async fn open(
        job: &Job,
        importer: &impl Importer,
        total: u64,
    ) -> Result<(Self, Receipt)> {
        let (source, reading) = (job.input.source.clone(), reading(job, importer));
        let digest = blocking(move || digest(&source, &reading)).await;
        let digest = digest.map_err(|error| Failure::input(job.input.source.name(), error))?;
        let key = IdempotencyKey::new(format!("import/{digest:032x}"))?;
        let request = key.with_window(IdempotencyKey::WINDOW_MAX)?.request(b"");
        let mut this = Self { kvs: job.kvs.clone(), name: job.name.clone(), request, stored: None };
        this.stored = this.read(job.kvs.entities()).await?;
        let start = match this.stored.clone() {
            Some(earlier) => {
                let length = importer.length().await?;
                // A queue is also empty once its consumers have taken the rows.
                let is_cleared = length == 0 && importer.ranking().is_some();
                start(job, earlier, total, (length, is_cleared), importer.periods())?
            }
            None => Receipt::default(),
        };
        Ok((this, Receipt { total, ..start }))
    }

    /// Writes `items`, which follow those of `before`, and their receipt in one transaction. Returns that receipt.
    pub(super) async fn write<I: Importer>(
        &mut self,
        importer: &mut I,
        items: &[I::Item],
        before: &Receipt,
    ) -> Result<Receipt> {
        let (this, original) = (&*self, &*importer);
        let attempts = this.kvs.transact(this.names(), |step| async move {
            if this.read(&step).await? != this.stored {
                return Err(Failure::Refused("another import of this file is running".to_owned()));
            }
            // An attempt may be discarded, so it must not change the importer's counts.
            let mut importer = original.clone();
            importer.bind(&step, &this.name);
            let added = importer.write(items).await?;
            let length = importer.length().await?;
            let receipt = before.plus(items.len(), added, importer.periods());
            let receipt = Receipt { length, ..receipt.map_err(Failure::Refused)? };
            step.store_reply(&this.names(), &this.request, receipt.to_bytes()?).await?;
            Ok::<_, Failure>((importer, receipt))
        });
        let (written, receipt) = Box::pin(attempts).await?;
        *importer = written;
        importer.bind(self.kvs.entities(), &self.name);
        self.stored = Some(receipt.clone());
        Ok(receipt)
    }

    async fn read(&self, entities: &Executor) -> Result<Option<Receipt>> {
        let reply = entities.stored_reply(&self.names(), &self.request).await?;
        Ok(reply.map(|bytes| Receipt::from_bytes(&bytes)).transpose()?)
    }

    fn names(&self) -> BTreeSet<Vec<u8>> {
        BTreeSet::from([self.name.clone().into_bytes()])
    }
}

/// Decides where to start after an `earlier` import of the same file, into an entity that now has this `length` and these `periods`.
fn start(
    job: &Job,
    earlier: Receipt,
    total: u64,
    (length, is_cleared): (u64, bool),
    periods: &str,
) -> Result<Receipt> {
    let (name, rows, options) = (&job.name, earlier.rows, &job.options);
    // With other rows, the earlier position means nothing.
    if rows >= earlier.total || earlier.total != total {
        let part = if rows < earlier.total { " in part, with other options" } else { "" };
        return match options.again || is_cleared {
            true => Ok(Receipt::default()),
            false => Err(job.input.refused(format!(
                "this file was already imported into {name:?}{part}; to add its records a second time, pass --again"
            ))),
        };
    }
    if options.resume {
        return Ok(Receipt { periods: String::new(), ..earlier });
    }
    // `again` doesn't restart an intact import, so that repeating an interrupted command is always safe.
    let problem = if !earlier.fits(periods) {
        format!(
            "the open periods have since changed from {} to {periods}; pass --resume to add the rest there",
            earlier.periods
        )
    } else if length >= earlier.length {
        return Ok(earlier);
    } else if options.again {
        return Ok(Receipt::default());
    } else {
        format!(
            "{name:?} has become shorter since; pass --resume to add the rest, or --again to add all of them"
        )
    };
    Err(job.input.refused(format!(
        "an earlier import added the first {rows} of its {total} records, but {problem}"
    )))
}

/// Describes which parts of the file are imported. The same file with other columns is another import.
fn reading(job: &Job, importer: &impl Importer) -> String {
    let columns: Vec<String> = match importer.ranking() {
        Some(ranking) => [ranking.member].into_iter().chain(ranking.scores).collect(),
        None => {
            let named = job.options.columns().into_iter().flat_map(|(option, columns)| {
                // Naming the default column changes nothing.
                let others = columns.iter().filter(move |it| !it.eq_ignore_ascii_case(option));
                others.map(move |column| format!("{option}={column}"))
            });
            named.collect()
        }
    };
    let path = job.options.read.records.as_deref().unwrap_or_default();
    format!("{path}\n{}\n", columns.join("\n").to_lowercase())
}

fn digest(source: &Source, reading: &str) -> std::io::Result<u128> {
    let (mut hasher, mut text) = (Xxh3::new(), source.reader());
    hasher.update(reading.as_bytes());
    loop {
        let bytes = text.fill_buf()?;
        let length = bytes.len();
        if length == 0 {
            return Ok(hasher.digest128());
        }
        hasher.update(bytes);
        text.consume(length);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_is_stable() {
        let receipt =
            Receipt { rows: 300, added: 2, length: 7, periods: "all".to_owned(), total: 9 };
        assert_eq!(receipt.to_bytes().unwrap(), b"\x01\x01\xAC\x02\x02\x07\x03all\x09");
        let source = Source::spool("file", b"value\na\n".as_slice()).unwrap();
        let expected = xxhash_rust::xxh3::xxh3_128(b"\n\nvalue\na\n");
        assert_eq!(digest(&source, "\n\n").unwrap(), expected);
    }
}
