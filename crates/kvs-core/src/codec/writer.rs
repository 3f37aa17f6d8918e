//! A postcard serializer that records a [`Trace`] of the value's structure.

use serde::ser::{Serialize, SerializeMap, SerializeSeq, Serializer};

use super::Error;
use super::round_trip::{Trace, lost};
use super::structure::{field_serializers, structure_methods};
use crate::binary;

/// Appends the value's postcard encoding to `out`.
pub(super) fn write<T: Serialize>(
    value: &T,
    out: &mut Vec<u8>,
    trace: &mut Trace,
) -> Result<(), Error> {
    value.serialize(&mut Writer { postcard: postcard::Serializer::from_flavor(out), trace })
}

struct Writer<'a> {
    postcard: postcard::Serializer<&'a mut Vec<u8>>,
    trace: &'a mut Trace,
}

impl Writer<'_> {
    fn variant(&mut self, index: u32, name: &'static str) -> Result<(), Error> {
        self.trace.variant(index, name);
        self.serialize_u32(index)
    }

    /// Serializes an optional part, and records it in the trace.
    fn part<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.trace.part::<T>();
        value.serialize(self)
    }
}

/// Forwards methods to postcard unchanged.
macro_rules! as_postcard {
    ($($method:ident($($value:ident: $type:ty)?)),* $(,)?) => {$(
        fn $method(self, $($value: $type)?) -> Result<(), Error> {
            Ok(self.postcard.$method($($value)?).map_err(binary::Error::from)?)
        }
    )*};
}

impl Serializer for &mut Writer<'_> {
    structure_methods!();

    as_postcard!(
        serialize_bool(value: bool),
        serialize_i8(value: i8),
        serialize_i16(value: i16),
        serialize_i32(value: i32),
        serialize_i64(value: i64),
        serialize_i128(value: i128),
        serialize_u8(value: u8),
        serialize_u16(value: u16),
        serialize_u32(value: u32),
        serialize_u64(value: u64),
        serialize_u128(value: u128),
        serialize_f32(value: f32),
        serialize_f64(value: f64),
        serialize_char(value: char),
        serialize_str(value: &str),
        serialize_bytes(value: &[u8]),
        serialize_none(),
        serialize_unit(),
        serialize_unit_struct(name: &'static str),
    );

    fn collect_str<T: std::fmt::Display + ?Sized>(self, value: &T) -> Result<(), Error> {
        Ok(self.postcard.collect_str(value).map_err(binary::Error::from)?)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<(), Error> {
        self.serialize_u8(1)?;
        self.part(value)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        value: &T,
    ) -> Result<(), Error> {
        value.serialize(self)
    }

    fn serialize_seq(self, len: Option<usize>) -> Result<Self, Error> {
        let len = len.ok_or_else(|| lost("a list or map has an unknown length"))?;
        self.postcard.serialize_seq(Some(len)).map_err(binary::Error::from)?;
        Ok(self)
    }

    fn serialize_map(self, len: Option<usize>) -> Result<Self, Error> {
        self.serialize_seq(len)
    }
}

impl SerializeSeq for &mut Writer<'_> {
    type Ok = ();
    type Error = Error;

    fn serialize_element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.part(value)
    }

    fn end(self) -> Result<(), Error> {
        Ok(())
    }
}

impl SerializeMap for &mut Writer<'_> {
    type Ok = ();
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Error> {
        self.part(key)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.part(value)
    }

    fn end(self) -> Result<(), Error> {
        Ok(())
    }
}

field_serializers!(Writer);
