//! The schema of an index: which fields are indexed, and how.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use tantivy::schema::{
    FAST, Field, INDEXED, IndexRecordOption, STORED, Schema, TextFieldIndexing, TextOptions,
};
use tantivy::tokenizer::Language;

use crate::analysis::{Analysis, KEYWORD, name};
use crate::error::{Result, SearchError};

/// The internal field for the document's key.
pub(crate) const KEY: &str = "_key";
/// The internal field for the original JSON document.
pub(crate) const RECORD: &str = "_record";
/// The maximum number of fields in an index.
pub const FIELDS_MAX: usize = 256;

/// The indexed fields of a document.
///
/// A field name refers to a member of the document's JSON object, and `team.name` to the member `name` of the nested
/// object `team`. Missing and `null` values are skipped. Each element of an array is indexed, and `lineup.name`
/// is the `name` of each object in the array `lineup`.
///
/// ```
/// use kvs_search::Fields;
///
/// let fields = Fields::new().text("home_team").keyword("division").integer("home_score");
/// assert_eq!(fields.to_string(), "division: keyword, home_score: integer, home_team: text");
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fields(BTreeMap<String, Kind>);

/// How a field is indexed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Kind {
    Text,
    Keyword,
    Integer,
    /// Text with stemming.
    Stemmed(Language),
    Number,
}

impl Kind {
    /// Returns whether query terms without a field name search this kind of field.
    pub(crate) fn is_text(self) -> bool {
        matches!(self, Self::Text | Self::Stemmed(_))
    }

    /// Returns the language of a text field with stemming.
    pub(crate) fn language(self) -> Option<Language> {
        match self {
            Self::Stemmed(language) => Some(language),
            _ => None,
        }
    }

    /// Returns whether hits can be sorted by this kind of field.
    pub(crate) fn is_sorted(self) -> bool {
        matches!(self, Self::Keyword | Self::Integer | Self::Number)
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text => f.write_str("text"),
            Self::Keyword => f.write_str("keyword"),
            Self::Integer => f.write_str("integer"),
            Self::Number => f.write_str("number"),
            Self::Stemmed(language) => write!(f, "text in {}", name(*language)),
        }
    }
}

impl Fields {
    /// Creates an empty set of fields.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a text field, which is split into words, ignoring case and accents. Query terms without a field name search
    /// all text fields.
    #[must_use]
    pub fn text(self, name: impl Into<String>) -> Self {
        self.with(name, Kind::Text)
    }

    /// Adds a text field with stemming for `language`, so that `goals` also finds `goal`. Wildcards match against the
    /// stems.
    ///
    /// ```
    /// use kvs_search::{Fields, Language};
    ///
    /// let fields = Fields::new().text_in("report", Language::English);
    /// assert_eq!(fields.to_string(), "report: text in english");
    /// ```
    #[must_use]
    pub fn text_in(self, name: impl Into<String>, language: Language) -> Self {
        self.with(name, Kind::Stemmed(language))
    }

    /// Adds a keyword field, which matches only as a whole, as in `division:"serie a"`. Case and accents are ignored.
    #[must_use]
    pub fn keyword(self, name: impl Into<String>) -> Self {
        self.with(name, Kind::Keyword)
    }

    /// Adds a 64-bit integer field.
    #[must_use]
    pub fn integer(self, name: impl Into<String>) -> Self {
        self.with(name, Kind::Integer)
    }

    /// Adds a floating-point field. It has about 15 significant digits, so use [`integer`](Self::integer) for longer
    /// integers.
    #[must_use]
    pub fn number(self, name: impl Into<String>) -> Self {
        self.with(name, Kind::Number)
    }

    /// Returns the names of the fields, in alphabetical order.
    ///
    /// ```
    /// let fields = kvs_search::Fields::new().text("Player Name").integer("3P").number("FG%");
    /// assert_eq!(fields.names().collect::<Vec<_>>(), ["3P", "FG%", "Player Name"]);
    /// assert!(fields.is_integer("3P") && fields.is_number("FG%") && fields.is_text("Player Name"));
    /// ```
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.iter().map(|(name, _)| name)
    }

    /// Returns whether `name` is a text field, with or without stemming.
    pub fn is_text(&self, name: &str) -> bool {
        self.kind(name).is_some_and(Kind::is_text)
    }

    /// Returns whether `name` is an integer field.
    pub fn is_integer(&self, name: &str) -> bool {
        self.kind(name) == Some(Kind::Integer)
    }

    /// Returns whether `name` is a floating-point field.
    pub fn is_number(&self, name: &str) -> bool {
        self.kind(name) == Some(Kind::Number)
    }

    fn with(mut self, name: impl Into<String>, kind: Kind) -> Self {
        self.0.insert(name.into(), kind);
        self
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, Kind)> {
        self.0.iter().map(|(name, kind)| (name.as_str(), *kind))
    }

    /// Returns the kind of the field `name`.
    pub(crate) fn kind(&self, name: &str) -> Option<Kind> {
        self.0.get(name).copied()
    }

    /// Returns the kind of the field `name` if `is_allowed` accepts it, and otherwise an error that lists the fields it
    /// does accept.
    pub(crate) fn check(
        &self,
        name: &str,
        action: &str,
        is_allowed: impl Fn(Kind) -> bool,
    ) -> Result<Kind> {
        self.kind(name).filter(|kind| is_allowed(*kind)).ok_or_else(|| {
            let right = self.iter().filter(|(_, kind)| is_allowed(*kind)).map(|(name, _)| name);
            let right = right.collect::<Vec<_>>().join(", ");
            let problem = match right.is_empty() {
                true => format!("the index has no field that can be {action}"),
                false => format!("only these fields can be {action}: {right}"),
            };
            SearchError::Field { name: name.to_owned(), problem }
        })
    }

    /// Builds the tantivy schema.
    pub(crate) fn schema(&self, analysis: Analysis) -> Result<Schema> {
        if self.0.is_empty() || self.0.len() > FIELDS_MAX {
            let problem =
                format!("an index must have 1 to {FIELDS_MAX} fields, not {}", self.0.len());
            return Err(SearchError::Field { name: String::new(), problem });
        }
        let mut schema = Schema::builder();
        schema.add_text_field(
            KEY,
            strings("raw", IndexRecordOption::Basic).set_stored().set_fast("raw"),
        );
        schema.add_bytes_field(RECORD, STORED);
        for (name, kind) in self.iter() {
            check_name(name)?;
            let field = match kind {
                Kind::Text | Kind::Stemmed(_) => {
                    schema.add_text_field(name, words(&analysis.analyzer(kind.language())))
                }
                Kind::Keyword => {
                    let options = strings(KEYWORD, IndexRecordOption::Basic);
                    schema.add_text_field(name, options.set_fast(KEYWORD))
                }
                Kind::Integer => schema.add_i64_field(name, INDEXED | FAST),
                Kind::Number => schema.add_f64_field(name, INDEXED | FAST),
            };
            if kind.is_text() && analysis == Analysis::V2 {
                schema.add_u64_field(&lengths_field(field), FAST);
            }
        }
        Ok(schema.build())
    }

    /// Returns the default fields: those that query terms without a field name search.
    pub(crate) fn texts(&self, schema: &Schema) -> Vec<Field> {
        let texts = self.iter().filter(|(_, kind)| kind.is_text());
        texts.filter_map(|(name, _)| schema.get_field(name).ok()).collect()
    }
}

impl fmt::Display for Fields {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (n, (name, kind)) in self.iter().enumerate() {
            let between = if n == 0 { "" } else { ", " };
            write!(f, "{between}{name}: {kind}")?;
        }
        Ok(())
    }
}

/// Returns the name of the internal field that stores how many positions each value of the text field `field` takes.
pub(crate) fn lengths_field(field: Field) -> String {
    format!("_lengths_{}", field.field_id())
}

fn words(analyzer: &str) -> TextOptions {
    strings(analyzer, IndexRecordOption::WithFreqsAndPositions)
}

fn strings(analyzer: &str, option: IndexRecordOption) -> TextOptions {
    let indexing = TextFieldIndexing::default().set_tokenizer(analyzer).set_index_option(option);
    TextOptions::default().set_indexing_options(indexing)
}

/// Checks that the name is neither reserved for internal fields nor read as a negation in a query.
fn check_name(name: &str) -> Result<()> {
    let starts_well = name.starts_with(|letter: char| !"_-".contains(letter) && letter != ' ');
    if starts_well && name.len() <= 255 && !name.contains(char::is_control) {
        return Ok(());
    }
    let problem = "a name must start with a character other than `_`, `-` or a space, contain no control characters, and be at most 255 bytes long";
    Err(SearchError::Field { name: name.to_owned(), problem: problem.to_owned() })
}
