//! Key specifications, in the model of Redis 7: which arguments of a request are keys, and how each is used.
//!
//! A spec has two steps. [`BeginSearch`] finds the argument to start from, and [`FindKeys`] finds the keys relative to
//! it. A command has one spec for each set of keys that it uses in the same way. Argument 0 is the command name.
//!
//! | command | specs |
//! |---|---|
//! | `GET key` | `key(1, …)` |
//! | `MSET key value …` | `key(1, …).range(-1, 2)` |
//! | `BLPOP key… timeout` | `key(1, …).range(-2, 1)` |
//! | `ZUNIONSTORE destination numkeys key…` | `key(1, …)`, `key(2, …).counted()` |
//! | `XREAD … STREAMS key… id…` | `KeySpec::after_keyword("STREAMS", 1, …).first_part(2)` |

use crate::wire::{decimal, is};

/// The location and use of some of a command's keys.
#[derive(Clone, Copy)]
pub(crate) struct KeySpec {
    pub(crate) begin_search: BeginSearch,
    pub(crate) find_keys: FindKeys,
    /// The flags that cover every form of the command.
    pub(crate) flags: &'static [KeyFlag],
    /// Computes the flags of one request, if they depend on its options.
    pub(crate) variable_flags: Option<FlagsOfRequest>,
}

type FlagsOfRequest = fn(&[Vec<u8>]) -> &'static [KeyFlag];

/// Where the search for keys starts.
#[derive(Clone, Copy)]
pub(crate) enum BeginSearch {
    /// At a fixed argument.
    Index(usize),
    /// After the first occurrence of `keyword` at or after the argument `start_from`. Without one, there are no keys.
    Keyword { keyword: &'static str, start_from: usize },
    /// At the argument that a function picks, if any. `COMMAND INFO` reports such a spec as `unknown`.
    Custom(fn(&[Vec<u8>]) -> Option<usize>),
}

/// Which arguments are keys, relative to the start of the search.
#[derive(Clone, Copy)]
pub(crate) enum FindKeys {
    /// Every `step`th argument up to the offset `last_key`. A negative `last_key` counts from the end of the request,
    /// or, if `limit` is not 0, from the end of the first `1 / limit` of the remaining arguments.
    Range { last_key: isize, step: usize, limit: usize },
    /// The first argument is the number of keys, and the keys follow it.
    KeyNum,
}

/// How a command uses a key. A spec has exactly one of the first four flags, and any of the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyFlag {
    /// Reads the value or its metadata.
    RO,
    /// Modifies the value or its metadata.
    RW,
    /// Overwrites the value.
    OW,
    /// Removes the key.
    RM,
    /// Returns, copies or otherwise exposes user data from the value.
    Access,
    /// Changes data in the value.
    Update,
    /// Adds data, without changing or deleting any.
    Insert,
    /// Deletes data from the value.
    Delete,
    /// The argument is a shard channel, which cluster clients route like a key. Such a spec has no other flag.
    NotKey,
}

impl KeyFlag {
    /// Returns the name in `COMMAND` replies.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::RO => "RO",
            Self::RW => "RW",
            Self::OW => "OW",
            Self::RM => "RM",
            Self::Access => "access",
            Self::Update => "update",
            Self::Insert => "insert",
            Self::Delete => "delete",
            Self::NotKey => "not_key",
        }
    }
}

/// Creates a spec for the single key at argument `index`.
pub(crate) const fn key(index: usize, flags: &'static [KeyFlag]) -> KeySpec {
    KeySpec::new(BeginSearch::Index(index), flags)
}

impl KeySpec {
    const fn new(begin_search: BeginSearch, flags: &'static [KeyFlag]) -> Self {
        let find_keys = FindKeys::Range { last_key: 0, step: 1, limit: 0 };
        Self { begin_search, find_keys, flags, variable_flags: None }
    }

    /// Creates a spec for a single key that only parsing the options can find.
    pub(crate) const fn custom(
        index: fn(&[Vec<u8>]) -> Option<usize>,
        flags: &'static [KeyFlag],
    ) -> Self {
        Self::new(BeginSearch::Custom(index), flags)
    }

    /// Extends the spec to every `step`th argument up to `last_key`; see [`FindKeys::Range`].
    pub(crate) const fn range(self, last_key: isize, step: usize) -> Self {
        Self { find_keys: FindKeys::Range { last_key, step, limit: 0 }, ..self }
    }

    /// Treats the spec's argument as `numkeys`, followed by that many keys.
    pub(crate) const fn counted(self) -> Self {
        Self { find_keys: FindKeys::KeyNum, ..self }
    }

    /// Makes the flags depend on the request.
    pub(crate) const fn variable_flags(self, flags: FlagsOfRequest) -> Self {
        Self { variable_flags: Some(flags), ..self }
    }

    /// Returns whether the spec locates real keys; see [`KeyFlag::NotKey`].
    pub(crate) fn is_key(&self) -> bool {
        !matches!(self.flags, [KeyFlag::NotKey])
    }

    /// Returns the flags of this spec's keys in `request`.
    pub(crate) fn flags_for(&self, request: &[Vec<u8>]) -> &'static [KeyFlag] {
        self.variable_flags.map_or(self.flags, |flags| flags(request))
    }

    /// Iterates over this spec's keys in `request`. Returns `None` if the request is malformed, for example if it has
    /// fewer keys than its `numkeys` says.
    pub(crate) fn keys<'a>(
        &self,
        request: &'a [Vec<u8>],
    ) -> Option<impl Iterator<Item = &'a Vec<u8>> + use<'a>> {
        let (keys, step) = match self.begin_search.start(request) {
            Some(start) => self.find_keys.span(request.get(start..)?)?,
            None => (&[][..], 1),
        };
        Some(keys.iter().step_by(step.max(1)))
    }
}

impl KeySpec {
    /// Creates a spec for the single key after `keyword`; see [`BeginSearch::Keyword`].
    pub(crate) const fn after_keyword(
        keyword: &'static str,
        start_from: usize,
        flags: &'static [KeyFlag],
    ) -> Self {
        Self::new(BeginSearch::Keyword { keyword, start_from }, flags)
    }

    /// Splits the remaining arguments into `parts` equal parts, and extends the spec to the first.
    pub(crate) const fn first_part(self, parts: usize) -> Self {
        Self { find_keys: FindKeys::Range { last_key: -1, step: 1, limit: parts }, ..self }
    }
}

impl BeginSearch {
    /// Returns the index of the argument to start from.
    fn start(self, request: &[Vec<u8>]) -> Option<usize> {
        match self {
            Self::Index(index) => Some(index),
            Self::Keyword { keyword, start_from } => {
                // The last argument is not followed by a key, so it is a value rather than the keyword.
                let candidates = request.split_last()?.1.get(start_from..)?;
                let offset = candidates.iter().position(|argument| is(argument, keyword))?;
                Some(start_from + offset + 1)
            }
            Self::Custom(index) => index(request),
        }
    }
}

impl FindKeys {
    /// Returns the part of `arguments` from the first key to the last, and the distance between keys.
    fn span(self, arguments: &[Vec<u8>]) -> Option<(&[Vec<u8>], usize)> {
        match self {
            Self::Range { last_key, step, limit } => {
                let last = match usize::try_from(last_key) {
                    Ok(last) => last,
                    Err(_) => (arguments.len() / limit.max(1)).checked_add_signed(last_key)?,
                };
                Some((arguments.get(..=last)?, step))
            }
            Self::KeyNum => {
                let (count, rest) = arguments.split_first()?;
                Some((rest.get(..usize::try_from(decimal(count)?).ok()?)?, 1))
            }
        }
    }
}
