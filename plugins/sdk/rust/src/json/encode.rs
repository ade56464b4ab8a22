//! Encodes a rule's values.

use std::io;

use serde::ser::{self, Error as _, Serialize};
use serde_json::ser::{CompactFormatter, Formatter};
use serde_json::{Error, Result};

/// Like `serde_json::to_string`, but NaN and infinity are errors instead of null, and 100.0 is written as 100.
pub fn encode(value: &impl Serialize) -> Result<String> {
    value.serialize(FiniteCheck)?;
    let mut out = Vec::new();
    value.serialize(&mut serde_json::Serializer::with_formatter(&mut out, WholeNumbers))?;
    String::from_utf8(out).map_err(Error::custom)
}

/// Leaves out the ".0", with which a client could no longer decode the number as an integer.
struct WholeNumbers;

impl Formatter for WholeNumbers {
    fn write_f64<W: ?Sized + io::Write>(&mut self, out: &mut W, n: f64) -> io::Result<()> {
        if n.fract() == 0.0 && n.abs() < 1e16 {
            self.write_i64(out, n as i64)
        } else {
            CompactFormatter.write_f64(out, n)
        }
    }
}

/// A serializer that writes nothing, and only visits the floats.
struct FiniteCheck;

/// Implements methods that ignore their arguments.
macro_rules! accept {
    ($result:ty = $value:expr; $($method:ident($($argument:ty),*))*) => {
        $(fn $method(self $(, _: $argument)*) -> Result<$result> { Ok($value) })*
    };
}

/// Implements methods that check their last argument.
macro_rules! visit {
    ($receiver:ty; $($method:ident($($argument:ty),*))*) => {
        $(fn $method<T: ?Sized + Serialize>(self: $receiver, $(_: $argument,)* value: &T) -> Result<()> {
            value.serialize(FiniteCheck)
        })*
    };
}

macro_rules! containers {
    ($($kind:ident { $($methods:tt)* })*) => {
        $(impl ser::$kind for FiniteCheck {
            type Ok = ();
            type Error = Error;
            visit! { &mut Self; $($methods)* }
            accept! { () = (); end() }
        })*
    };
}

containers! {
    SerializeSeq { serialize_element() }
    SerializeTuple { serialize_element() }
    SerializeTupleStruct { serialize_field() }
    SerializeTupleVariant { serialize_field() }
    SerializeMap { serialize_key() serialize_value() }
    SerializeStruct { serialize_field(&str) }
    SerializeStructVariant { serialize_field(&str) }
}

impl ser::Serializer for FiniteCheck {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    fn serialize_f64(self, n: f64) -> Result<()> {
        n.is_finite().then_some(()).ok_or_else(|| Error::custom(if n.is_nan() { "NaN" } else { "infinity" }))
    }

    fn serialize_f32(self, n: f32) -> Result<()> {
        self.serialize_f64(n.into())
    }

    visit! { Self; serialize_some() serialize_newtype_struct(&str) serialize_newtype_variant(&str, u32, &str) }

    accept! { () = ();
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64) serialize_i128(i128)
        serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64) serialize_u128(u128)
        serialize_bool(bool) serialize_char(char) serialize_str(&str) serialize_bytes(&[u8])
        serialize_none() serialize_unit() serialize_unit_struct(&str) serialize_unit_variant(&str, u32, &str)
    }

    accept! { Self = FiniteCheck;
        serialize_seq(Option<usize>) serialize_map(Option<usize>) serialize_struct(&str, usize)
        serialize_tuple(usize) serialize_tuple_struct(&str, usize)
        serialize_tuple_variant(&str, u32, &str, usize) serialize_struct_variant(&str, u32, &str, usize)
    }
}
