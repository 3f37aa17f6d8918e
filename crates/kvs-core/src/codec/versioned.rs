//! Schema versions and migrations.

use std::marker::PhantomData;
use std::ops::{Deref, DerefMut};
use std::rc::Rc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{FIRST_VERSION, Shapes, TAG_POSTCARD, UNRECORDED_VERSION, Value};
use crate::binary;
use crate::error::{DbaError, Result};

/// A versioned type. Each version names its predecessor and migrates from it.
///
/// Versions are consecutive and start at 1, which is checked at compile time. The first version's predecessor is
/// [`Initial`]. Values stored as a plain `serde` type, before the type was versioned, have version 1.
///
/// ```
/// use kvs_core::codec::Initial;
/// use kvs_core::{Schema, Value, Versioned};
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Serialize, Deserialize)]
/// struct PostV1 { text: String }
///
/// #[derive(Serialize, Deserialize)]
/// struct Post { text: String, likes: u32 }
///
/// impl Schema for PostV1 {
///     const VERSION: u32 = 1;
///     type Previous = Initial;
///     fn migrate(previous: Initial) -> Self { match previous {} }
/// }
///
/// impl Schema for Post {
///     const VERSION: u32 = 2;
///     type Previous = PostV1;
///     fn migrate(previous: PostV1) -> Self { Self { text: previous.text, likes: 0 } }
/// }
///
/// let old = PostV1 { text: "hello".into() }.to_bytes()?;
/// let post = Versioned::<Post>::from_bytes(&old)?;
/// assert_eq!((post.text.as_str(), post.likes), ("hello", 0));
/// # Ok::<(), kvs_core::DbaError>(())
/// ```
pub trait Schema: Serialize + DeserializeOwned + Send + Sync + 'static {
    /// This version's number.
    const VERSION: u32;

    /// The previous version.
    type Previous: Schema;

    /// Converts the previous version to this one.
    fn migrate(previous: Self::Previous) -> Self;
}

/// The uninhabited predecessor of the first version.
#[derive(Debug, Serialize, Deserialize)]
pub enum Initial {}

impl Schema for Initial {
    const VERSION: u32 = 0;
    type Previous = Self;

    fn migrate(previous: Self) -> Self {
        previous
    }
}

/// A value that is stored with its schema version and migrated when it is read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Versioned<T>(pub T);

impl<T> Deref for Versioned<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T> DerefMut for Versioned<T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.0
    }
}

impl<T> From<T> for Versioned<T> {
    fn from(value: T) -> Self {
        Self(value)
    }
}

impl<T: Schema> Value for Versioned<T> {
    fn encode_into(&self, out: &mut Vec<u8>) -> Result<()> {
        out.push(TAG_POSTCARD);
        binary::write(&T::VERSION, &mut *out)
            .map_err(|error| DbaError::encode(std::any::type_name::<T>(), error))?;
        super::encode(&self.0, out)
    }

    fn from_bytes(bytes: &[u8]) -> Result<Self> {
        let bytes = super::shaped::checked::<Self>(bytes)?;
        let (version, body) = super::split_version::<T>(bytes)?;
        let is_unrecorded = bytes.get(1..).is_some_and(|rest| rest.starts_with(UNRECORDED_VERSION));
        let at_least = if is_unrecorded { FIRST_VERSION + 1 } else { version };
        if at_least > T::VERSION {
            return Err(super::newer::<T>(at_least, T::VERSION));
        }
        if is_unrecorded {
            return newest::<T>(body).map(Self);
        }
        let value = read::<T>(version, body, Form::Postcard);
        if version != FIRST_VERSION {
            return value.map(Self);
        }
        // Earlier releases also stored later versions as version 1 if they were not wrapped in `Versioned`.
        value.or_else(|error| newest::<T>(body).map_err(|_of_others| error)).map(Self)
    }

    fn stored_shapes() -> Option<Shapes> {
        Shapes::of_versioned::<T>()
    }
}

/// Decodes `body` as the newest version after the first that consumes it exactly.
fn newest<T: Schema>(body: &[u8]) -> Result<T> {
    super::body_from_bytes::<T>(body).or_else(|error| {
        if T::VERSION <= FIRST_VERSION + 1 {
            return Err(error);
        }
        newest::<T::Previous>(body).map(T::migrate).map_err(|_of_others| error)
    })
}

/// Returns whether `T` is a [`Schema`] with earlier versions.
///
/// Stable Rust has no specialization, but [`Rc`] uses it internally: an `Rc` equals itself without a comparison if its
/// content is [`Eq`].
pub(super) fn has_older_versions<T>() -> bool {
    fn is_eq<T: PartialEq>(probe: T) -> bool {
        let probe = Rc::new(probe);
        Rc::eq(&probe, &probe)
    }
    is_eq(IsSchema::<T>(PhantomData)) && !is_eq(IsFirst::<T>(PhantomData))
}

/// A probe that is [`Eq`] if `T` is a [`Schema`], and never compares equal.
struct IsSchema<T>(PhantomData<T>);

/// A probe that is [`Eq`] if `T` is the first version of a [`Schema`], and never compares equal.
struct IsFirst<T>(PhantomData<T>);

impl<T> PartialEq for IsSchema<T> {
    fn eq(&self, _: &Self) -> bool {
        false
    }
}

impl<T> PartialEq for IsFirst<T> {
    fn eq(&self, _: &Self) -> bool {
        false
    }
}

impl<T: Schema> Eq for IsSchema<T> {}
impl<T: Schema<Previous = Initial>> Eq for IsFirst<T> {}

/// Parses `version` of `T` from JSON and migrates it to `T`.
pub(super) fn from_json<T: Schema>(version: u32, text: &[u8]) -> Result<T> {
    if version > T::VERSION {
        return Err(super::newer::<T>(version, T::VERSION));
    }
    read(version, text, Form::Json)
}

/// The encoding of a value's body.
#[derive(Clone, Copy)]
enum Form {
    Postcard,
    Json,
}

/// Decodes `version` of `T` and migrates it to `T`.
fn read<T: Schema>(version: u32, body: &[u8], form: Form) -> Result<T> {
    const {
        let is_initial = T::VERSION == 0;
        assert!(
            is_initial || T::VERSION == T::Previous::VERSION + 1,
            "a schema's version is its predecessor's plus one"
        );
    }
    if T::VERSION == 0 {
        let detail = format!("schema version {version} is invalid");
        return Err(DbaError::decode(std::any::type_name::<T>(), detail));
    }
    if version == T::VERSION {
        return match form {
            Form::Postcard => super::body_from_bytes(body),
            Form::Json => super::json::read(body),
        };
    }
    read::<T::Previous>(version, body, form).map(T::migrate)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct V1(u8);
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct V2(u8, u8);
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct V3(u8, u8, u8);

    impl Schema for V1 {
        const VERSION: u32 = 1;
        type Previous = Initial;
        fn migrate(previous: Initial) -> Self {
            match previous {}
        }
    }
    impl Schema for V2 {
        const VERSION: u32 = 2;
        type Previous = V1;
        fn migrate(previous: V1) -> Self {
            Self(previous.0, 20)
        }
    }
    impl Schema for V3 {
        const VERSION: u32 = 3;
        type Previous = V2;
        fn migrate(previous: V2) -> Self {
            Self(previous.0, previous.1, 30)
        }
    }

    fn read<T: Schema>(bytes: &[u8]) -> Result<T> {
        Versioned::<T>::from_bytes(bytes).map(|versioned| versioned.0)
    }

    #[test]
    fn each_version_migrates_to_the_newest() {
        assert_eq!(read::<V3>(&[1, 1, 7]).unwrap(), V3(7, 20, 30));
        assert_eq!(read::<V3>(&[1, 2, 7, 8]).unwrap(), V3(7, 8, 30));
        assert_eq!(read::<V3>(&Versioned(V3(7, 8, 9)).to_bytes().unwrap()).unwrap(), V3(7, 8, 9));
    }

    #[test]
    fn unknown_versions_and_invalid_bytes_are_refused() {
        let cases: [(&[u8], &str); 6] = [
            (&[], "empty"),
            (&[2, 1, 7], "unknown codec tag"),
            (&[1, 3, 7, 8, 9], "version 3, but this type reads only up to version 2"),
            (&[1, 0, 7], "is invalid"),
            (&[1, 2, 7, 8, 9], "left over"),
            (&[1, 2, 7], "end before the value"),
        ];
        for (bytes, expected) in cases {
            let error = read::<V2>(bytes).unwrap_err().to_string();
            assert!(error.contains(expected), "{bytes:?}: {error}");
        }
    }

    /// Has the same shape as `V1`, so that only the version distinguishes them.
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Tens(u8);
    impl Schema for Tens {
        const VERSION: u32 = 2;
        type Previous = V1;
        fn migrate(previous: V1) -> Self {
            Self(previous.0 * 10)
        }
    }

    #[test]
    fn a_value_round_trips_with_and_without_the_wrapper() {
        let (plain, versioned) =
            (Tens(3).to_bytes().unwrap(), Versioned(Tens(3)).to_bytes().unwrap());
        assert_eq!(read::<Tens>(&plain).unwrap(), Tens(3));
        assert_eq!(read::<Tens>(&versioned).unwrap(), Tens(3));
        assert_eq!(Tens::from_bytes(&plain).unwrap(), Tens(3));
        assert_eq!(read::<Tens>(&V1(3).to_bytes().unwrap()).unwrap(), Tens(30));
        assert_eq!(read::<V3>(&V2(7, 8).to_bytes().unwrap()).unwrap(), V3(7, 8, 30));
        assert_eq!(read::<V3>(&V3(7, 8, 9).to_bytes().unwrap()).unwrap(), V3(7, 8, 9));
        let error = read::<V1>(&plain).unwrap_err().to_string();
        assert!(error.contains("version 2, but this type reads only up to version 1"), "{error}");
    }

    /// The format from before unwrapped values of later versions were marked.
    #[test]
    fn unmarked_later_versions_are_recognized_by_their_shape() {
        assert_eq!(read::<V3>(&[1, 1, 7, 8, 9]).unwrap(), V3(7, 8, 9));
        assert_eq!(read::<V3>(&[1, 1, 7, 8]).unwrap(), V3(7, 8, 30));
        assert_eq!(read::<Tens>(&[1, 1, 3]).unwrap(), Tens(30));
        let error = read::<V3>(&[1, 1, 7, 8, 9, 10]).unwrap_err().to_string();
        assert!(error.contains("V1") && error.contains("3 bytes are left over"), "{error}");
    }

    #[test]
    fn errors_name_the_type_without_module_paths() {
        let error =
            Vec::<String>::from_bytes(&Versioned(V2(7, 8)).to_bytes().unwrap()).unwrap_err();
        let expected = "Vec<String> can't be decoded: the stored value has schema version 2";
        assert!(error.to_string().starts_with(expected), "{error}");
    }

    #[test]
    fn only_later_versions_have_older_ones() {
        assert!(
            has_older_versions::<V2>()
                && has_older_versions::<V3>()
                && has_older_versions::<Tens>()
        );
        assert!(
            !has_older_versions::<V1>()
                && !has_older_versions::<u8>()
                && !has_older_versions::<Vec<V2>>()
        );
        assert_eq!(V1(7).to_bytes().unwrap(), [1, 1, 7]);
        assert_eq!(vec![V2(7, 8)].to_bytes().unwrap(), [1, 1, 1, 7, 8]);
    }

    #[test]
    fn a_plain_type_is_version_one_of_its_history() {
        assert_eq!(read::<V2>(&V1(7).to_bytes().unwrap()).unwrap(), V2(7, 20));
    }
}
