//! Fields that are computed from other members of their object.

use std::marker::PhantomData;

use serde::de::value::Error;
use serde::de::{DeserializeOwned, Error as _, Visitor};
use serde::{forward_to_deserialize_any, Deserializer, Serialize};

use super::decode;
use super::encode::encode;
use super::rules::{Function, Rule};
use crate::Verdict;

/// The result of [`derived`].
pub struct Derived<Inputs, F>(F, PhantomData<Inputs>);

/// Makes a field a function of other members of its object. `Inputs` is a struct whose fields name those members.
/// If a merge leaves them as one side has them, the field is that side's. Otherwise `compute` is called, and its
/// error leaves the key unresolved.
///
/// ```
/// #[derive(serde::Deserialize)]
/// struct Amounts {
///     net: i64,
///     tax: Option<i64>,
/// }
///
/// kvnode::json_merge! { "/gross" => kvnode::derived(gross) }
///
/// fn gross(amounts: Amounts) -> Result<i64, String> {
///     Ok(amounts.net + amounts.tax.unwrap_or(0))
/// }
/// ```
pub fn derived<Inputs, T, F: Fn(Inputs) -> Result<T, String>>(compute: F) -> Derived<Inputs, F> {
    Derived(compute, PhantomData)
}

impl<Inputs: DeserializeOwned, T: Serialize, F: Fn(Inputs) -> Result<T, String> + 'static> Rule<[T; 0]>
    for Derived<Inputs, F>
{
    fn add_to(self, names: &mut Vec<String>) -> Option<Function> {
        let mut inputs: &[&str] = &[];
        let _ = Inputs::deserialize(FieldNames(&mut inputs)); // it always fails, once it has seen the names
        assert!(!inputs.is_empty(), "derived needs a function that takes a struct with named fields, and no flatten");
        names.push("own".into());
        names.extend(inputs.iter().map(|name| format!("from:{name}")));
        let compute = self.0;
        Some(Box::new(move |_, place, _| match derive(&compute, place.merged) {
            Ok(text) => Verdict::set(text),
            Err(reason) => Verdict::error(reason),
        }))
    }
}

fn derive<Inputs: DeserializeOwned, T: Serialize>(
    compute: impl Fn(Inputs) -> Result<T, String>,
    inputs: &[u8],
) -> Result<String, String> {
    let explain = |e: &dyn std::fmt::Display| format!("decode the inputs: {e}");
    let text = std::str::from_utf8(inputs).map_err(|e| explain(&e))?;
    let value = compute(decode(text).map_err(|e| explain(&e))?)?;
    encode(&value).map_err(|e| format!("the rule returned a value that JSON cannot store: {e}"))
}

/// A deserializer that only notes which fields a struct asks for.
struct FieldNames<'a>(&'a mut &'static [&'static str]);

impl<'de> Deserializer<'de> for FieldNames<'_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        Err(Error::custom("it has no data"))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        *self.0 = fields;
        self.deserialize_any(visitor)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}
