//! What the value serializer and the ordered serializer share: both concatenate the fields of tuples, structs and
//! variants, and record them in a [`Trace`](super::round_trip::Trace).
//!
//! A serializer provides a `trace` field and the methods `variant` and `part`. Its module imports `Error` and `Serialize`.

/// Expands to the associated types of [`serde::Serializer`], and its methods for tuples, structs and variants.
macro_rules! structure_methods {
    () => {
        type Ok = ();
        type Error = Error;
        type SerializeSeq = Self;
        type SerializeTuple = Self;
        type SerializeTupleStruct = Self;
        type SerializeTupleVariant = Self;
        type SerializeMap = Self;
        type SerializeStruct = Self;
        type SerializeStructVariant = Self;

        fn is_human_readable(&self) -> bool {
            false
        }

        fn serialize_unit_variant(
            self,
            _: &'static str,
            index: u32,
            variant: &'static str,
        ) -> Result<(), Error> {
            self.variant(index, variant)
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
    };
}

/// Implements the serializers of fields. The fields of a variant are optional parts, and all others are always present.
macro_rules! field_serializers {
    ($serializer:ident) => {
        field_serializers!($serializer: SerializeTuple serialize_element() always);
        field_serializers!($serializer: SerializeTupleStruct serialize_field() always);
        field_serializers!($serializer: SerializeTupleVariant serialize_field() optional);
        field_serializers!($serializer: SerializeStruct serialize_field(name) always);
        field_serializers!($serializer: SerializeStructVariant serialize_field(name) optional);
    };
    ($serializer:ident: $trait:ident $method:ident($($name:ident)?) $presence:ident) => {
        impl serde::ser::$trait for &mut $serializer<'_> {
            type Ok = ();
            type Error = Error;

            fn $method<T: Serialize + ?Sized>(
                &mut self,
                $($name: &'static str,)?
                value: &T,
            ) -> Result<(), Error> {
                $(self.trace.field($name);)?
                field_serializers!(@$presence self value)
            }

            $(fn skip_field(&mut self, $name: &'static str) -> Result<(), Error> {
                self.trace.skipped($name)
            })?

            fn end(self) -> Result<(), Error> {
                Ok(())
            }
        }
    };
    (@always $self:ident $value:ident) => { $value.serialize(&mut **$self) };
    (@optional $self:ident $value:ident) => { $self.part($value) };
}

pub(super) use {field_serializers, structure_methods};
