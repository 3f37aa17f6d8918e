//! The state of log shipping that a ring keeps in its layout. The primary's fields and the standby's share one JSON object.

use kvs_core::DbaError;
use kvs_rng::layout::Shipping;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::error::Result;
use super::repository::json;

const WHAT: &str = "state of log shipping";

/// Some fields of the state.
pub(super) trait Fields: Default + Serialize + DeserializeOwned {
    fn of(state: &Shipping) -> Result<Self> {
        if state.source.is_empty() {
            return Ok(Self::default());
        }
        Ok(serde_json::from_slice(&state.source).map_err(|error| DbaError::decode(WHAT, error))?)
    }

    /// Returns `state` with these fields in place of its own.
    fn stored_in(&self, state: &Shipping) -> Result<Shipping> {
        let mut all = Map::of(state)?;
        all.extend(Map::of(&Shipping { source: json(self)?, ..Shipping::default() })?);
        Ok(Shipping { source: json(&all)?, ..state.clone() })
    }
}

impl Fields for Map<String, Value> {}
