//! The store's time.

use kvs_macros::boxed;

use crate::error::Result;
use crate::kvs::{Kvs, Mode};

impl Kvs {
    /// Returns the time by which keys expire and periods end, in milliseconds since 1970 UTC.
    ///
    /// On a cluster it is the time of a majority of the nodes. It never goes back, even across a restart: if the system
    /// time does, it continues, and runs 5% slow until the two meet.
    ///
    /// ```
    /// let kvs = kvs::Kvs::memory();
    /// let before = kvs.now_ms();
    /// assert!(kvs.now_ms() >= before);
    /// ```
    pub fn now_ms(&self) -> u64 {
        self.env.clock.now_ms()
    }

    /// Lets the [store's time](Self::now_ms) go back to the system time. Call it after clocks that were far ahead have
    /// been corrected. Keys that expired in between may return.
    ///
    /// Returns the number of nodes that were reached, which is 1 for an embedded store. The others follow once they hear
    /// from one of them.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// assert_eq!(kvs::Kvs::memory().reset_clock().await?, 1);
    /// # Ok::<(), kvs::Error>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// Fails on a client connection that reaches no node, or whose user is not an administrator.
    #[boxed]
    pub async fn reset_clock(&self) -> Result<usize> {
        match &self.mode {
            Mode::Embedded { store, .. } => {
                store.reset_clock();
                Ok(1)
            }
            #[cfg(feature = "cluster")]
            Mode::Cluster { node, .. } => Ok(node.reset_clock().await),
            #[cfg(feature = "client")]
            Mode::Client(servers) => Ok(servers.reset_clock().await?),
        }
    }
}
