//! Writes the replies that the front ends share as RESP: a struct as a map, a flag as 0 or 1, and a fraction as text.

use std::fmt::Display;

use serde::ser::{self, Impossible, Serialize};

use super::reply::Reply;

impl Reply {
    /// Writes a reply that the front ends share.
    pub(crate) fn shared(&mut self, reply: &impl Serialize) {
        let written = reply.serialize(&mut *self);
        // The caller of the handler reports an overflow.
        debug_assert!(written.is_ok() || self.check().is_err(), "a reply has no form in RESP");
    }
}

/// The reply has overflowed, or has a type that no reply uses.
#[derive(Debug, thiserror::Error)]
#[error("the reply is incomplete")]
pub(crate) struct Stopped;

impl ser::Error for Stopped {
    fn custom<T: Display>(_: T) -> Self {
        Self
    }
}

type Result<T = ()> = std::result::Result<T, Stopped>;

macro_rules! scalars {
    ($($method:ident($type:ty) => $write:expr;)*) => {$(
        fn $method(self, value: $type) -> Result {
            let write: fn(&mut Reply, $type) = $write;
            write(self, value);
            Ok(())
        }
    )*};
}

macro_rules! unsupported {
    ($($method:ident($($type:ty),*) -> $result:ty;)*) => {$(
        fn $method(self, $(_: $type),*) -> Result<$result> {
            Err(Stopped)
        }
    )*};
}

type Never = Impossible<(), Stopped>;
type Name = &'static str;

impl<'a> ser::Serializer for &'a mut Reply {
    type Ok = ();
    type Error = Stopped;
    type SerializeSeq = Self;
    type SerializeStruct = Self;
    type SerializeMap = Flattened<'a>;
    type SerializeTuple = Never;
    type SerializeTupleStruct = Never;
    type SerializeTupleVariant = Never;
    type SerializeStructVariant = Never;

    scalars! {
        serialize_bool(bool) => |reply, flag| reply.count(flag.into());
        serialize_u32(u32) => |reply, count| reply.count(count.into());
        serialize_u64(u64) => Reply::count;
        serialize_f64(f64) => |reply, number| reply.bulk(number.to_string());
        serialize_str(&str) => |reply, text| reply.bulk(text);
        serialize_bytes(&[u8]) => |reply, bytes| reply.bulk(bytes);
    }

    unsupported! {
        serialize_i8(i8) -> (); serialize_i16(i16) -> (); serialize_i32(i32) -> (); serialize_i64(i64) -> ();
        serialize_u8(u8) -> (); serialize_u16(u16) -> (); serialize_f32(f32) -> (); serialize_char(char) -> ();
        serialize_unit() -> (); serialize_unit_struct(Name) -> (); serialize_unit_variant(Name, u32, Name) -> ();
        serialize_tuple(usize) -> Never; serialize_tuple_struct(Name, usize) -> Never;
        serialize_tuple_variant(Name, u32, Name, usize) -> Never;
        serialize_struct_variant(Name, u32, Name, usize) -> Never;
    }

    fn is_human_readable(&self) -> bool {
        false
    }

    fn collect_str<T: Display + ?Sized>(self, value: &T) -> Result {
        self.bulk_display(value);
        Ok(())
    }

    fn serialize_none(self) -> Result {
        self.null();
        Ok(())
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result {
        value.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: Name, value: &T) -> Result {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: ?Sized>(self, _: Name, _: u32, _: Name, _: &T) -> Result {
        Err(Stopped)
    }

    fn serialize_seq(self, length: Option<usize>) -> Result<Self> {
        self.array(length.ok_or(Stopped)?);
        Ok(self)
    }

    fn serialize_struct(self, _: Name, length: usize) -> Result<Self> {
        self.map(length);
        Ok(self)
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Flattened<'a>> {
        Ok(Flattened { start: self.len(), length: 0, reply: self })
    }
}

impl ser::SerializeSeq for &mut Reply {
    type Ok = ();
    type Error = Stopped;

    fn serialize_element<T: Serialize + ?Sized>(&mut self, item: &T) -> Result {
        item.serialize(&mut **self)?;
        self.check().or(Err(Stopped))
    }

    fn end(self) -> Result {
        Ok(())
    }
}

impl ser::SerializeStruct for &mut Reply {
    type Ok = ();
    type Error = Stopped;

    fn serialize_field<T: Serialize + ?Sized>(&mut self, name: Name, value: &T) -> Result {
        self.bulk(name);
        value.serialize(&mut **self)
    }

    fn end(self) -> Result {
        Ok(())
    }
}

/// A struct with flattened fields, whose number is known only at its end.
pub(crate) struct Flattened<'a> {
    reply: &'a mut Reply,
    start: usize,
    length: usize,
}

impl ser::SerializeMap for Flattened<'_> {
    type Ok = ();
    type Error = Stopped;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, name: &T) -> Result {
        self.length += 1;
        name.serialize(&mut *self.reply)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        value.serialize(&mut *self.reply)
    }

    fn end(self) -> Result {
        self.reply.map_from(self.start, self.length);
        Ok(())
    }
}
