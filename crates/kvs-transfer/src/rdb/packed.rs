//! The containers that pack a small collection into one string.
//!
//! ```text
//! listpack  size: u32 │ count: u16 │ (encoding │ data │ the item's size)… │ 0xFF
//! ziplist   size: u32 │ offset of the last item: u32 │ count: u16 │ (the previous item's size │ encoding │ data)… │ 0xFF
//! zipmap    pairs: u8 │ (length │ field │ length │ padding: u8 │ value │ the padding)… │ 0xFF
//! intset    width: u32 │ count: u32 │ integer…
//! ```

use super::error::{RdbError, Result, ensure};
use super::input::signed;

const END: u8 = 0xFF;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Container {
    Listpack,
    Ziplist,
    Zipmap,
    Intset,
}

impl Container {
    fn invalid(self) -> RdbError {
        RdbError::Corrupt(match self {
            Self::Listpack => "a listpack is invalid",
            Self::Ziplist => "a ziplist is invalid",
            Self::Zipmap => "a zipmap is invalid",
            Self::Intset => "an intset is invalid",
        })
    }
}

/// An item of a container. Strings that look like integers are usually stored as such.
#[derive(Clone, Copy)]
pub(super) enum Item<'a> {
    Integer(i64),
    String(&'a [u8]),
}

impl Item<'_> {
    pub(super) fn to_vec(self) -> Vec<u8> {
        match self {
            Self::Integer(number) => number.to_string().into_bytes(),
            Self::String(bytes) => bytes.to_vec(),
        }
    }

    pub(super) fn integer(self) -> Result<i64> {
        match self {
            Self::Integer(number) => Ok(number),
            Self::String(_) => {
                Err(RdbError::Corrupt("a listpack has a string in place of a number"))
            }
        }
    }

    pub(super) fn unsigned(self) -> Result<u64> {
        let number = self.integer()?;
        ensure(number >= 0, "a listpack has a negative count or time")?;
        Ok(number.unsigned_abs())
    }
}

/// A cursor over the items of a container, which validates them on the way.
pub(super) struct Packed<'a> {
    container: Container,
    /// The unread items, without the end marker.
    rest: &'a [u8],
    /// The number of items according to the header, which omits a large one.
    announced: Option<usize>,
    count: usize,
    /// The size of the previous item. In an intset, all have that size.
    item_bytes: usize,
}

impl<'a> Packed<'a> {
    pub(super) fn new(container: Container, bytes: &'a [u8]) -> Result<Self> {
        let mut packed = Self { container, rest: bytes, announced: None, count: 0, item_bytes: 0 };
        match packed.header() {
            Some(true) => Ok(packed),
            _ => Err(container.invalid()),
        }
    }

    /// Returns the next item, or `None` after the last one.
    pub(super) fn try_next(&mut self) -> Result<Option<Item<'a>>> {
        if self.rest.is_empty() {
            let is_complete = self.announced.is_none_or(|count| count == self.count);
            return if is_complete { Ok(None) } else { Err(self.container.invalid()) };
        }
        let item = match self.container {
            Container::Listpack => self.listpack_item(),
            Container::Ziplist => self.ziplist_item(),
            Container::Zipmap => self.zipmap_item(),
            Container::Intset => self.integer(self.item_bytes),
        };
        self.count += 1;
        item.map(Some).ok_or_else(|| self.container.invalid())
    }

    /// Returns the next item, which must exist.
    pub(super) fn item(&mut self) -> Result<Item<'a>> {
        self.try_next()?.ok_or_else(|| self.container.invalid())
    }

    /// Fails if any item is left.
    pub(super) fn end(mut self) -> Result {
        self.try_next()?.map_or(Ok(()), |_| Err(self.container.invalid()))
    }

    /// Consumes the header and the end marker, and returns whether they are valid.
    fn header(&mut self) -> Option<bool> {
        let size = self.rest.len();
        let is_valid = match self.container {
            Container::Intset => {
                (self.item_bytes, self.announced) = (self.unsigned(4)?, Some(self.unsigned(4)?));
                return Some([2, 4, 8].contains(&self.item_bytes));
            }
            Container::Zipmap => {
                self.announced =
                    Some(self.unsigned(1)?).filter(|pairs| *pairs < 254).map(|pairs| 2 * pairs);
                true
            }
            Container::Listpack | Container::Ziplist => {
                let is_whole = self.unsigned(4)? == size;
                if self.container == Container::Ziplist {
                    self.take(4)?;
                }
                self.announced = Some(self.unsigned(2)?).filter(|count| *count < 0xFFFF);
                is_whole
            }
        };
        Some(is_valid && *self.rest.split_off_last()? == END)
    }

    fn listpack_item(&mut self) -> Option<Item<'a>> {
        let before = self.rest.len();
        let first = self.unsigned(1)?;
        let item = match first {
            0x00..=0x7F => Item::Integer(first as i64),
            0x80..=0xBF => self.string(first & 0x3F)?,
            0xC0..=0xDF => {
                let bits = (((first & 0x1F) << 8) | self.unsigned(1)?) as i64;
                Item::Integer(if bits < 1 << 12 { bits } else { bits - (1 << 13) })
            }
            0xE0..=0xEF => {
                let length = ((first & 0x0F) << 8) | self.unsigned(1)?;
                self.string(length)?
            }
            0xF0 => {
                let length = self.unsigned(4)?;
                self.string(length)?
            }
            0xF1..=0xF3 => self.integer(first - 0xEF)?,
            0xF4 => self.integer(8)?,
            _ => return None,
        };
        // The size follows in groups of 7 bits. For some sizes, Redis 7 writes a leading zero and Redis 8 doesn't.
        let (size, mut stored) = ((before - self.rest.len()) as u64, 0);
        while stored < size {
            stored = (stored << 7) | (self.unsigned(1)? as u64 & 0x7F);
        }
        (stored == size).then_some(item)
    }

    fn ziplist_item(&mut self) -> Option<Item<'a>> {
        let before = self.rest.len();
        if self.short_length()? != self.item_bytes {
            return None;
        }
        let first = self.unsigned(1)?;
        let item = match first {
            0x00..=0x3F => self.string(first)?,
            0x40..=0x7F => {
                let length = ((first & 0x3F) << 8) | self.unsigned(1)?;
                self.string(length)?
            }
            0x80 => {
                let length = u32::from_be_bytes(*self.take(4)?.first_chunk()?);
                self.string(length as usize)?
            }
            0xC0 => self.integer(2)?,
            0xD0 => self.integer(4)?,
            0xE0 => self.integer(8)?,
            0xF0 => self.integer(3)?,
            0xF1..=0xFD => Item::Integer(first as i64 - 0xF1),
            0xFE => self.integer(1)?,
            _ => return None,
        };
        self.item_bytes = before - self.rest.len();
        Some(item)
    }

    fn zipmap_item(&mut self) -> Option<Item<'a>> {
        let length = self.short_length()?;
        let is_value = self.count % 2 == 1;
        let padding = if is_value { self.unsigned(1)? } else { 0 };
        let item = self.string(length)?;
        self.take(padding)?;
        Some(item)
    }

    /// Reads a length of 1 or 5 bytes.
    fn short_length(&mut self) -> Option<usize> {
        match self.unsigned(1)? {
            0xFF => None,
            0xFE => self.unsigned(4),
            length => Some(length),
        }
    }

    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        self.rest.split_off(..length)
    }

    fn string(&mut self, length: usize) -> Option<Item<'a>> {
        self.take(length).map(Item::String)
    }

    fn integer(&mut self, width: usize) -> Option<Item<'a>> {
        self.take(width).map(signed).map(Item::Integer)
    }

    fn unsigned(&mut self, width: usize) -> Option<usize> {
        Some(
            self.take(width)?
                .iter()
                .rev()
                .fold(0, |number, byte| (number << 8) | usize::from(*byte)),
        )
    }
}
