//! `7` and `"7"` name one record if the key of a typed table is a single numeric column, whether declared or inferred.
//!
//! Other tables keep both keys apart. Their users may convert a record by putting `7` and deleting `"7"`.
//!
//! A new record is stored under the key as it was written, because a Rust program
//! decodes it as its own key type. Front ends write the [canonical key](State::canonical_key). If a table
//! already has both records, each key names its own.

use kvs_core::Result;
use kvs_core::entity::Rows;
use serde_json::{Number, Value};

use super::key::TableKey;
use super::state::State;
use super::term;

impl State {
    /// Returns the other spelling of `key`, if it has one in this table.
    pub(super) fn alias(&self, key: &[u8]) -> Option<TableKey> {
        let [name] = self.key.as_slice() else { return None };
        let column = self.columns.get(name)?;
        if !(self.is_typed && column.kind.is_numeric()) {
            return None;
        }
        let digits = |number: &Number| (!number.is_f64()).then(|| number.to_string());
        match term::read(key)? {
            Value::Number(number) => TableKey::new(&digits(&number)?).ok(),
            Value::String(text) => {
                let number: Number = text.parse().ok()?;
                if digits(&number)? == text { TableKey::new(&number).ok() } else { None }
            }
            _ => None,
        }
    }

    /// Returns the number that `key` spells, if both name the same record. Otherwise returns `key`.
    pub(super) async fn canonical_key(&self, rows: &Rows, key: TableKey) -> Result<TableKey> {
        // Numbers sort before strings.
        let Some(number) = self.alias(key.bytes()).filter(|alias| *alias < key) else {
            return Ok(key);
        };
        let is_pair = rows.get(self.record(key.bytes())).await?.is_some()
            && rows.get(self.record(number.bytes())).await?.is_some();
        Ok(if is_pair { key } else { number })
    }

    /// Returns the stored key and the bytes of the record that `key` names.
    pub(super) async fn lookup(
        &self,
        rows: &Rows,
        key: &TableKey,
    ) -> Result<Option<(TableKey, Vec<u8>)>> {
        if let Some(record) = rows.get(self.record(key.bytes())).await? {
            return Ok(Some((key.clone(), record)));
        }
        let Some(alias) = self.alias(key.bytes()) else { return Ok(None) };
        let record = rows.get(self.record(alias.bytes())).await?;
        Ok(record.map(|record| (alias, record)))
    }
}
