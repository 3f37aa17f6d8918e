//! Commands on parts of a string.

use std::time::Duration;

use kvs_consistency::{Expiry, ExpiryCondition};
use kvs_core::codec::Raw;

use crate::commands::Setup;

#[tokio::test]
async fn partial_writes_keep_the_ttl() {
    for Setup { entities, .. } in [Setup::new(false), Setup::new(true)] {
        let (string, hash) = (entities.register::<Raw>("s"), entities.hash::<Raw>("h"));
        assert_eq!(string.append("1.").await.unwrap(), 2);
        // The executor's clock is in 1970, and the store's is real.
        let centuries = Expiry::After(Duration::from_secs(10_000_000_000));
        assert!(string.expire(centuries, ExpiryCondition::Always).await.unwrap());
        assert_eq!(string.set_range(2, "4").await.unwrap(), 3);
        assert!(!string.set_bit(23, true).await.unwrap());
        assert!(string.bit(23).await.unwrap());
        assert_eq!(string.increment_float("0.25").await.unwrap(), "1.75");
        assert!(string.increment_float("x").await.is_err());
        assert!(string.lifetime().await.unwrap().unwrap().left.is_some());
        for sum in ["0.1", "0.2"] {
            assert_eq!(hash.increment_float("f", "0.1").await.unwrap(), sum);
        }
    }
}
