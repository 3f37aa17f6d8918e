//! Checks a command's type against the [`Shapes`] in its entity's header, and keeps them there.
//!
//! A typed handle sends a [`Claim`] with each command that touches values. Data types know nothing of it: they read and write
//! their header through a [`TypeCheck`], which compares the claim when the header is read, and adds the shapes when it is
//! written. So the check reads no extra row, and the shapes are deleted, copied and backed up with the header.
//! The cost is that every write of the header also writes the shapes.
//!
//! Shapes are only stored in an entity that is new or empty, because the type of existing data is unknown.
//!
//! ```
//! use kvs_core::entity::header;
//! use kvs_core::entity::typed::{Claim, TypeCheck, ValueUse, stamp};
//! use kvs_core::{Batch, Value};
//!
//! let check = |claim| TypeCheck { claim, usage: ValueUse::Values, is_empty: |_| Some(false) };
//! let writes = Batch::new().put(header::CLUSTERING, header::encode("list", &1_u64)?);
//! let unsigned = check(u32::stored_shapes().as_ref().map(Claim::of));
//! let writes = stamp(writes, None, unsigned.verify(b"ids", None)?.as_deref());
//! let signed = check(i64::stored_shapes().as_ref().map(Claim::of));
//! assert!(signed.verify(b"ids", writes.ops()[0].value()).is_err());
//! # Ok::<(), kvs_core::DbaError>(())
//! ```

use std::borrow::Cow;
use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::Mutex;

use super::header;
use super::operation::Operation;
use crate::batch::Batch;
use crate::codec::Shapes;
use crate::dba::Dba;
use crate::error::{DbaError, Result};
use crate::format::typed;
use crate::key::Key;
use crate::options::CallOptions;
use crate::page::Page;
use crate::scan::Scan;

/// The type as which a command reads and writes values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim(Option<Arc<[u8]>>);

impl Claim {
    /// Plain strings, as a front end uses them. Unlike the shape of `String`, this claim never changes stored shapes.
    pub const TEXT: Self = Self(None);

    /// Claims the type with these shapes.
    pub fn of(shapes: &Shapes) -> Self {
        Self(Some(shapes.encoded().clone()))
    }

    /// Returns the header of a new entity whose members have this type.
    #[doc(hidden)]
    pub fn of_members_in(&self, header: &[u8]) -> Vec<u8> {
        typed::with_shapes(header, Some(self.0.as_deref().unwrap_or_else(|| Shapes::text(true))))
    }

    /// Returns the encoded claim.
    pub fn as_bytes(&self) -> &[u8] {
        self.0.as_deref().unwrap_or_default()
    }

    /// Wraps an encoded claim. The bytes are validated before they are stored.
    pub fn from_encoded(bytes: &[u8]) -> Self {
        Self((!bytes.is_empty()).then(|| bytes.into()))
    }
}

/// What a command does with the values or members of its entity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ValueUse {
    /// Nothing that depends on their type, as in counting or clearing.
    Nothing,
    /// It reads or writes values, which all have one type.
    Values,
    /// It reads or writes members in the [ordered](crate::codec::ordered) encoding, which all have one type.
    Members,
    /// It writes some of the values, which may each have their own type. An entity with several types has no shape.
    WritesAnyType,
    /// It replaces all values without reading them, and so decides their type.
    Replaces,
    /// It reads all values and then replaces them.
    ReadsAndReplaces,
}

/// The type check of one command.
#[derive(Clone, Debug)]
pub struct TypeCheck {
    /// The command's type, or `None` for raw bytes, which aren't checked.
    pub claim: Option<Claim>,
    /// What the command does.
    pub usage: ValueUse,
    /// The data type's [`is_empty_header`](super::operation::Operation::is_empty_header).
    pub is_empty: fn(&[u8]) -> Option<bool>,
}

impl TypeCheck {
    /// Checks the claim against the header of the entity `name`. Returns the encoded shapes that a write must leave in it.
    ///
    /// # Errors
    /// [`TypeMismatch`](DbaError::TypeMismatch) if the claimed type would misread the entity's data.
    pub fn verify<'a>(
        &'a self,
        name: &[u8],
        header: Option<&'a [u8]>,
    ) -> Result<Option<Cow<'a, [u8]>>> {
        use ValueUse::{Members, Nothing, Replaces, Values, WritesAnyType};

        let stored = header.and_then(typed::shapes);
        let kept = stored.map(Cow::Borrowed);
        let claim = match (&self.claim, self.usage) {
            (_, Nothing) | (None, Values | Members) => return Ok(kept),
            (None, _) => return Ok(None),
            (Some(Claim(claim)), _) => claim.as_deref(),
        };
        let claimed = claim.unwrap_or_else(|| Shapes::text(self.usage == Members));
        if stored == Some(claimed) {
            return Ok(kept);
        }
        let adopt = || Shapes::decode(claimed).map(|_valid| Some(Cow::Borrowed(claimed)));
        let Some(header) = header else { return adopt() };
        // The command itself refuses an entity of another data type.
        let Some(is_empty) = (self.is_empty)(header) else { return Ok(kept) };
        let stored = match stored {
            _ if self.usage == Replaces => return adopt(),
            None if is_empty => return adopt(),
            None => return Ok(None),
            Some(stored) => Shapes::decode(stored)?,
        };
        let problem = match claim.map(Shapes::decode).transpose()? {
            None if stored.is_text() => return Ok(kept),
            None => format!("holds {}, not strings", stored.contents()),
            Some(claimed) => match stored.merge(&claimed) {
                Ok(merged) => return Ok(Some(Cow::Owned(merged.encoded().to_vec()))),
                Err(_) if is_empty => return adopt(),
                // A type of the same name is a changed type, not a second one.
                Err(_) if self.usage == WritesAnyType && !stored.has_name_of(&claimed) => {
                    return Ok(None);
                }
                Err(problem) => problem,
            },
        };
        let (kind, name) = (header::kind(header)?, String::from_utf8_lossy(name).into_owned());
        Err(DbaError::TypeMismatch { kind, name, problem })
    }

    /// Returns `rows` with this check applied to the header, for a command on one entity.
    pub fn guard(self, rows: Arc<dyn Dba>) -> Arc<dyn Dba> {
        Arc::new(CheckedRows { rows, check: self, seen: Mutex::default(), is_handle: false })
    }

    /// Returns `rows` with a check for the type with these `shapes`, for a handle that runs any number of calls on one entity of
    /// the data type `O`. A type without shapes isn't checked.
    pub fn for_handle<O: Operation>(
        rows: Arc<dyn Dba>,
        shapes: Option<Shapes>,
        usage: ValueUse,
    ) -> Arc<dyn Dba> {
        let Some(shapes) = shapes else { return rows };
        let check = Self { claim: Some(Claim::of(&shapes)), usage, is_empty: O::is_empty_header };
        Arc::new(CheckedRows { rows, check, seen: Mutex::default(), is_handle: true })
    }
}

/// Adds `shapes`, from [`TypeCheck::verify`], to a command's `writes`. `header` is the entity's current header.
pub fn stamp(mut writes: Batch, header: Option<&[u8]>, shapes: Option<&[u8]>) -> Batch {
    if shapes.is_none() && header.and_then(typed::shapes).is_none() {
        return writes;
    }
    let has_header = writes.edit(&header::CLUSTERING, |new| typed::with_shapes(new, shapes));
    match header {
        Some(header) if !has_header && !writes.is_empty() && typed::shapes(header) != shapes => {
            let writes = if writes.makes_room() { writes.making_room() } else { writes };
            writes.put(header::CLUSTERING, typed::with_shapes(header, shapes))
        }
        _ => writes,
    }
}

/// Returns the shapes in an entity's header.
///
/// # Errors
/// Fails if they are corrupt.
pub fn shapes_in(header: &[u8]) -> Result<Option<Shapes>> {
    typed::shapes(header).map(Shapes::decode).transpose()
}

/// Returns the header without its shapes, or `None` if it has none.
pub fn without_shapes(header: &[u8]) -> Option<Vec<u8>> {
    typed::shapes(header).map(|_| typed::with_shapes(header, None))
}

/// Returns `header` with the shapes of the header that it replaces.
///
/// ```
/// use kvs_core::entity::{header, typed};
///
/// let (old, new) = (header::encode("list", &1_u64)?, header::encode("list", &2_u64)?);
/// assert_eq!(typed::with_shapes_of(&new, &old), new);
/// # Ok::<(), kvs_core::DbaError>(())
/// ```
pub fn with_shapes_of(header: &[u8], replaced: &[u8]) -> Vec<u8> {
    typed::with_shapes(header, typed::shapes(replaced))
}

/// The rows of one entity, with a [`TypeCheck`].
struct CheckedRows {
    rows: Arc<dyn Dba>,
    check: TypeCheck,
    seen: Mutex<Seen>,
    /// Whether calls may overlap. The last read may then not be the writer's, so the header that it found is never written back.
    is_handle: bool,
}

/// What the last read of the header found. Every command reads the header before it writes.
#[derive(Default)]
struct Seen {
    /// The shapes that a write must leave.
    shapes: Option<Vec<u8>>,
    /// The header, as long as it has other shapes than those.
    outdated: Option<Vec<u8>>,
}

impl CheckedRows {
    /// Passes on a row that was read, after checking it if it is the header.
    fn checked(
        &self,
        name: &[u8],
        clustering: &[u8],
        row: Option<Vec<u8>>,
    ) -> Result<Option<Vec<u8>>> {
        if *clustering == header::CLUSTERING {
            let now_ms = self.is_handle.then(|| self.rows.unchecked_ttl_now_ms()).flatten();
            let live = now_ms.map(|now_ms| header::unless_expired(row.clone(), || now_ms));
            let shapes = self.check.verify(name, live.as_ref().unwrap_or(&row).as_deref())?;
            let shapes = shapes.map(Cow::into_owned);
            let is_outdated =
                |it: &&Vec<u8>| !self.is_handle && typed::shapes(it) != shapes.as_deref();
            let outdated = row.as_ref().filter(is_outdated).cloned();
            *self.seen.lock() = Seen { shapes, outdated };
        }
        Ok(row)
    }

    /// Adds the shapes to a batch. Doing so again changes nothing.
    fn stamped(&self, batch: Batch) -> Batch {
        let mut seen = self.seen.lock();
        let outdated = seen.outdated.take();
        stamp(batch, outdated.as_deref(), seen.shapes.as_deref())
    }
}

#[async_trait]
impl Dba for CheckedRows {
    async fn get_with(&self, key: &Key, options: &CallOptions) -> Result<Option<Vec<u8>>> {
        let row = self.rows.get_with(key, options).await?;
        self.checked(key.partition(), key.clustering(), row)
    }

    fn try_get(&self, name: &[u8], clustering: &[u8]) -> Option<Result<Option<Vec<u8>>>> {
        let row = self.rows.try_get(name, clustering)?;
        Some(row.and_then(|row| self.checked(name, clustering, row)))
    }

    fn try_get_once(&self, name: &[u8], clustering: &[u8]) -> Option<Result<Option<Vec<u8>>>> {
        self.rows.try_get_once(name, clustering)
    }

    async fn put_with(&self, key: &Key, value: Vec<u8>, options: &CallOptions) -> Result<()> {
        self.write_with(key.partition(), Batch::new().put(key.clustering(), value), options).await
    }

    async fn delete_with(&self, key: &Key, options: &CallOptions) -> Result<()> {
        self.write_with(key.partition(), Batch::new().delete(key.clustering()), options).await
    }

    async fn write_with(&self, name: &[u8], batch: Batch, options: &CallOptions) -> Result<()> {
        if batch.is_empty() {
            return Ok(());
        }
        self.rows.write_with(name, self.stamped(batch), options).await
    }

    fn try_buffer(&self, name: &[u8], batch: &mut Batch) -> Option<Result<()>> {
        if batch.is_empty() {
            return Some(Ok(()));
        }
        *batch = self.stamped(std::mem::take(batch));
        self.rows.try_buffer(name, batch)
    }

    async fn scan_with(&self, name: &[u8], scan: &Scan, options: &CallOptions) -> Result<Page> {
        self.rows.scan_with(name, scan, options).await
    }

    fn wrapped(&self) -> Option<&dyn Dba> {
        Some(&*self.rows)
    }
}
