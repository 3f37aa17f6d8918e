//! What a store does if it lacks a capability.

use std::collections::BTreeSet;
use std::future::ready;
use std::ops::Deref;
use std::sync::Arc;

use async_trait::async_trait;
use futures_core::future::BoxFuture;

use super::{Catalog, ChangeLogs, Cluster, Snapshots, Transactions};
use crate::batch::Batch;
use crate::database::Database;
use crate::dba::Dba;
use crate::entity::names::{KeyCount, Names, Place, Survey};
use crate::entity::store::EntityStore;
use crate::entity::turn::{Begun, Turn};
use crate::entity::view::View;
use crate::error::{DbaError, Result};
use crate::options::CallOptions;

/// A [capability](super) of an [`EntityStore`]. It dereferences to the store's implementation of `C`, or to the fallback
/// that `C` describes.
pub struct CapabilityRef<'a, C: ?Sized> {
    implemented: Option<&'a C>,
    fallback: Fallback<'a>,
}

/// Defines the method that returns a capability to callers, given the method with which a store provides it.
macro_rules! capabilities {
    ($($capability:ident: $get:ident, $provide:ident;)*) => {$(
        impl dyn EntityStore {
            #[doc = concat!("Returns the store's [`", stringify!($capability), "`], or a fallback if it has none.")]
            #[inline]
            pub fn $get<'a>(&'a self) -> CapabilityRef<'a, dyn $capability + 'a> {
                CapabilityRef { implemented: self.$provide(), fallback: Fallback(self) }
            }
        }

        impl<'a> Deref for CapabilityRef<'a, dyn $capability + 'a> {
            type Target = dyn $capability + 'a;

            #[inline]
            fn deref(&self) -> &Self::Target {
                match self.implemented {
                    Some(implemented) => implemented,
                    None => &self.fallback,
                }
            }
        }
    )*};
}

capabilities! {
    Transactions: transactions, as_transactions;
    Snapshots: snapshots, as_snapshots;
    Catalog: catalog, as_catalog;
    ChangeLogs: change_logs, as_change_logs;
    Cluster: cluster, as_cluster;
}

struct Fallback<'a>(&'a dyn EntityStore);

fn unsupported<T>(operation: &'static str) -> Result<T> {
    Err(DbaError::Unsupported { operation, on: "in this store" })
}

#[async_trait]
impl Transactions for Fallback<'_> {
    async fn begin_all(&self, _: BTreeSet<Arc<[u8]>>, _: &CallOptions) -> Result<Begun> {
        unsupported("a transaction")
    }

    async fn try_extend(&self, _: &mut Turn, _: &Arc<[u8]>) -> Result<bool> {
        Ok(false)
    }

    fn submit_all(
        &self,
        _: Turn,
        _: Vec<(Arc<[u8]>, Batch)>,
        _: Vec<u8>,
    ) -> BoxFuture<'static, Result<()>> {
        Box::pin(ready(unsupported("a transaction")))
    }

    fn rows_at(&self, _: u64) -> Arc<dyn Dba> {
        self.0.rows()
    }

    fn watch(&self, _: &Arc<[u8]>) -> Option<u64> {
        None
    }

    fn is_unchanged(&self, _: &[u8], _: u64) -> bool {
        false
    }
}

#[async_trait]
impl Snapshots for Fallback<'_> {
    async fn view(&self, _: &[u8], _: &CallOptions) -> Result<Option<View>> {
        Ok(None)
    }

    async fn header(&self, _: &[u8], _: &CallOptions) -> Result<Option<Option<Vec<u8>>>> {
        Ok(None)
    }

    async fn pin(&self, _: Arc<[u8]>, _: &CallOptions) -> Result<u64> {
        Ok(0)
    }

    fn pinned(&self, _: u64) -> Arc<dyn Dba> {
        self.0.rows()
    }
}

#[async_trait]
impl Catalog for Fallback<'_> {
    async fn names(&self, _: &[u8], _: &Place, _: usize, _: &CallOptions) -> Result<Names> {
        unsupported("listing names")
    }

    async fn count(&self, _: Database, _: &Place, _: usize, _: &CallOptions) -> Result<KeyCount> {
        unsupported("counting keys")
    }

    async fn survey(&self, _: &Place, _: usize) -> Result<Survey> {
        Ok(Survey::default())
    }
}

#[async_trait]
impl ChangeLogs for Fallback<'_> {
    fn log_of(&self, _: &[u8]) -> Option<Arc<[u8]>> {
        None
    }

    fn logs(&self) -> Vec<Arc<[u8]>> {
        Vec::new()
    }

    async fn wait_for_locks(&self) {}
}

#[async_trait]
impl Cluster for Fallback<'_> {
    fn part_of(&self, _: &[u8]) -> Option<u32> {
        Some(0)
    }

    async fn part(&self, from: u32) -> Result<Option<(u32, Vec<u8>)>> {
        Ok((from == 0).then(|| (0, b"names".to_vec())))
    }

    async fn flush(&self, _: &[u8], _: &CallOptions) -> Result<()> {
        unsupported("flushing a bucket")
    }

    async fn resume(&self, _: Turn, _: &CallOptions) -> Result<Begun> {
        unsupported("resuming a transaction")
    }

    fn neighbour(&self, _: &[u8]) -> Option<Vec<u8>> {
        None
    }
}
