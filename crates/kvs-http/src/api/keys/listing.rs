//! Builds a page of the key browser: filters the [scanned](super::scan) keys, and groups them by prefix.
//!
//! After a group, the listing seeks past all of its keys. So a prefix with millions of keys costs one scan.

use std::time::Duration;

use kvs::Kvs;
use kvs_frontend::access::users::User;
use kvs_frontend::access::{self, glob};
use kvs_frontend::status::printable::printable;
use serde::Serialize;
use tokio::time::Instant;
use utoipa::ToSchema;

use super::scan::{Found, Scanned, end_of, scan};
use crate::response::{ApiError, ApiResult};

/// The bytes that end a group's prefix.
const DELIMITERS: &[u8] = b":/";
/// The maximum number of scans for one page.
const SCANS_MAX: usize = 64;
/// A page that has made progress starts no further scan after this time.
const SCAN_TIME: Duration = Duration::from_secs(1);
/// The maximum work of matching a pattern against the keys of one scan, in bytes of the pattern.
const MATCH_STEPS_MAX: usize = 50_000_000;

/// The keys that share a prefix up to a delimiter.
#[derive(Serialize, ToSchema)]
pub(super) struct KeyGroup {
    /// The escaped prefix, which ends with `:` or `/`.
    prefix: String,
    /// The number of keys that were counted.
    keys: usize,
    /// Whether the group may have more keys than that.
    more: bool,
}

/// One page. It may be short or empty without being the last.
#[derive(Default)]
pub(super) struct Page {
    pub(super) groups: Vec<KeyGroup>,
    pub(super) keys: Vec<Found>,
    /// The name after which the next page starts. It reveals no key that the user may not read.
    pub(super) next: Option<Vec<u8>>,
}

/// The selection of keys to list.
pub(super) struct Listing<'a> {
    pub(super) kvs: &'a Kvs,
    pub(super) user: &'a User,
    pub(super) prefix: Vec<u8>,
    pub(super) kind: Option<String>,
    /// Whether to list every key instead of groups.
    pub(super) is_flat: bool,
    /// A glob pattern that keys must match.
    pub(super) pattern: Option<Vec<u8>>,
}

impl Listing<'_> {
    /// Selects the keys that match `pattern`, without groups. Only those under its literal prefix are scanned.
    pub(super) fn search(&mut self, pattern: Vec<u8>) {
        self.prefix = glob::literal_prefix(&pattern).to_vec();
        (self.pattern, self.is_flat) = (Some(pattern), true);
    }

    /// Returns about `limit` groups and keys that sort after `after`.
    pub(super) async fn page(&self, mut after: Vec<u8>, limit: usize) -> ApiResult<Page> {
        let database = self.kvs.entities().selected();
        let may_read = |name: &[u8]| access::may_read(self.user, database, name);
        let is_full = |page: &Page| page.groups.len() + page.keys.len() >= limit;
        let prefixes = access::prefixes(self.user, &self.prefix);
        let deadline = Instant::now() + SCAN_TIME;
        let mut page = Page::default();
        for _ in 0..SCANS_MAX {
            let Some(prefix) = prefixes.iter().find(|prefix| after < end_of(prefix)) else {
                return Ok(Page { next: None, ..page });
            };
            if is_full(&page) || (page.next.is_some() && Instant::now() >= deadline) {
                break;
            }
            let Scanned { mut found, end } =
                scan(self.kvs, prefix, &after, self.kind.as_deref()).await?;
            found.retain(|it| may_read(&it.name));
            self.keep_matches(&mut found)?;
            for keys in found.chunk_by(|one, next| self.item(one) == self.item(next)) {
                if is_full(&page) {
                    return Ok(page);
                }
                after = self.add(&mut page, keys, &end);
                page.next = Some(after.clone());
            }
            if after < end {
                after = end;
                if may_read(&after) || after == end_of(prefix) {
                    page.next = Some(after.clone());
                }
            }
        }
        match page.next {
            Some(_) => Ok(page),
            None => Err(ApiError::bad_request(
                "too few keys with this prefix match the user's key patterns; use a longer prefix",
            )),
        }
    }

    fn keep_matches(&self, found: &mut Vec<Found>) -> ApiResult<()> {
        let Some(pattern) = &self.pattern else { return Ok(()) };
        let (mut steps, mut is_complete) = (MATCH_STEPS_MAX, true);
        found.retain(|key| {
            let is_match = glob::matches_within(pattern, &key.name, false, &mut steps);
            is_complete &= is_match.is_some();
            is_match == Some(true)
        });
        match is_complete {
            true => Ok(()),
            false => Err(ApiError::bad_request("the pattern is too slow to match; shorten it")),
        }
    }

    /// Returns the prefix of the group that a key belongs to, if any.
    fn group<'a>(&self, key: &'a Found) -> Option<&'a [u8]> {
        let rest = key.name.get(self.prefix.len()..).filter(|_| !self.is_flat)?;
        let delimiter = rest.iter().position(|byte| DELIMITERS.contains(byte))?;
        key.name.get(..=self.prefix.len() + delimiter)
    }

    /// Returns the name under which a key is listed.
    fn item<'a>(&self, key: &'a Found) -> &'a [u8] {
        self.group(key).unwrap_or(&key.name)
    }

    /// Adds the `keys` of one item, from a scan up to `scanned`. Returns the last name that the item covers.
    fn add(&self, page: &mut Page, keys: &[Found], scanned: &[u8]) -> Vec<u8> {
        let Some(prefix) = keys.first().and_then(|key| self.group(key)) else {
            page.keys.extend_from_slice(keys);
            return keys.first().map(|key| key.name.clone()).unwrap_or_default();
        };
        let end = end_of(prefix);
        match (keys, scanned < end.as_slice()) {
            ([only], false) => page.keys.push(only.clone()),
            (_, more) => {
                page.groups.push(KeyGroup { prefix: printable(prefix), keys: keys.len(), more });
            }
        }
        end
    }
}
