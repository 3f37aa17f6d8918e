//! The concurrent values of plain records, on a node or through a client.

use kvs_core::codec::shaped;
use kvs_core::{CallOptions, CausalToken, DbaError, Key, Siblings, Value};
use kvs_macros::boxed;

use crate::error::{Error, Result};
use crate::kvs::{Kvs, Mode};

impl Kvs {
    /// Returns all concurrent values of the record `key`, and a token for replacing them. Works only with a cluster,
    /// because an embedded store has one value per record.
    ///
    /// ```
    /// # async fn example(kvs: kvs::Kvs) -> kvs::Result<()> {
    /// let carts = kvs.get_siblings::<Vec<String>>("cart/ada").await?;
    /// let mut cart = carts.values.concat();
    /// cart.push("eggs".to_owned());
    /// kvs.put_with_token("cart/ada", &cart, &carts.token).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Same as [`get`](Self::get).
    pub async fn get_siblings<T: Value>(&self, key: impl Into<Key>) -> Result<Siblings<T>> {
        let Siblings { values, token } = self.get_raw_siblings(&key.into()).await?;
        let values = values.iter().map(|value| shaped::decode(value)).collect::<Result<_, _>>()?;
        Ok(Siblings { values, token })
    }

    /// Sets the record `key`, superseding the values that were read with `token`. Values written since then remain as
    /// siblings.
    ///
    /// # Errors
    /// Same as [`put`](Self::put). Also refuses a token from another record.
    pub async fn put_with_token<T: Value>(
        &self,
        key: impl Into<Key>,
        value: &T,
        token: &CausalToken,
    ) -> Result<()> {
        let value = Some(shaped::encode(value)?);
        self.write_with_token(&key.into(), value, token, &CallOptions::default()).await
    }

    /// Deletes the values of the record `key` that were read with `token`. Values written since then remain.
    ///
    /// # Errors
    /// Same as [`delete`](Self::delete). Also refuses a token from another record.
    pub async fn delete_with_token(&self, key: impl Into<Key>, token: &CausalToken) -> Result<()> {
        self.write_with_token(&key.into(), None, token, &CallOptions::default()).await
    }

    /// Like [`get_siblings`](Self::get_siblings), but returns the stored bytes.
    ///
    /// ```
    /// # async fn example(kvs: kvs::Kvs) -> kvs::Result<()> {
    /// let key = kvs::Key::from("visits/ada");
    /// let hour = kvs::CallOptions::default().lasting(std::time::Duration::from_secs(3_600));
    /// let read = kvs.get_raw_siblings(&key).await?;
    /// kvs.write_with_token(&key, Some(read.values.concat()), &read.token, &hour).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Fails on an embedded store, or if the record can't be read.
    #[boxed]
    pub async fn get_raw_siblings(&self, key: &Key) -> Result<Siblings<Vec<u8>>> {
        self.check_records()?;
        let (values, token) = match &self.mode {
            Mode::Embedded { .. } => return Err(unsupported("reading siblings")),
            #[cfg(feature = "cluster")]
            Mode::Cluster { node, .. } => {
                let read = node.ring().get_siblings(key, &CallOptions::default()).await?;
                (read.values, read.token)
            }
            #[cfg(feature = "client")]
            Mode::Client(servers) => {
                kvs_client::RemoteRecords::new(servers.clone()).get_siblings(key).await?
            }
        };
        Ok(Siblings { values, token })
    }

    /// Replaces the values that were read with `token` by these bytes, or deletes them if there are none. The `options` can
    /// set a TTL. [`get_raw_siblings`](Self::get_raw_siblings) has an example.
    ///
    /// # Errors
    /// Same as [`put_with_token`](Self::put_with_token).
    #[boxed]
    pub async fn write_with_token(
        &self,
        key: &Key,
        value: Option<Vec<u8>>,
        token: &CausalToken,
        options: &CallOptions,
    ) -> Result<()> {
        self.check_records()?;
        match &self.mode {
            Mode::Embedded { .. } => return Err(unsupported("writing with a token")),
            #[cfg(feature = "cluster")]
            Mode::Cluster { node, .. } => match value {
                Some(value) => node.ring().put_with_token(key, value, token, options).await?,
                None => node.ring().delete_with_token(key, token, options).await?,
            },
            #[cfg(feature = "client")]
            Mode::Client(servers) => {
                let records = kvs_client::RemoteRecords::new(servers.clone());
                records.write_with_token(key, value.as_deref(), token, options).await?;
            }
        }
        Ok(())
    }
}

fn unsupported(operation: &'static str) -> Error {
    DbaError::Unsupported { operation, on: "on an embedded store" }.into()
}
