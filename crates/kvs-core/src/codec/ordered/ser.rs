//! The serializer of the order-preserving encoding.

use serde::ser::{Serialize, SerializeMap, SerializeSeq};

use super::{ABSENT, END, ESCAPE, ESCAPED_ZERO, Error, PRESENT, Trace, raw};
use crate::codec::structure::{field_serializers, structure_methods};

pub(super) struct Serializer<'a> {
    pub(super) out: &'a mut Vec<u8>,
    /// Whether the next bytes are already encoded.
    pub(super) is_raw: bool,
    pub(super) trace: &'a mut Trace,
}

impl Serializer<'_> {
    fn bytes(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.out.extend_from_slice(bytes);
        Ok(())
    }

    fn escaped(&mut self, bytes: &[u8]) -> Result<(), Error> {
        for (n, part) in bytes.split(|byte| *byte == ESCAPE).enumerate() {
            if n > 0 {
                self.bytes(&[ESCAPE, ESCAPED_ZERO])?;
            }
            self.bytes(part)?;
        }
        self.bytes(&[ESCAPE, END])
    }

    fn element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.bytes(&[PRESENT])?;
        self.part(value)
    }

    /// Serializes an optional part, and records it in the trace.
    fn part<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.trace.part::<T>();
        value.serialize(self)
    }

    fn variant(&mut self, index: u32, name: &'static str) -> Result<(), Error> {
        self.trace.variant(index, name);
        self.bytes(&index.to_be_bytes())
    }
}

macro_rules! unsigned {
    ($($method:ident $type:ty),*) => {$(
        fn $method(self, value: $type) -> Result<(), Error> {
            self.bytes(&value.to_be_bytes())
        }
    )*};
}

macro_rules! signed {
    ($($method:ident $type:ty),*) => {$(
        fn $method(self, value: $type) -> Result<(), Error> {
            self.bytes(&(value ^ <$type>::MIN).to_be_bytes())
        }
    )*};
}

macro_rules! float {
    ($($method:ident $type:ty, $sign:expr);*) => {$(
        fn $method(self, value: $type) -> Result<(), Error> {
            // Adding 0 turns -0 into +0, so that equal values have equal bytes.
            let bits = (value + 0.0).to_bits();
            let ordered = if bits & $sign == 0 { bits ^ $sign } else { !bits };
            self.bytes(&ordered.to_be_bytes())
        }
    )*};
}

impl serde::Serializer for &mut Serializer<'_> {
    structure_methods!();

    unsigned!(serialize_u8 u8, serialize_u16 u16, serialize_u32 u32, serialize_u64 u64, serialize_u128 u128);
    signed!(serialize_i8 i8, serialize_i16 i16, serialize_i32 i32, serialize_i64 i64, serialize_i128 i128);
    float!(serialize_f32 f32, 1 << 31; serialize_f64 f64, 1 << 63);

    fn serialize_bool(self, value: bool) -> Result<(), Error> {
        self.bytes(&[u8::from(value)])
    }

    fn serialize_char(self, value: char) -> Result<(), Error> {
        self.serialize_u32(value.into())
    }

    fn serialize_str(self, value: &str) -> Result<(), Error> {
        self.escaped(value.as_bytes())
    }

    fn serialize_bytes(self, value: &[u8]) -> Result<(), Error> {
        if self.is_raw { self.bytes(value) } else { self.escaped(value) }
    }

    fn serialize_none(self) -> Result<(), Error> {
        self.bytes(&[ABSENT])
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<(), Error> {
        self.element(value)
    }

    fn serialize_unit(self) -> Result<(), Error> {
        Ok(())
    }

    fn serialize_unit_struct(self, _: &'static str) -> Result<(), Error> {
        Ok(())
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        name: &'static str,
        value: &T,
    ) -> Result<(), Error> {
        self.is_raw = name == raw::NAME;
        let done = value.serialize(&mut *self);
        self.is_raw = false;
        done
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Self, Error> {
        Ok(self)
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Self, Error> {
        Ok(self)
    }
}

impl SerializeSeq for &mut Serializer<'_> {
    type Ok = ();
    type Error = Error;

    fn serialize_element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.element(value)
    }

    fn end(self) -> Result<(), Error> {
        self.bytes(&[ABSENT])
    }
}

impl SerializeMap for &mut Serializer<'_> {
    type Ok = ();
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Error> {
        self.element(key)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.part(value)
    }

    fn end(self) -> Result<(), Error> {
        self.bytes(&[ABSENT])
    }
}

field_serializers!(Serializer);
