//! The public API of `kvs-search`.

mod root {
    use kvs_search::{
        ANSWER_BYTES_MAX, Answer, Attribute, COUNTS_MAX, DOCUMENT_BYTES_MAX, FIELDS_MAX, Fields,
        Found, HASH_QUERY_BYTES_MAX, HITS_MAX, HashQuery, HashSchema, Highlight, Hit, Index,
        Indexes, KEY_BYTES_MAX, KEYWORD_BYTES_MAX, LANGUAGES, Language, Moment, News,
        QUERY_BYTES_MAX, QUERY_DEPTH_MAX, Remote, Replacement, Request, Result, Search,
        SearchError, Source, Verified,
    };

    methods! { Answer { retryable } }
    methods! { Attribute {
        field, flags, kind_name, name, named(_, &str), numeric(&str), options, separator, sortable,
        tag(&str), text(&str), unstemmed, weight,
    } }
    methods! { Fields {
        integer(_, &str), keyword(_, &str), new, number(_, &str), text(_, &str),
        text_in(_, &str, _), is_integer, is_number, is_text, names,
    } }
    fields! { Found<String> { total, hits, counts, .. } }
    fields! { HashQuery {
        text, parameters, is_verbatim, wants_stop_words, attributes, ranges, names, sort,
        is_descending, limit, offset, ..
    } }
    methods! { HashQuery { new(&str) } }
    methods! { HashSchema {
        attributes, document, finds_earlier, language, new(Vec<&str>), only_later, prefixes,
        stop_words(_, Vec<&str>), with,
    } }
    fields! { Highlight { text, found, .. } }
    methods! { Highlight { html, marked } }
    fields! { Hit<String> { key, record, score, highlights, .. } }
    methods! { Index<String> {
        analysis, delete::<String>(_, Vec<_>), fields, hashes, is_empty, len,
        put::<String, String>(_, Vec<_>), rebuild, replacement, search(_, &str), search_hashes,
        search_text(_, &str), table, verify,
    } }
    methods! { Indexes {
        answer, carry_out, close, directory, exists, idle, in_database, name_of, new,
        open::<String>, open_following::<String>, open_hashes::<String>, pause, protect, remote,
        remove, reset, retain, source,
    } }
    fields! { Moment { number, changes } }
    fields! { News { moment, records, last, more } }
    trait_items! { Remote { carry_out, has_full_disk } }
    methods! { Replacement<String> { publish, put::<String, String>(_, Vec<_>) } }
    methods! { Request { is_query, overwrites } }
    methods! { Search<String> {
        count(_, &str), filter(_, &str), fresh, highlight, limit, offset, sort(_, &str),
        sort_descending(_, &str), stream, tie_break(_, &str), weight(_, &str, _),
    } }
    variants! { SearchError {
        NoIndex, OtherFields, Field, Document, Query, Overtaken, Follows, FollowsHashes, Changed,
        Damaged, Io, Engine, Partly, File, Elsewhere, KeyTaken, ..
    } }
    methods! { SearchError { is_retryable, outcome } }
    trait_items! { Source {
        begin, end, news, seen, begin_hashes, end_hashes, news_of_hashes, seen_of_hashes,
        is_upgraded,
    } }
    fields! { Verified { documents, files, bytes, mended, .. } }
}
