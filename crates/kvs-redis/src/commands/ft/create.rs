//! `FT.CREATE`: parses the schema of an index.

use kvs::search::{Attribute, HashSchema, SearchError};
use kvs_frontend::access::users::Right;
use kvs_frontend::parse::index_fields::language;
use serde_json::Value;

use super::{CommandResult, ErrorReply, Request, args_and_options, count, name, text, unsupported};
use crate::call::Call;
use crate::commands::util::args::Options;

/// RediSearch's memory-saving options, which are accepted and ignored.
const IGNORED_OPTIONS: [&str; 5] = ["MAXTEXTFIELDS", "NOOFFSETS", "NOHL", "NOFIELDS", "NOFREQS"];

/// `FT.CREATE index [ON HASH] [PREFIX count prefix…] … SCHEMA field [AS name] type [option…] …`
pub(super) async fn create(call: &mut Call, request: Request) -> CommandResult {
    let ([_, name], mut options) = args_and_options(request, "ft.create")?;
    let (name, schema) = (self::name(name)?, parse_schema(&mut options)?);
    super::check_rights(call, Right::Write, &name, &schema)?;
    let found = async {
        let index = call.kvs().existing_index::<Value>(&name).await?;
        // This node's copy can briefly outlive a dropped index, so confirm that the index exists.
        Ok::<_, kvs::Error>(index.fields().await?)
    };
    match found.await {
        Err(kvs::Error::Search(SearchError::NoIndex)) => {}
        Err(error) => return Err(error.into()),
        Ok(_) => return Err(ErrorReply::new("Index already exists")),
    }
    call.kvs().index_of_hashes(&name, &schema).await?;
    call.reply.simple("OK");
    Ok(())
}

fn parse_schema(options: &mut Options) -> Result<HashSchema, ErrorReply> {
    let (mut prefixes, mut language, mut stop_words) = (Vec::new(), None, None);
    let mut only_later = false;
    while !options.next_is("SCHEMA") {
        if IGNORED_OPTIONS.into_iter().any(|hint| options.next_is(hint)) {
            continue;
        }
        if options.next_is("ON") {
            let what = options.value()?;
            if !what.eq_ignore_ascii_case(b"HASH") {
                return Err(unsupported(&[b"ON ", &what[..]].concat()));
            }
        } else if options.next_is("PREFIX") {
            prefixes = texts(options, "a prefix")?;
        } else if options.next_is("LANGUAGE") {
            let given = text(options.value()?, "a language")?;
            let known = self::language(&given);
            language = Some(known.map_err(|problem| ErrorReply::new(format!("ERR {problem}")))?);
        } else if options.next_is("STOPWORDS") {
            stop_words = Some(texts(options, "a stop word")?);
        } else if options.next_is("SKIPINITIALSCAN") {
            only_later = true;
        } else if options.next_is("SCORE") {
            if number(options)? != 1.0 {
                return Err(unsupported(b"a SCORE other than 1"));
            }
        } else {
            return Err(unsupported(&options.value()?));
        }
    }
    let mut schema = HashSchema::new(prefixes);
    if let Some(language) = language {
        schema = schema.language(language);
    }
    if let Some(words) = stop_words {
        schema = schema.stop_words(words);
    }
    if only_later {
        schema = schema.only_later();
    }
    if options.is_empty() {
        return Err(ErrorReply::syntax());
    }
    while !options.is_empty() {
        schema = schema.with(attribute(options)?);
    }
    Ok(schema)
}

/// Parses `count word…`.
fn texts(options: &mut Options, what: &str) -> Result<Vec<String>, ErrorReply> {
    let count = count(&options.value()?)?;
    (0..count).map(|_| text(options.value()?, what)).collect()
}

fn number(options: &mut Options) -> Result<f64, ErrorReply> {
    let number = text(options.value()?, "a number")?.parse().ok();
    number.ok_or_else(|| ErrorReply::new("ERR value is not a valid float"))
}

/// Parses `field [AS name] type [option…]`.
fn attribute(options: &mut Options) -> Result<Attribute, ErrorReply> {
    let field = text(options.value()?, "a field")?;
    let name = if options.next_is("AS") { Some(text(options.value()?, "a name")?) } else { None };
    let mut attribute = if options.next_is("TEXT") {
        text_options(Attribute::text(field), options)?
    } else if options.next_is("TAG") {
        tag_options(Attribute::tag(field), options)?
    } else if options.next_is("NUMERIC") {
        Attribute::numeric(field)
    } else {
        return Err(unsupported(&options.value()?));
    };
    let is_numeric = matches!(attribute.kind_name(), "NUMERIC");
    if options.next_is("SORTABLE") {
        attribute = attribute.sortable();
        if options.next_is("UNF") && !is_numeric {
            return Err(unsupported(b"UNF"));
        }
    }
    for option in ["NOINDEX", "INDEXEMPTY", "INDEXMISSING"] {
        if options.next_is(option) {
            return Err(unsupported(option.as_bytes()));
        }
    }
    Ok(match name {
        Some(name) => attribute.named(name),
        None => attribute,
    })
}

fn text_options(mut attribute: Attribute, options: &mut Options) -> Result<Attribute, ErrorReply> {
    loop {
        attribute = if options.next_is("WEIGHT") {
            attribute.weight(number(options)?)
        } else if options.next_is("NOSTEM") {
            attribute.unstemmed()
        } else if options.next_is("WITHSUFFIXTRIE") {
            attribute
        } else if options.next_is("PHONETIC") {
            return Err(unsupported(b"PHONETIC"));
        } else {
            return Ok(attribute);
        }
    }
}

fn tag_options(mut attribute: Attribute, options: &mut Options) -> Result<Attribute, ErrorReply> {
    loop {
        attribute = if options.next_is("SEPARATOR") {
            let given = text(options.value()?, "a separator")?;
            let mut letters = given.chars();
            match (letters.next(), letters.next()) {
                (Some(separator), None) => attribute.separator(separator),
                _ => return Err(ErrorReply::new("ERR SEPARATOR must be a single character")),
            }
        } else if options.next_is("WITHSUFFIXTRIE") {
            attribute
        } else if options.next_is("CASESENSITIVE") {
            return Err(unsupported(b"CASESENSITIVE"));
        } else {
            return Ok(attribute);
        }
    }
}
