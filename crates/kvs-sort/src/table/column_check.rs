//! Checks that the stored records fit newly declared column types.
//!
//! The check runs in steps, and the header stores its progress. A concurrent write of a record that doesn't fit cancels the check,
//! and the last step declares the types. So no such record can slip in, and an abandoned check never refuses a write.

use std::collections::BTreeMap;
use std::ops::Bound;

use kvs_core::codec::{Bytes, JsonRecord};
use kvs_core::entity::within;
use kvs_core::{Scan, Value as _};

use super::record::Object;
use super::state::ColumnCheck;
use super::{BUILD_RECORDS, Column, Table, TableError};

impl Table {
    /// Stores the types of these columns. Other columns and all records stay as they are. A new type reads all records,
    /// while writes continue. From then on, the table refuses the values that queries would miss.
    ///
    /// A declared type replaces any other. An inferred type can only widen another inferred one, from integer to number
    /// or from date to date-time.
    ///
    /// # Errors
    /// [`Declaration`](TableError::Declaration) if a type conflicts with the stored one, if a record doesn't fit a newly declared
    /// type, if a type would change the keys of existing records, or if the table would have more than
    /// [`COLUMNS_MAX`](super::COLUMNS_MAX) types.
    pub async fn declare_columns(
        &self,
        types: &BTreeMap<String, Column>,
    ) -> Result<(), TableError> {
        let mut after = None;
        while let Some(next) = self.check_columns(types, after).await? {
            after = Some(next);
        }
        Ok(())
    }

    /// Checks the next page of records, and returns the cursor for the next step. The last step stores the types.
    pub(super) async fn check_columns(
        &self,
        types: &BTreeMap<String, Column>,
        after: Option<Bytes>,
    ) -> Result<Option<Bytes>, TableError> {
        let refused = |problem| TableError::Declaration { name: self.name(), problem };
        let mut pending = self.begin_write().await?;
        let mut unchecked = types.clone();
        unchecked.retain(|name, new| {
            let old = pending.state.columns.get(name);
            old.is_none_or(|old| new.is_declared && (!old.is_declared || old.kind != new.kind))
        });
        if !unchecked.is_empty() {
            let begun = pending.state.check.take().filter(|check| check.types == unchecked);
            let checked = begun.map(|check| check.after).unwrap_or_default();
            if after.is_some_and(|after| checked < after.0) {
                return Err(refused(
                    "a record that doesn't fit the new types was written, or other types were declared, while the records \
                     were being checked; nothing was changed, so try again"
                        .to_owned(),
                ));
            }
            let prefix = pending.state.records();
            let range = within(&prefix, (Bound::Excluded(checked), Bound::Unbounded));
            let page = self.rows.scan(&Scan::range(range).limit(BUILD_RECORDS)).await?;
            for row in page.rows() {
                let record = JsonRecord::from_bytes(row.value)?;
                let record = Object::parse(&record.text).map_err(refused)?;
                if let Some((column, kind)) = record.misfit(&unchecked, &pending.state.key, None) {
                    return Err(refused(format!(
                        "it has records whose {column} is not of the type {kind}, and queries would miss them; \
                         load the records into a new table with that type"
                    )));
                }
            }
            if let Some(last) = page.last().filter(|_| page.resume.is_some()) {
                let after = last.clustering.get(prefix.len()..).unwrap_or_default().to_vec();
                pending.state.check = Some(ColumnCheck { types: unchecked, after: after.clone() });
                pending.write(false).await?;
                return Ok(Some(Bytes(after)));
            }
        }
        self.store_columns(pending, types).await.map(|()| None)
    }
}
