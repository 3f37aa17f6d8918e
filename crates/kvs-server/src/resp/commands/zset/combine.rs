//! Union, intersection and difference of sorted sets.
//!
//! Each command runs in a transaction and reads its sources in pages. An intersection reads only its smallest source, and a
//! difference only its first. They look those members up in the other sources, whose size doesn't matter.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use kvs::collections::zset::ZRange;
use kvs::limits::{VALUE_BYTES_MAX, at_most};
use kvs::{DbaError, Order, ZSet};

use super::{GROUP, Members, at_least, integer, write_members, zset};
use crate::resp::client::Call;
use crate::resp::commands::key_spec::KeyFlag::*;
use crate::resp::commands::key_spec::key;
use crate::resp::commands::spec::Flag::*;
use crate::resp::commands::spec::{Command, Group, run_atomic};
use crate::resp::commands::util::args::{Options, args_and_options};
use crate::resp::commands::util::float;
use crate::resp::commands::{CommandResult, ErrorReply, Request};

/// The number of members in a page of a source.
const PAGE_MEMBERS: u64 = 1_024;
/// The maximum number of members that one command reads or looks up while it holds its locks.
const READS_MAX: usize = 1_000_000;
/// The maximum size of those members.
const READ_BYTES_MAX: usize = 256 << 20;
/// The memory that a member of the result needs in addition to its bytes.
const OVERHEAD_BYTES: usize = 64;

#[derive(Clone, Copy, PartialEq)]
enum Operator {
    Union,
    Intersection,
    Difference,
}

/// What a command does with its result.
#[derive(Clone, Copy, PartialEq)]
enum Target {
    Reply,
    Store,
    Count,
}

#[derive(Clone, Copy)]
enum Aggregate {
    Sum,
    Min,
    Max,
}

impl Aggregate {
    fn apply(self, total: f64, score: f64) -> f64 {
        match self {
            Self::Sum => zero_if_nan(total + score),
            Self::Min if score < total => score,
            Self::Max if score > total => score,
            Self::Min | Self::Max => total,
        }
    }
}

/// Redis defines both `inf - inf` and `0 × inf` as 0 here.
fn zero_if_nan(score: f64) -> f64 {
    if score.is_nan() { 0.0 } else { score }
}

/// Counts the members that a command has read.
#[derive(Default)]
struct Work {
    members: usize,
    bytes: usize,
}

impl Work {
    fn add(&mut self, members: &Members) -> Result<(), DbaError> {
        self.members += members.len();
        self.bytes += members.iter().map(|(member, _)| member.len()).sum::<usize>();
        at_most("number of members that the command reads", self.members, READS_MAX)?;
        Ok(at_most(
            "size in bytes of the members that the command reads",
            self.bytes,
            READ_BYTES_MAX,
        )?)
    }
}

struct Source {
    set: ZSet<Vec<u8>>,
    len: u64,
    weight: f64,
    /// The number of members that have been read.
    offset: u64,
    /// The size of the next page.
    limit: u64,
}

impl Source {
    /// Reads the next members, and weights their scores. Returns `None` at the end.
    async fn next_page(&mut self, work: &mut Work) -> Result<Option<Members>, DbaError> {
        while self.offset < self.len {
            match self.set.page(ZRange::ALL, Order::Ascending, self.offset, self.limit).await {
                // The members are too long for a page of this size.
                Err(DbaError::Limit(_)) if self.limit > 1 => self.limit /= 4,
                page => {
                    let mut page = page?;
                    self.offset += self.limit;
                    work.add(&page)?;
                    page.iter_mut()
                        .for_each(|(_, score)| *score = zero_if_nan(*score * self.weight));
                    return Ok(Some(page));
                }
            }
        }
        Ok(None)
    }

    /// Returns the weighted scores of `members` in this source.
    async fn scores(
        &self,
        members: &Members,
        work: &mut Work,
    ) -> Result<Vec<Option<f64>>, DbaError> {
        work.add(members)?;
        let members: Vec<_> = members.iter().map(|(member, _)| member.clone()).collect();
        let scores = self.set.scores(members).await?;
        Ok(scores.into_iter().map(|score| Some(score? * self.weight)).collect())
    }
}

/// The arguments of a command in this file.
struct Combination {
    operator: Operator,
    sources: Vec<Source>,
    aggregate: Aggregate,
    with_scores: bool,
    /// The count at which `ZINTERCARD` stops.
    limit: u64,
}

impl Combination {
    /// Parses the arguments from `numkeys` on. As in Redis, the keys' types are checked before the options.
    async fn parse(
        call: &Call,
        name: &str,
        operator: Operator,
        target: Target,
        mut arguments: Options,
    ) -> Result<Self, ErrorReply> {
        let count = integer(&arguments.value()?)?;
        if count < 1 {
            return Err(ErrorReply(format!(
                "ERR at least 1 input key is needed for '{name}' command"
            )));
        }
        let keys: Vec<_> = (0..count).map(|_| arguments.value()).collect::<Result<_, _>>()?;
        let mut sources = Vec::with_capacity(keys.len());
        for key in keys {
            let set = zset(call, key);
            let len = set.len().await?;
            sources.push(Source { set, len, weight: 1.0, offset: 0, limit: PAGE_MEMBERS });
        }

        let (mut aggregate, mut with_scores, mut limit) = (Aggregate::Sum, false, 0);
        let has_weights = operator != Operator::Difference && target != Target::Count;
        while !arguments.is_empty() {
            if has_weights && arguments.next_is("WEIGHTS") {
                let words: Result<Vec<_>, _> = sources.iter().map(|_| arguments.value()).collect();
                for (source, word) in sources.iter_mut().zip(words?) {
                    let invalid = || ErrorReply::new("ERR weight value is not a float");
                    source.weight = float::parse(&word).ok_or_else(invalid)?;
                }
            } else if has_weights && arguments.next_is("AGGREGATE") {
                let all =
                    [("SUM", Aggregate::Sum), ("MIN", Aggregate::Min), ("MAX", Aggregate::Max)];
                let found = all.into_iter().find(|(word, _)| arguments.next_is(word));
                (_, aggregate) = found.ok_or_else(ErrorReply::syntax)?;
            } else if target == Target::Reply && arguments.next_is("WITHSCORES") {
                with_scores = true;
            } else if target == Target::Count && arguments.next_is("LIMIT") {
                limit = at_least(0, &arguments.value()?, "ERR LIMIT can't be negative")?;
            } else {
                return Err(ErrorReply::syntax());
            }
        }
        if operator != Operator::Difference {
            // Redis also adds the scores in this order, which decides the rounding.
            sources.sort_by_key(|source| source.len);
        }
        let limit = if limit == 0 { u64::MAX } else { limit };
        Ok(Self { operator, sources, aggregate, with_scores, limit })
    }

    /// Returns the next members of the result, or `None` at the end. In a union, a member recurs for each source that has it.
    async fn next_page(&mut self, work: &mut Work) -> Result<Option<Members>, DbaError> {
        if self.operator == Operator::Union {
            for source in &mut self.sources {
                if let Some(page) = source.next_page(work).await? {
                    return Ok(Some(page));
                }
            }
            return Ok(None);
        }
        let Some((first, others)) = self.sources.split_first_mut() else { return Ok(None) };
        let Some(mut page) = first.next_page(work).await? else { return Ok(None) };
        for other in others {
            if page.is_empty() {
                break;
            }
            let mut scores = other.scores(&page, work).await?.into_iter();
            page.retain_mut(|(_, total)| match (self.operator, scores.next().flatten()) {
                (Operator::Intersection, Some(score)) => {
                    *total = self.aggregate.apply(*total, score);
                    true
                }
                (operator, score) => operator == Operator::Difference && score.is_none(),
            });
        }
        Ok(Some(page))
    }

    /// Returns the result, ordered by score and then by member.
    async fn members(&mut self) -> Result<Members, DbaError> {
        let (mut totals, mut bytes, mut work) = (BTreeMap::new(), 0, Work::default());
        while let Some(page) = self.next_page(&mut work).await? {
            for (member, score) in page {
                if let Some(total) = totals.get_mut(&member) {
                    *total = self.aggregate.apply(*total, score);
                } else {
                    bytes += member.len() + OVERHEAD_BYTES;
                    at_most("size in bytes of the result", bytes, VALUE_BYTES_MAX)?;
                    totals.insert(member, score);
                }
            }
        }
        let mut members: Members = totals.into_iter().collect();
        members.sort_by(|(_, one), (_, other)| one.partial_cmp(other).unwrap_or(Ordering::Equal));
        Ok(members)
    }
}

/// Returns the lowercase name of a request's command, and the operator that the name contains.
fn operator_of(name: &[u8]) -> (String, Operator) {
    let name = String::from_utf8_lossy(name).to_ascii_lowercase();
    let operator = match name.trim_end_matches("store") {
        "zunion" => Operator::Union,
        "zdiff" => Operator::Difference,
        _ => Operator::Intersection,
    };
    (name, operator)
}

/// `ZUNION`, `ZINTER` or `ZDIFF numkeys key [key …] …`
async fn combine(call: &mut Call, request: Request) -> CommandResult {
    let ([name], arguments) = args_and_options(request, "zunion")?;
    let (name, operator) = operator_of(&name);
    let mut parsed = Combination::parse(call, &name, operator, Target::Reply, arguments).await?;
    let members = parsed.members().await?;
    write_members(&mut call.reply, members, parsed.with_scores);
    Ok(())
}

/// `ZUNIONSTORE`, `ZINTERSTORE` or `ZDIFFSTORE destination numkeys key [key …] …`
async fn combine_and_store(call: &mut Call, request: Request) -> CommandResult {
    let ([name, destination], arguments) = args_and_options(request, "zunionstore")?;
    let (name, operator) = operator_of(&name);
    let mut parsed = Combination::parse(call, &name, operator, Target::Store, arguments).await?;
    let members = parsed.members().await?;
    store(call, destination, members).await
}

/// Replaces `destination` with `members`, and replies with their number.
pub(super) async fn store(
    call: &mut Call,
    destination: Vec<u8>,
    members: Members,
) -> CommandResult {
    let count = members.len() as u64;
    zset(call, destination).overwrite(members).await?;
    call.reply.count(count);
    Ok(())
}

/// `ZINTERCARD numkeys key [key …] [LIMIT limit]`
async fn zintercard(call: &mut Call, request: Request) -> CommandResult {
    let ([name], arguments) = args_and_options(request, "zintercard")?;
    let (name, operator) = operator_of(&name);
    let mut parsed = Combination::parse(call, &name, operator, Target::Count, arguments).await?;
    let (mut count, mut work) = (0, Work::default());
    while count < parsed.limit
        && let Some(page) = parsed.next_page(&mut work).await?
    {
        count += page.len() as u64;
    }
    call.reply.count(count.min(parsed.limit));
    Ok(())
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: GROUP,
    commands: &[
        Command::new("ZDIFF", -3, "numkeys key… [WITHSCORES]", "Returns the members of the first set that no other has.",
            &[ReadOnly, Ordered], &[key(1, &[RO, Access]).counted()], run_atomic!(combine)),
        Command::new("ZDIFFSTORE", -4, "destination numkeys key…", "Stores the difference of sorted sets.",
            &[Write, DenyOom, Ordered], &[key(1, &[OW, Update]), key(2, &[RO, Access]).counted()],
            run_atomic!(combine_and_store)),
        Command::new("ZINTER", -3, "numkeys key… [WEIGHTS weight…] [AGGREGATE function] [WITHSCORES]",
            "Returns the intersection of sorted sets.",
            &[ReadOnly, Ordered], &[key(1, &[RO, Access]).counted()], run_atomic!(combine)),
        Command::new("ZINTERCARD", -3, "numkeys key… [LIMIT limit]", "Counts the intersection of sorted sets.",
            &[ReadOnly, Ordered], &[key(1, &[RO, Access]).counted()], run_atomic!(zintercard)),
        Command::new("ZINTERSTORE", -4, "destination numkeys key… [WEIGHTS weight…] [AGGREGATE function]",
            "Stores the intersection of sorted sets.",
            &[Write, DenyOom, Ordered], &[key(1, &[OW, Update]), key(2, &[RO, Access]).counted()],
            run_atomic!(combine_and_store)),
        Command::new("ZUNION", -3, "numkeys key… [WEIGHTS weight…] [AGGREGATE function] [WITHSCORES]",
            "Returns the union of sorted sets.",
            &[ReadOnly, Ordered], &[key(1, &[RO, Access]).counted()], run_atomic!(combine)),
        Command::new("ZUNIONSTORE", -4, "destination numkeys key… [WEIGHTS weight…] [AGGREGATE function]",
            "Stores the union of sorted sets.",
            &[Write, DenyOom, Ordered], &[key(1, &[OW, Update]), key(2, &[RO, Access]).counted()],
            run_atomic!(combine_and_store)),
    ],
};
