//! `SORT` and `SORT_RO`, over lists, sets and sorted sets.
//!
//! The command runs in a transaction, which locks the keys of `BY` and `GET` as it reaches them. The user must be
//! allowed to read each. Text is compared by its bytes, as Redis does in the `C` locale.

use std::cmp::Ordering;

use kvs::collections::zset::ZRange;
use kvs::limits::{VALUE_BYTES_MAX, at_most, check_partition};
use kvs::{DbaError, List, Order, Raw, Set, ZSet};
use kvs_frontend::access::users::{Categories, Right};

use super::hash::hash;
use super::list::list;
use super::set::{in_redis_order, set};
use super::string;
use super::util::args::{Options, args_and_options, integer};
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, KeySpec, Origin, database, key, run};
use crate::commands::util::large::{self, Built, run_any_size};
use crate::wire::{CommandResult, ErrorReply, Reply, Request, float, is};

/// The maximum number of keys and fields that `BY` and `GET` read for one command.
const LOOKUPS_MAX: usize = 200_000;
/// The size of a value in addition to its bytes, for the limit on all values.
const OVERHEAD_BYTES: usize = 8;
/// The number of elements in one step of storing a large result.
const STEP_ELEMENTS: usize = 1_000;

/// The options of `SORT`.
#[derive(Default)]
struct Sort {
    by: Option<Vec<u8>>,
    /// Whether a `BY` pattern has no `*`.
    keeps_order: bool,
    offset: usize,
    count: Option<usize>,
    get: Vec<Vec<u8>>,
    is_descending: bool,
    is_alpha: bool,
    destination: Option<Vec<u8>>,
}

impl Sort {
    fn parse(mut options: Options, may_store: bool) -> Result<Self, ErrorReply> {
        let mut sort = Self::default();
        while !options.is_empty() {
            if options.next_is("ASC") {
                sort.is_descending = false;
            } else if options.next_is("DESC") {
                sort.is_descending = true;
            } else if options.next_is("ALPHA") {
                sort.is_alpha = true;
            } else if options.next_is("LIMIT") {
                let (offset, count) = (options.value()?, options.value()?);
                sort.offset = integer(&offset)?.try_into().unwrap_or(0);
                sort.count = integer(&count)?.try_into().ok();
            } else if options.next_is("BY") {
                sort.keeps_order |= !sort.by.insert(options.value()?).contains(&b'*');
            } else if options.next_is("GET") {
                sort.get.push(options.value()?);
            } else if may_store && options.next_is("STORE") {
                sort.destination = Some(options.value()?);
            } else {
                return Err(ErrorReply::syntax());
            }
        }
        Ok(sort)
    }

    /// Returns the elements of `key` that `LIMIT` selects, in order.
    async fn select(&mut self, call: &Call, key: Vec<u8>) -> Result<Vec<Vec<u8>>, ErrorReply> {
        let (offset, count) = (self.offset, self.count.unwrap_or(usize::MAX));
        let kind = call.entities().type_of(&*key).await?;
        let mut elements = match kind.as_deref() {
            Some(ZSet::<Vec<u8>>::TYPE) => {
                let zset = call.entities().zset(key);
                let members =
                    |page: Vec<(Vec<u8>, f64)>| Vec::from_iter(page.into_iter().map(|it| it.0));
                if self.keeps_order {
                    let order =
                        if self.is_descending { Order::Descending } else { Order::Ascending };
                    return Ok(members(
                        zset.page(ZRange::ALL, order, offset as u64, count as u64).await?,
                    ));
                }
                members(zset.range(ZRange::ALL, Order::Ascending).await?)
            }
            Some(Set::<Vec<u8>>::TYPE) => {
                if self.keeps_order && (self.destination.is_some() || call.origin == Origin::Script)
                {
                    // As in Redis, a stored result or a script doesn't depend on the order of a set.
                    (self.keeps_order, self.is_alpha, self.by) = (false, true, None);
                }
                in_redis_order(set(call, key).members().await?)
            }
            _ if self.keeps_order => return Ok(self.slice(list(call, key)).await?),
            _ => list(call, key).range(0, -1).await?,
        };
        if !self.keeps_order {
            elements = self.sorted(call, elements).await?;
        }
        Ok(elements.into_iter().skip(offset).take(count).collect())
    }

    /// Reads only the part of an unsorted list that `LIMIT` selects.
    async fn slice(&self, list: List<Vec<u8>>) -> Result<Vec<Vec<u8>>, DbaError> {
        let [offset, count] = [self.offset, self.count.unwrap_or(usize::MAX)];
        let [first, end] =
            [offset, offset.saturating_add(count)].map(|it| i64::try_from(it).unwrap_or(i64::MAX));
        if first == end {
            return list.range(1, 0).await;
        }
        if !self.is_descending {
            return list.range(first, end - 1).await;
        }
        Ok(list.range(-end, -1 - first).await?.into_iter().rev().collect())
    }

    async fn sorted(
        &self,
        call: &Call,
        elements: Vec<Vec<u8>>,
    ) -> Result<Vec<Vec<u8>>, ErrorReply> {
        let (mut lookup, mut weighted) = (Lookup::new(call), Vec::with_capacity(elements.len()));
        for element in elements {
            let text = match &self.by {
                Some(pattern) => lookup.get(pattern, &element).await?,
                None => Some(element.clone()),
            };
            let weight = match text {
                text if self.is_alpha => Weight::Text(text),
                Some(text) if !text.is_empty() => {
                    Weight::Number(float::parse(text.trim_ascii_start()).ok_or_else(|| {
                        ErrorReply::new("ERR One or more scores can't be converted into double")
                    })?)
                }
                _ => Weight::Number(0.0),
            };
            weighted.push((weight, element));
        }
        weighted.sort_by(|one, other| {
            // Equal numbers are ordered by their elements, and equal texts keep their order.
            let order =
                if self.is_alpha { one.0.partial_cmp(&other.0) } else { one.partial_cmp(other) };
            let order = order.unwrap_or(Ordering::Equal);
            if self.is_descending { order.reverse() } else { order }
        });
        Ok(weighted.into_iter().map(|(_, element)| element).collect())
    }
}

/// What an element is sorted by. A missing text comes first.
#[derive(PartialEq, PartialOrd)]
enum Weight {
    Number(f64),
    Text(Option<Vec<u8>>),
}

/// Reads the values of patterns, within limits.
struct Lookup<'a> {
    call: &'a Call,
    count: usize,
    bytes: usize,
}

impl<'a> Lookup<'a> {
    fn new(call: &'a Call) -> Self {
        Self { call, count: 0, bytes: 0 }
    }

    /// Returns the value that `pattern` names for `element`: the element itself for `#`, the string `key*`, or the hash field
    /// `key*->field`. The first `*` stands for the element.
    async fn get(&mut self, pattern: &[u8], element: &[u8]) -> Result<Option<Vec<u8>>, ErrorReply> {
        let mut parts = pattern.splitn(2, |byte| *byte == b'*');
        let value = match (parts.next(), parts.next()) {
            (Some(b"#"), None) => Some(element.to_vec()),
            // Only a transaction keeps the pattern's keys from changing.
            (Some(_), Some(_)) if self.call.transaction.is_none() => {
                return Err(ErrorReply::new(
                    "ERR SORT with `*` in BY or GET exceeds the limits of a transaction; nothing was changed; use LIMIT, \
                     or give the keys of the patterns one hash tag, or use database 1",
                ));
            }
            (Some(prefix), Some(rest)) => {
                let arrow = rest.windows(3).position(|window| window.starts_with(b"->"));
                let (suffix, field) = rest.split_at(arrow.unwrap_or(rest.len()));
                self.count += 1;
                at_most("number of keys that the patterns read", self.count, LOOKUPS_MAX)
                    .map_err(DbaError::from)?;
                let key = [prefix, element, suffix].concat();
                self.call.check_key(Right::Read, &key)?;
                read(self.call, key, field.get(2..)).await?
            }
            _ => None,
        };
        self.bytes += value.as_ref().map_or(0, Vec::len) + OVERHEAD_BYTES;
        at_most("size in bytes of the values of the patterns", self.bytes, VALUE_BYTES_MAX)
            .map_err(DbaError::from)?;
        Ok(value)
    }
}

/// Reads a string, or a field of a hash. A key of another type counts as missing.
async fn read(
    call: &Call,
    key: Vec<u8>,
    field: Option<&[u8]>,
) -> Result<Option<Vec<u8>>, DbaError> {
    if check_partition(&key).is_err() || database::check_key(call.database, &key).is_err() {
        return Ok(None);
    }
    let value = match field {
        None => string::value(call, key).await,
        Some(field) => match hash(call, key.clone()).get(field).await {
            Ok(value) => string::rendered(call, &key, value.map(|Raw(value)| value)).await,
            Err(error) => Err(error),
        },
    };
    match value {
        Err(DbaError::WrongType { .. }) => Ok(None),
        value => value,
    }
}

/// `SORT key [BY pattern] [LIMIT offset count] [GET pattern …] [ASC|DESC] [ALPHA] [STORE destination]`, and `SORT_RO`
async fn sort(call: &mut Call, request: Request) -> CommandResult {
    if let Some((destination, elements)) = sort_and_reply(call, request).await? {
        list(call, destination).overwrite(elements).await?;
    }
    Ok(())
}

async fn sort_large(call: &mut Call, request: Request) -> Built {
    let Some((destination, elements)) = sort_and_reply(call, request).await? else {
        return Ok(None);
    };
    large::check_destination(call, &destination).await?;
    let build = call.entities().build(&*destination).await?;
    let new = build.executor().list::<Vec<u8>>(destination);
    for step in elements.chunks(STEP_ELEMENTS) {
        new.push_all(kvs::End::Back, step.to_vec()).await?;
    }
    Ok(Some(build.into()))
}

/// Writes the reply, reports the events, and returns the destination and the elements to store, if any.
async fn sort_and_reply(
    call: &mut Call,
    request: Request,
) -> Result<Option<(Vec<u8>, Vec<Vec<u8>>)>, ErrorReply> {
    let ([name, key], options) = args_and_options(request, "sort")?;
    let mut sort = Sort::parse(options, is(&name, "SORT"))?;
    let elements = sort.select(call, key).await?;
    let count = elements.len().saturating_mul(sort.get.len().max(1));
    let (mut reply, mut stored) = (Reply::new(call.reply.protocol), Vec::new());
    reply.array(count);
    let mut add = |value: Option<Vec<u8>>| match sort.destination {
        Some(_) => stored.push(value.unwrap_or_default()),
        None => reply.bulk_or_null(value),
    };
    let mut lookup = Lookup::new(call);
    for element in elements {
        for pattern in &sort.get {
            add(lookup.get(pattern, &element).await?);
        }
        if sort.get.is_empty() {
            add(Some(element));
        }
    }
    match &sort.destination {
        Some(destination) => {
            call.events_of(destination).in_class('l').storing("sortstore", count as u64).await;
            call.reply.count(count as u64);
        }
        None => call.reply = reply,
    }
    Ok(sort.destination.map(|destination| (destination, stored)))
}

/// Returns the index of the last `STORE`'s destination, skipping the values of other options.
fn destination(request: &[Vec<u8>]) -> Option<usize> {
    let (mut index, mut destination) = (2, None);
    while let Some(option) = request.get(index) {
        if is(option, "STORE") && index + 1 < request.len() {
            destination = Some(index + 1);
        }
        let has_value = ["BY", "GET", "STORE"].iter().any(|keyword| is(option, keyword));
        index += 1 + usize::from(has_value);
    }
    destination
}

/// Returns whether a request may have a pattern that names other keys.
fn has_wildcard(request: &Request) -> bool {
    request.iter().skip(2).any(|word| word.contains(&b'*'))
}

/// The keys that `BY` and `GET` read, which only running the command reveals.
const PATTERNS: KeySpec = KeySpec::custom(|_| None, &[RO, Access]);

const CATEGORIES: Categories =
    Categories::SET.with(Categories::SORTEDSET).with(Categories::LIST).with(Categories::DANGEROUS);

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "generic",
    commands: &[
        Command::new("SORT", -2, "key [BY pattern] [LIMIT offset count] [GET pattern…] [ASC|DESC] [ALPHA] [STORE destination]",
            "Sorts a list, set or sorted set, and returns or stores the result.",
            &[Write, DenyOom, Ordered, OwnTransactions, ReadsOtherKeys, TriedOnStandby],
            &[key(1, &[RO, Access]), PATTERNS, KeySpec::custom(destination, &[OW, Update])], run_any_size!(sort, sort_large))
            .categories(CATEGORIES)
            .only_if(ReadsOtherKeys, has_wildcard),
        Command::new("SORT_RO", -2, "key [BY pattern] [LIMIT offset count] [GET pattern…] [ASC|DESC] [ALPHA]",
            "Returns the sorted elements of a list, set or sorted set.",
            &[ReadOnly, Ordered, ReadsOtherKeys, Atomic], &[key(1, &[RO, Access]), PATTERNS], run!(sort))
            .categories(CATEGORIES)
            .only_if(ReadsOtherKeys, has_wildcard),
    ],
};
