//! Tests that run on every storage engine: conformance, the data directory, corruption, crashes and full disks.

/// Generates one test per durable engine, named `function::engine`.
macro_rules! each_engine {
    (@$function:ident: $($name:ident $engine:ident),*) => {$(
        #[tokio::test(flavor = "multi_thread")]
        async fn $name() {
            super::$function(kvs_tests::Engine::$engine).await;
        }
    )*};
    ($($function:ident),* $(,)?) => {$(
        mod $function {
            each_engine!(@$function: fs Fs, rocksdb RocksDb, fjall Fjall, leveldb LevelDb);
        }
    )*};
}

mod contents;
mod contract;
mod crash;
mod damage;
mod data_dir;
mod disk_full;
mod expiry;
mod logs;
mod reopening;
mod snapshots;
mod verification;
