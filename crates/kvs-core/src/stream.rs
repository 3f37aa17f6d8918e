//! Lazy streams over paginated results.

use std::sync::Arc;

use crate::dba::Dba;
use crate::page::Row;
use crate::page_stream::{BoxStream, rows_of};
use crate::scan::Scan;

pub use crate::page_stream::{Fetch, Fetched, failed, filled, lazy_pages, next, pages};

/// Returns the rows of `scan` in `partition` as a stream that owns its store.
pub fn rows(dba: Arc<dyn Dba>, partition: Vec<u8>, scan: Scan) -> BoxStream<'static, Row> {
    let partition: Arc<[u8]> = partition.into();
    lazy_pages(scan, move |scan| {
        let (dba, partition) = (dba.clone(), partition.clone());
        Box::pin(async move {
            let page = dba.scan(&partition, &scan).await?;
            Ok(rows_of(page, scan))
        })
    })
}
