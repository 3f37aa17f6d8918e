//! The baseline: tantivy used directly, on its own directory.

use std::ops::Range;
use std::time::Duration;

use tantivy::collector::{Count, TopDocs};
use tantivy::query::QueryParser;
use tantivy::schema::{
    FAST, Field, INDEXED, IndexRecordOption, STORED, Schema, TextFieldIndexing, TextOptions, Value,
};
use tantivy::tokenizer::{AsciiFoldingFilter, LowerCaser, SimpleTokenizer, TextAnalyzer};
use tantivy::{Index, IndexReader, IndexWriter, ReloadPolicy, TantivyDocument, Term};
use tempfile::TempDir;

use super::corpus::Document;
use crate::Result;
use crate::measure::now;

/// The indexing buffer, which is flushed to a segment when it is full.
const BUFFER_BYTES: usize = 50 << 20;

struct Fields {
    key: Field,
    record: Field,
    title: Field,
    text: Field,
    team: Field,
    date: Field,
    goals: Field,
}

pub(super) struct Bare {
    fields: Fields,
    writer: Option<IndexWriter>,
    reader: IndexReader,
    directory: TempDir,
}

fn schema() -> (Schema, Fields) {
    let mut schema = Schema::builder();
    let strings = |analyzer, option| {
        let indexing =
            TextFieldIndexing::default().set_tokenizer(analyzer).set_index_option(option);
        TextOptions::default().set_indexing_options(indexing)
    };
    let words = || strings("words", IndexRecordOption::WithFreqsAndPositions);
    let whole = || strings("raw", IndexRecordOption::Basic).set_fast("raw");
    let fields = Fields {
        key: schema.add_text_field("key", whole().set_stored()),
        record: schema.add_bytes_field("record", STORED),
        title: schema.add_text_field("title", words()),
        text: schema.add_text_field("text", words()),
        team: schema.add_text_field("team", whole()),
        date: schema.add_text_field("date", whole()),
        goals: schema.add_i64_field("goals", INDEXED | FAST),
    };
    (schema.build(), fields)
}

fn with_words(index: &Index) {
    let words = TextAnalyzer::builder(SimpleTokenizer::default()).filter(LowerCaser);
    index.tokenizers().register("words", words.filter(AsciiFoldingFilter).build());
}

fn reader(index: &Index) -> Result<IndexReader> {
    Ok(index.reader_builder().reload_policy(ReloadPolicy::Manual).try_into()?)
}

impl Bare {
    pub(super) fn new() -> Result<Self> {
        let ((schema, fields), directory) = (schema(), tempfile::tempdir()?);
        let index = Index::create_in_dir(directory.path(), schema)?;
        with_words(&index);
        let writer = Some(index.writer_with_num_threads(1, BUFFER_BYTES)?);
        Ok(Self { fields, writer, reader: reader(&index)?, directory })
    }

    /// Indexes these documents, replacing any with the same keys.
    pub(super) fn put(&mut self, numbers: Range<u64>) -> Result {
        let writer = self.writer.as_mut().ok_or("there is no writer")?;
        let fields = &self.fields;
        for one in numbers.map(Document::new) {
            let mut document = TantivyDocument::new();
            document.add_text(fields.key, one.key());
            document.add_bytes(fields.record, &serde_json::to_vec(&one)?);
            document.add_text(fields.title, &one.title);
            document.add_text(fields.text, &one.text);
            document.add_text(fields.team, &one.team);
            document.add_text(fields.date, &one.date);
            document.add_i64(fields.goals, one.goals);
            writer.delete_term(Term::from_field_text(fields.key, &one.key()));
            writer.add_document(document)?;
        }
        writer.commit()?;
        Ok(self.reader.reload()?)
    }

    /// Waits for all segment merges.
    pub(super) fn merge(&mut self) -> Result {
        if let Some(writer) = self.writer.take() {
            writer.wait_merging_threads()?;
        }
        let index = self.reader.searcher().index().clone();
        self.writer = Some(index.writer_with_num_threads(1, BUFFER_BYTES)?);
        Ok(self.reader.reload()?)
    }

    /// Reads the top ten documents, and returns the total number of matches.
    pub(super) fn find(&self, query: &str) -> Result<u64> {
        find(&self.reader, &self.fields, query)
    }

    /// Returns the time to open the index and run one query.
    pub(super) fn first(&self, query: &str) -> Result<Duration> {
        let began = now();
        let index = Index::open_in_dir(self.directory.path())?;
        with_words(&index);
        find(&reader(&index)?, &self.fields, query)?;
        Ok(began.elapsed())
    }

    /// Returns the size of the directory after all merges.
    pub(super) fn bytes(&mut self) -> Result<u64> {
        self.merge()?;
        let mut bytes = 0;
        for file in std::fs::read_dir(self.directory.path())? {
            bytes += file?.metadata()?.len();
        }
        Ok(bytes)
    }
}

fn find(reader: &IndexReader, fields: &Fields, query: &str) -> Result<u64> {
    let searcher = reader.searcher();
    let mut parser = QueryParser::for_index(searcher.index(), vec![fields.title, fields.text]);
    parser.set_conjunction_by_default();
    let query = parser.parse_query(query)?;
    let best = TopDocs::with_limit(10).order_by_score();
    let (total, best) = searcher.search(&*query, &(Count, best))?;
    for (_, address) in best {
        let document: TantivyDocument = searcher.doc(address)?;
        let record = document.get_first(fields.record).and_then(|record| record.as_bytes());
        let _: Document = serde_json::from_slice(record.unwrap_or_default())?;
    }
    Ok(total as u64)
}
