//! What only the other crates of kvs use. It may change in any release.

#[cfg(feature = "cluster")]
mod service;
#[cfg(feature = "cluster")]
mod shared_register;

#[cfg(feature = "cluster")]
pub use {
    service::{Service, peers},
    shared_register::{REDIS_SETTINGS, SharedRegister},
};
