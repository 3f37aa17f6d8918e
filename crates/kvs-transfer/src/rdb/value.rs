//! Decodes one value, of a file or of a payload.

use std::collections::BTreeMap;

use kvs::limits::VALUE_BYTES_MAX;

use super::error::{RdbError, Result, ensure};
use super::format::{Dialect, types};
use super::input::Input;
use super::loss::Loss;
use super::packed::{Container, Item, Packed};
use super::record::{Element, Parts};

/// The maximum number of field names in all templates of a file.
const TEMPLATE_FIELDS_MAX: usize = 1 << 20;
/// The alphabet of a module's name, which is packed into its id.
const MODULE_ALPHABET: &[u8; 64] =
    b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

/// The field names that hashes share since Redis 8.10, by the id of their template.
#[derive(Default)]
pub(super) struct Templates {
    by_id: BTreeMap<u64, Vec<Vec<u8>>>,
    fields: usize,
}

impl Templates {
    /// Reads the definition of a template.
    pub(super) fn read(&mut self, input: &mut Input<'_>) -> Result {
        let id = input.number()?;
        let fields = field_names(input)?;
        self.fields += fields.len();
        ensure(self.fields <= TEMPLATE_FIELDS_MAX, TOO_MANY_FIELDS)?;
        ensure(self.by_id.insert(id, fields).is_none(), "a hash template occurs twice")
    }

    fn get(&self, id: u64) -> Result<&[Vec<u8>]> {
        let fields = self.by_id.get(&id).map(Vec::as_slice);
        fields.ok_or(RdbError::Corrupt("a hash has an unknown template"))
    }
}

const TOO_MANY_FIELDS: &str = "hash templates have too many fields";
const INVALID_TEMPLATE: &str = "a hash template is invalid";

fn field_names(input: &mut Input<'_>) -> Result<Vec<Vec<u8>>> {
    let count = input.number()?;
    ensure((1..=TEMPLATE_FIELDS_MAX as u64).contains(&count), INVALID_TEMPLATE)?;
    (0..count).map(|_| input.string()?.ok_or(RdbError::Corrupt(INVALID_TEMPLATE))).collect()
}

/// The decoder of one value.
pub(super) struct Decoder<'a, 'i, 's> {
    pub(super) input: &'a mut Input<'i>,
    pub(super) parts: Parts<'s>,
    pub(super) dialect: Dialect,
    pub(super) templates: &'a Templates,
    /// Hash fields that have expired by this time are dropped.
    pub(super) now_ms: u64,
}

impl<'a> Decoder<'a, '_, '_> {
    /// Decodes a value with the type `code`.
    pub(super) fn decode(mut self, code: u8) -> Result {
        use Container::{Intset, Listpack, Ziplist, Zipmap};
        match (code, self.dialect) {
            (types::STRING, _) => self.element(Element::String),
            (types::LIST, _) => self.repeat(|this| this.element(Element::List)),
            (types::LIST_ZIPLIST, _) => self.packed_elements(Ziplist, Element::List),
            (types::QUICKLIST_1, _) => {
                self.repeat(|this| this.packed_elements(Ziplist, Element::List))
            }
            (types::QUICKLIST_2, _) => self.repeat(|this| match this.input.number()? {
                1 => this.element(Element::List),
                2 => this.packed_elements(Listpack, Element::List),
                _ => Err(RdbError::Corrupt("a quicklist is invalid")),
            }),
            (types::SET, _) => self.repeat(|this| this.element(Element::Set)),
            (types::SET_INTSET, _) => self.packed_elements(Intset, Element::Set),
            (types::SET_LISTPACK, _) => self.packed_elements(Listpack, Element::Set),
            (types::ZSET, _) => self.zset(|input| input.array().map(f64::from_le_bytes)),
            (types::ZSET_TEXT, _) => self.zset(text_score),
            (types::ZSET_ZIPLIST, _) => self.packed_zset(Ziplist),
            (types::ZSET_LISTPACK, _) => self.packed_zset(Listpack),
            (types::HASH, _) => self.repeat(|this| {
                let (field, value) = (this.string()?, this.string()?);
                this.field(field, value, None)
            }),
            (types::HASH_ZIPMAP, _) => self.packed_hash(Zipmap, false),
            (types::HASH_ZIPLIST, _) => self.packed_hash(Ziplist, false),
            (types::HASH_LISTPACK, _) => self.packed_hash(Listpack, false),
            (types::STREAM_1, _) => self.stream(1),
            (types::STREAM_2, _) => self.stream(2),
            (types::STREAM_3, _) => self.stream(3),
            (types::MODULE, _) => {
                self.parts.lose(Loss::ModuleType(module_name(self.input.number()?)));
                skip_module_data(self.input)
            }
            (types::VALKEY_HASH_TTL, Dialect::Valkey) => self.repeat(|this| {
                let (field, value, expires_at_ms) =
                    (this.string()?, this.string()?, this.input.time_ms()?);
                this.field(field, value, expires_at_ms)
            }),
            (_, Dialect::Redis) => self.redis_value(code),
            (_, Dialect::Valkey) => Err(unknown_type(code)),
        }?;
        self.parts.finish()
    }

    /// Decodes the types that Redis has added since 7.4.
    fn redis_value(&mut self, code: u8) -> Result {
        match code {
            types::HASH_TTL_RC => self.expiring_hash(1),
            types::HASH_TTL => {
                let earliest_ms = self.input.time_ms()?.unwrap_or_default();
                self.expiring_hash(earliest_ms)
            }
            types::HASH_LISTPACK_TTL_RC => self.packed_hash(Container::Listpack, true),
            types::HASH_LISTPACK_TTL => {
                self.input.time_ms()?;
                self.packed_hash(Container::Listpack, true)
            }
            types::STREAM_4 => self.stream(4),
            types::STREAM_5 => self.stream(5),
            types::ARRAY => self.skip_array(),
            types::TEMPLATE_ARRAY => {
                let fields = self.inline_template()?;
                self.template_values(&fields)
            }
            types::TEMPLATE_ARRAY_BY_ID => {
                let templates = self.templates;
                let fields = templates.get(self.input.number()?)?;
                self.template_values(fields)
            }
            types::TEMPLATE_LISTPACK => {
                let fields = self.inline_template()?;
                self.packed_template_values(Some(&fields))
            }
            types::TEMPLATE_LISTPACK_BY_ID => self.packed_template_values(None),
            _ => Err(unknown_type(code)),
        }
    }

    /// Reads a count, and calls `read` that many times.
    pub(super) fn repeat(&mut self, mut read: impl FnMut(&mut Self) -> Result) -> Result {
        (0..self.input.number()?).try_for_each(|_| read(self))
    }

    /// Reads a string. One that is too long drops the key.
    fn whole_string(&mut self) -> Result<Option<Vec<u8>>> {
        let string = self.input.string()?;
        if string.is_none() {
            self.parts.lose(Loss::TooLarge { part: "strings or elements", limit: VALUE_BYTES_MAX });
        }
        Ok(string)
    }

    /// Like [`whole_string`](Self::whole_string), but a string that is too long reads as empty.
    pub(super) fn string(&mut self) -> Result<Vec<u8>> {
        self.whole_string().map(Option::unwrap_or_default)
    }

    /// Reads a container, whose items `read` must consume.
    pub(super) fn packed(
        &mut self,
        container: Container,
        read: impl FnOnce(&mut Self, &mut Packed<'_>) -> Result,
    ) -> Result {
        let Some(bytes) = self.whole_string()? else { return Ok(()) };
        let mut items = Packed::new(container, &bytes)?;
        read(self, &mut items)?;
        items.end()
    }

    fn element(&mut self, element: fn(Vec<u8>) -> Element) -> Result {
        let bytes = self.string()?;
        self.parts.push(element(bytes))
    }

    fn packed_elements(&mut self, container: Container, element: fn(Vec<u8>) -> Element) -> Result {
        self.packed(container, |this, items| {
            while let Some(item) = items.try_next()? {
                this.parts.push(element(item.to_vec()))?;
            }
            Ok(())
        })
    }

    fn zset(&mut self, score: fn(&mut Input<'_>) -> Result<f64>) -> Result {
        self.repeat(|this| {
            let element = Element::ZSet(this.string()?, score(this.input)?);
            this.parts.push(element)
        })
    }

    fn packed_zset(&mut self, container: Container) -> Result {
        self.packed(container, |this, items| {
            while let Some(member) = items.try_next()? {
                let score = match items.item()? {
                    Item::Integer(score) => score as f64,
                    Item::String(text) => parse_score(text)?,
                };
                this.parts.push(Element::ZSet(member.to_vec(), score))?;
            }
            Ok(())
        })
    }

    fn field(&mut self, field: Vec<u8>, value: Vec<u8>, expires_at_ms: Option<u64>) -> Result {
        match expires_at_ms {
            Some(at_ms) if at_ms <= self.now_ms => return Ok(()),
            Some(_) => self.parts.lose(Loss::FieldTtl),
            None => {}
        }
        self.parts.push(Element::Hash(field, value))
    }

    fn packed_hash(&mut self, container: Container, has_times: bool) -> Result {
        self.packed(container, |this, items| {
            while let Some(field) = items.try_next()? {
                let value = items.item()?;
                let at_ms = if has_times { items.item()?.unsigned()? } else { 0 };
                this.field(field.to_vec(), value.to_vec(), (at_ms > 0).then_some(at_ms))?;
            }
            Ok(())
        })
    }

    /// Reads fields that each start with 0 for no TTL, or with 1 plus their expiry time's distance from `earliest_ms`.
    fn expiring_hash(&mut self, earliest_ms: u64) -> Result {
        self.repeat(|this| {
            let distance_ms = this.input.number()?.checked_sub(1);
            let (field, value) = (this.string()?, this.string()?);
            this.field(field, value, distance_ms.map(|ms| ms.saturating_add(earliest_ms)))
        })
    }

    /// Reads the field names of a hash that brings its own template.
    fn inline_template(&mut self) -> Result<Vec<Vec<u8>>> {
        let mut fields = Vec::new();
        match self.input.number()? {
            0 => self.packed(Container::Listpack, |_, items| {
                while let Some(field) = items.try_next()? {
                    ensure(fields.len() < TEMPLATE_FIELDS_MAX, TOO_MANY_FIELDS)?;
                    fields.push(field.to_vec());
                }
                Ok(())
            })?,
            1 => fields = field_names(self.input)?,
            _ => return Err(RdbError::Corrupt(INVALID_TEMPLATE)),
        }
        Ok(fields)
    }

    fn template_values(&mut self, fields: &[Vec<u8>]) -> Result {
        fields.iter().try_for_each(|field| {
            let value = self.string()?;
            self.field(field.clone(), value, None)
        })
    }

    /// Reads a listpack with the id of a template and the values. `inline` takes the place of that template.
    fn packed_template_values(&mut self, inline: Option<&[Vec<u8>]>) -> Result {
        let templates: &'a Templates = self.templates;
        self.packed(Container::Listpack, |this, items| {
            let id = items.item()?.integer()?.cast_unsigned();
            let fields = inline.map_or_else(|| templates.get(id), Ok)?;
            fields
                .iter()
                .try_for_each(|field| this.field(field.clone(), items.item()?.to_vec(), None))
        })
    }

    fn skip_array(&mut self) -> Result {
        self.parts.lose(Loss::Array);
        let (count, has_cursor) = (self.input.number()?, self.input.number()? != 0);
        self.input.skip_numbers(has_cursor.into())?;
        (0..count).try_for_each(|_| match (self.input.number()?, self.input.number()?) {
            (_index, 0 | 3) => self.input.skip_string(),
            (_index, 1 | 2) => self.input.skip(8),
            _ => Err(RdbError::Corrupt("an array is invalid")),
        })
    }
}

fn unknown_type(code: u8) -> RdbError {
    RdbError::Unsupported(format!("a value of the unknown type {code}"))
}

fn text_score(input: &mut Input<'_>) -> Result<f64> {
    match input.byte()? {
        253 => Ok(f64::NAN),
        254 => Ok(f64::INFINITY),
        255 => Ok(f64::NEG_INFINITY),
        length => parse_score(&input.bytes(length.into())?),
    }
}

fn parse_score(text: &[u8]) -> Result<f64> {
    let score = str::from_utf8(text).ok().and_then(|text| text.parse().ok());
    score.ok_or(RdbError::Corrupt("a score is not a number"))
}

/// Returns the nine characters in the high 54 bits of a module's id.
pub(super) fn module_name(id: u64) -> String {
    let character = |index| MODULE_ALPHABET.get((id >> (58 - 6 * index)) as usize & 0x3F);
    (0..9_u32).filter_map(character).map(|byte| char::from(*byte)).collect()
}

/// Skips what a module has written. Each item starts with its type, and 0 ends the data.
pub(super) fn skip_module_data(input: &mut Input<'_>) -> Result {
    loop {
        match input.number()? {
            0 => return Ok(()),
            1 | 2 => input.skip_numbers(1)?,
            3 => input.skip(4)?,
            4 => input.skip(8)?,
            5 => input.skip_string()?,
            _ => return Err(RdbError::Corrupt("module data is invalid")),
        }
    }
}

/// Skips the data that modules have attached to the next key.
pub(super) fn skip_key_metadata(input: &mut Input<'_>) -> Result {
    (0..input.number()?).try_for_each(|_| {
        input.skip(4)?;
        skip_module_data(input)
    })
}
