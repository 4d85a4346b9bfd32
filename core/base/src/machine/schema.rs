//! The names of the fields and variants that a type can decode.
//!
//! Voters announce the schema of their command type. A node can then reject a command that a peer would not understand,
//! even if the release that added it did not raise the version.
//!
//! Each probe leads the type's `Deserialize` along one route, and aborts with the names that it asks for there. serde
//! hides the contents of untagged enums, of a tagged enum's variants and of structs with a flattened field. A node that
//! meets something unknown in those parts stops instead.

use core::fmt::Display;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::de::value::{MapDeserializer, SeqDeserializer, StrDeserializer};
use serde::de::{self, DeserializeOwned, IntoDeserializer, Visitor};
use serde::{Serialize, forward_to_deserialize_any};

use super::fingerprint::{Path, walk};

#[cfg(test)]
mod tests;

/// Limits that end the search in a recursive type. The shallowest names are found first.
pub(super) const MAX_NAMES: usize = 1_024;
const MAX_PROBES: usize = 4 * MAX_NAMES;
const MAX_DEPTH: usize = 12;

/// The paths of a type's fields and variants, each with its text, such as `Push.priority`.
#[derive(Clone, Debug)]
pub(super) struct Schema(BTreeMap<Path, String>);

impl Schema {
    pub(super) fn of<T: DeserializeOwned>() -> Self {
        Self::explore(|probe| T::deserialize(probe).err())
    }

    fn explore(deserialize: fn(Probe<'_>) -> Option<Found>) -> Self {
        let mut names = BTreeMap::new();
        let mut routes = VecDeque::from([Vec::new()]);
        for _ in 0..MAX_PROBES {
            let Some(route) = routes.pop_front() else { break };
            if let Some(Step::Name(_)) = route.last()
                && names.len() < MAX_NAMES
            {
                let parts: Vec<_> = route.iter().filter_map(Step::name).collect();
                let path = parts.iter().fold(Path::default(), |path, name| path.child(name.as_bytes()));
                names.insert(path, parts.join("."));
            }
            if route.len() == MAX_DEPTH || routes.len() >= MAX_PROBES {
                continue;
            }
            // A hand-written `Deserialize` may panic on a placeholder.
            if let Ok(Some(Found(steps))) = std::panic::catch_unwind(|| deserialize(Probe::Follow(&route))) {
                routes.extend(steps.into_iter().map(|step| [&route[..], &[step]].concat()));
            }
        }
        Self(names)
    }

    pub(super) fn paths(&self) -> BTreeSet<Path> {
        self.0.keys().copied().collect()
    }

    /// Returns a field or variant that `value` uses, and that is in this schema but not among the `known` paths. A
    /// field that is `None`, zero or empty is not in use.
    pub(super) fn first_unknown(&self, value: &impl Serialize, known: &BTreeSet<Path>) -> Option<&str> {
        let mut unknown = None;
        walk(value, &mut |leaf| {
            if leaf.bytes.is_empty() {
                return;
            }
            let as_variant = leaf.path.child(leaf.bytes);
            for path in [leaf.path, as_variant] {
                if unknown.is_none() && !known.contains(&path) {
                    unknown = self.0.get(&path);
                }
            }
        })
        .ok()?;
        unknown.map(String::as_str)
    }
}

/// One step from a value to a part of it.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// A field or a variant.
    Name(&'static str),
    /// An element of a tuple. Position 0 is also the content of an option, a sequence or a map.
    Position(usize),
}

impl Step {
    fn name(&self) -> Option<&'static str> {
        match self {
            Self::Name(name) => Some(name),
            Self::Position(_) => None,
        }
    }
}

/// The error that ends a probe, with the steps that are possible at the end of its route.
#[derive(Debug, Default, thiserror::Error)]
#[error("the probe has ended")]
struct Found(Vec<Step>);

impl Found {
    fn names(names: &[&'static str]) -> Self {
        Self(names.iter().copied().map(Step::Name).collect())
    }

    fn positions(count: usize) -> Self {
        Self((0..count).map(Step::Position).collect())
    }
}

/// An internally tagged enum reveals its tag and its variants only through these errors.
impl de::Error for Found {
    fn custom<T: Display>(_: T) -> Self {
        Self::default()
    }

    fn missing_field(field: &'static str) -> Self {
        Self::names(&[field])
    }

    fn unknown_variant(_: &str, expected: &'static [&'static str]) -> Self {
        Self::names(expected)
    }
}

#[derive(Clone, Copy)]
enum Probe<'a> {
    /// Follows the rest of a route, and always fails.
    Follow(&'a [Step]),
    /// Produces any value of at most this depth, for a map key or for the elements before the one on the route.
    Placeholder(usize),
}

impl Probe<'_> {
    /// Takes the next step into a value that has the given `parts`.
    fn enter(self, parts: Found) -> Result<(Step, Self), Found> {
        match (self, parts.0.first()) {
            (Self::Follow([]), _) => Err(parts),
            (Self::Follow([step, rest @ ..]), _) => Ok((*step, Self::Follow(rest))),
            (Self::Placeholder(depth @ 1..), Some(first)) => Ok((*first, Self::Placeholder(depth - 1))),
            (Self::Placeholder(_), _) => Err(Found::default()),
        }
    }

    fn is_placeholder(self) -> bool {
        matches!(self, Self::Placeholder(_))
    }

    fn scalar<T>(self, placeholder: impl FnOnce() -> Result<T, Found>) -> Result<T, Found> {
        if self.is_placeholder() { placeholder().map_err(|_| Found::default()) } else { Err(Found::default()) }
    }
}

fn map_of<'de, K, V>(entry: Option<(K, V)>) -> MapDeserializer<'de, core::option::IntoIter<(K, V)>, Found> {
    MapDeserializer::new(entry.into_iter())
}

impl IntoDeserializer<'_, Found> for Probe<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

macro_rules! scalars {
    ($($method:ident => $visit:ident($($value:expr)?),)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Found> {
            self.scalar(|| visitor.$visit($($value)?))
        }
    )*};
}

impl<'de> de::Deserializer<'de> for Probe<'_> {
    type Error = Found;

    forward_to_deserialize_any!(u8 u16 u32 u64 u128 i8 i16 i32 i64 i128 f32 f64 unit_struct ignored_any);

    // 16 bytes are a valid UUID.
    scalars! {
        deserialize_bool => visit_bool(false),
        deserialize_char => visit_char('a'),
        deserialize_str => visit_str("a"),
        deserialize_string => visit_str("a"),
        deserialize_bytes => visit_bytes(&[0; 16]),
        deserialize_byte_buf => visit_bytes(&[0; 16]),
        deserialize_unit => visit_unit(),
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Found> {
        let entry = match self {
            Self::Placeholder(_) => return self.scalar(|| visitor.visit_u8(1)),
            Self::Follow([Step::Name(tag), rest @ ..]) => Some((*tag, Self::Follow(rest))),
            Self::Follow(_) => None,
        };
        visitor.visit_map(map_of(entry)).and(Err(Found::default()))
    }

    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Found> {
        if let Self::Follow([]) = self {
            visitor.visit_str::<Found>("\0")?;
        }
        Err(Found::default())
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Found> {
        if self.is_placeholder() {
            return visitor.visit_none();
        }
        visitor.visit_some(self.enter(Found::positions(1))?.1)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Found> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Found> {
        if self.is_placeholder() {
            return visitor.visit_seq(SeqDeserializer::new(core::iter::empty::<Self>()));
        }
        self.deserialize_tuple(1, visitor)
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, Found> {
        let (Step::Position(target), inner) = self.enter(Found::positions(length))? else {
            return Err(Found::default());
        };
        let elements = (0..length).map(|position| if position < target { Self::Placeholder(MAX_DEPTH) } else { inner });
        visitor.visit_seq(SeqDeserializer::new(elements))
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(self, _: &str, length: usize, visitor: V) -> Result<V::Value, Found> {
        self.deserialize_tuple(length, visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Found> {
        if self.is_placeholder() {
            return self.scalar(|| visitor.visit_map(map_of(None::<(Self, Self)>)));
        }
        let (_, value) = self.enter(Found::positions(1))?;
        visitor.visit_map(map_of(Some((Self::Placeholder(MAX_DEPTH), value))))
    }

    fn deserialize_struct<V>(self, _: &str, fields: &'static [&'static str], visitor: V) -> Result<V::Value, Found>
    where
        V: Visitor<'de>,
    {
        if self.is_placeholder() {
            return self.deserialize_tuple(fields.len(), visitor);
        }
        let (step, value) = self.enter(Found::names(fields))?;
        visitor.visit_map(map_of(step.name().map(|field| (field, value))))
    }

    fn deserialize_enum<V>(self, _: &str, variants: &'static [&'static str], visitor: V) -> Result<V::Value, Found>
    where
        V: Visitor<'de>,
    {
        let (step, content) = self.enter(Found::names(variants))?;
        visitor.visit_enum(Variant(step.name().unwrap_or_default(), content))
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

struct Variant<'a>(&'static str, Probe<'a>);

impl<'de, 'a> de::EnumAccess<'de> for Variant<'a> {
    type Error = Found;
    type Variant = Probe<'a>;

    fn variant_seed<T: de::DeserializeSeed<'de>>(self, seed: T) -> Result<(T::Value, Probe<'a>), Found> {
        Ok((seed.deserialize(StrDeserializer::<Found>::new(self.0))?, self.1))
    }
}

impl<'de> de::VariantAccess<'de> for Probe<'_> {
    type Error = Found;

    fn unit_variant(self) -> Result<(), Found> {
        self.scalar(|| Ok(()))
    }

    fn newtype_variant_seed<T: de::DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, Found> {
        seed.deserialize(self)
    }

    fn tuple_variant<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, Found> {
        de::Deserializer::deserialize_tuple(self, length, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, fields: &'static [&'static str], visitor: V) -> Result<V::Value, Found> {
        de::Deserializer::deserialize_struct(self, "", fields, visitor)
    }
}
