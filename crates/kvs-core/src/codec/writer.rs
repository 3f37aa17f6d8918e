//! A postcard serializer that records a [`Trace`] of the value's structure.

use postcard::ser_flavors::Flavor;
use serde::ser::{
    Serialize, SerializeMap, SerializeSeq, SerializeStruct, SerializeStructVariant, SerializeTuple,
    SerializeTupleStruct, SerializeTupleVariant, Serializer,
};

use super::Error;
use super::round_trip::{Trace, lost};

/// Appends the value's postcard encoding to `out`.
pub(super) fn write<T: Serialize>(
    value: &T,
    out: &mut Vec<u8>,
    trace: &mut Trace,
) -> Result<(), Error> {
    value.serialize(&mut Writer { postcard: postcard::Serializer { output: Output(out) }, trace })
}

struct Writer<'a> {
    postcard: postcard::Serializer<Output<'a>>,
    trace: &'a mut Trace,
}

struct Output<'a>(&'a mut Vec<u8>);

impl Flavor for Output<'_> {
    type Output = ();

    fn try_extend(&mut self, bytes: &[u8]) -> postcard::Result<()> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }

    fn try_push(&mut self, byte: u8) -> postcard::Result<()> {
        self.0.push(byte);
        Ok(())
    }

    fn finalize(self) -> postcard::Result<()> {
        Ok(())
    }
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
            Ok(self.postcard.$method($($value)?)?)
        }
    )*};
}

impl Serializer for &mut Writer<'_> {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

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

    fn is_human_readable(&self) -> bool {
        false
    }

    fn collect_str<T: std::fmt::Display + ?Sized>(self, value: &T) -> Result<(), Error> {
        Ok(self.postcard.collect_str(value)?)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<(), Error> {
        self.serialize_u8(1)?;
        self.part(value)
    }

    fn serialize_unit_variant(
        self,
        _: &'static str,
        index: u32,
        variant: &'static str,
    ) -> Result<(), Error> {
        self.variant(index, variant)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        value: &T,
    ) -> Result<(), Error> {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        index: u32,
        variant: &'static str,
        value: &T,
    ) -> Result<(), Error> {
        self.variant(index, variant)?;
        self.part(value)
    }

    fn serialize_seq(self, len: Option<usize>) -> Result<Self, Error> {
        let len = len.ok_or_else(|| lost("a list or map has an unknown length"))?;
        self.postcard.serialize_seq(Some(len))?;
        Ok(self)
    }

    fn serialize_tuple(self, _: usize) -> Result<Self, Error> {
        Ok(self)
    }

    fn serialize_tuple_struct(self, name: &'static str, len: usize) -> Result<Self, Error> {
        self.trace.fields(name, len);
        Ok(self)
    }

    fn serialize_tuple_variant(
        self,
        _: &'static str,
        index: u32,
        variant: &'static str,
        len: usize,
    ) -> Result<Self, Error> {
        self.variant(index, variant)?;
        self.trace.fields(variant, len);
        Ok(self)
    }

    fn serialize_map(self, len: Option<usize>) -> Result<Self, Error> {
        self.serialize_seq(len)
    }

    fn serialize_struct(self, _: &'static str, _: usize) -> Result<Self, Error> {
        Ok(self)
    }

    fn serialize_struct_variant(
        self,
        _: &'static str,
        index: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Self, Error> {
        self.variant(index, variant)?;
        Ok(self)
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

/// Implements the compound serializers. Fields of tuples and structs are always present, and other elements are
/// optional parts.
macro_rules! fields {
    ($($trait:ident $method:ident($($name:ident)?) $write:ident),*) => {$(
        impl $trait for &mut Writer<'_> {
            type Ok = ();
            type Error = Error;

            fn $method<T: Serialize + ?Sized>(
                &mut self,
                $($name: &'static str,)?
                value: &T,
            ) -> Result<(), Error> {
                fields!($write self value)
            }

            $(fn skip_field(&mut self, $name: &'static str) -> Result<(), Error> {
                self.trace.skipped($name)
            })?

            fn end(self) -> Result<(), Error> {
                Ok(())
            }
        }
    )*};
    (always $self:ident $value:ident) => { $value.serialize(&mut **$self) };
    (maybe $self:ident $value:ident) => { $self.part($value) };
}

fields!(
    SerializeSeq serialize_element() maybe,
    SerializeTuple serialize_element() always,
    SerializeTupleStruct serialize_field() always,
    SerializeTupleVariant serialize_field() maybe,
    SerializeStruct serialize_field(_name) always,
    SerializeStructVariant serialize_field(_name) maybe
);
