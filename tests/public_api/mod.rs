//! Names every public path of every published library crate. The test passes if it compiles.
//!
//! Each file covers one crate, with one block per public module. The `use` line lists every item
//! reachable in that module, re-exports included. The macros below it list the members of the types
//! that the module defines.
//!
//! A compile error here means that a change breaks users' programs. If a release had the path, keep
//! it working with a re-export or an alias. Otherwise update the list. Add new public items too.

#![allow(dead_code, deprecated, unused_imports, reason = "items are only named, never used")]

/// Names associated functions and constants.
///
/// Generic functions need concrete types: `get::<String>` gives the type parameters, and
/// `get(_, &str)` gives the types of `impl Trait` arguments.
macro_rules! methods {
    ($owner:ty { $($name:ident $(::<$($param:ty),+>)? $(($($arg:ty),*))?),* $(,)? }) => {
        const _: fn() = || {
            $(let _item = <$owner>::$name $(::<$($param),+>)? $(($(crate::public_api::any::<$arg>()),*))?;)*
        };
    };
}

/// Names the items of a trait. Associated types are written `type Name`.
macro_rules! trait_items {
    ($bound:path { $($items:tt)* }) => {
        const _: () = {
            fn check<T: $bound>() {
                trait_items!(@each T; $($items)*);
            }
        };
    };
    (@each $t:ident;) => {};
    (@each $t:ident; type $name:ident $(, $($rest:tt)*)?) => {
        let _item: Option<$t::$name> = None;
        trait_items!(@each $t; $($($rest)*)?);
    };
    (@each $t:ident; $name:ident $(, $($rest:tt)*)?) => {
        let _item = $t::$name;
        trait_items!(@each $t; $($($rest)*)?);
    };
}

/// Names the variants of an enum. The list must be exhaustive unless it ends with `..`, because a
/// new variant would break users' `match` expressions.
macro_rules! variants {
    ($owner:ident $(<$($param:ty),+>)? { $($name:ident),* $(,)? }) => {
        const _: fn(&$owner $(<$($param),+>)?) = |value| match value {
            $($owner::$name { .. } => {})*
        };
    };
    ($owner:ident $(<$($param:ty),+>)? { $($name:ident,)* .. }) => {
        const _: fn(&$owner $(<$($param),+>)?) = |value| {
            $(let _is = matches!(value, $owner::$name { .. });)*
        };
    };
}

/// Names the public fields of a struct. The list must be exhaustive unless it ends with `..`,
/// because a new field would break users' struct literals.
macro_rules! fields {
    ($owner:ident $(<$($param:ty),+>)? { $($name:ident),* $(,)? }) => {
        const _: fn() = || {
            let _value: $owner $(<$($param),+>)? = $owner { $($name: crate::public_api::any()),* };
        };
    };
    ($owner:ident $(<$($param:ty),+>)? { $($name:ident,)* .. }) => {
        const _: fn(&$owner $(<$($param),+>)?) = |value| {
            $(let _field = &value.$name;)*
        };
    };
    ($owner:ident $(<$($param:ty),+>)? ($($index:tt),*)) => {
        const _: fn(&$owner $(<$($param),+>)?) = |value| {
            $(let _field = &value.$index;)*
        };
    };
}

/// Stands in for a value of any type.
fn any<T>() -> T {
    unreachable!("this code is compiled but never run")
}

mod check;
mod client;
mod collections;
mod consistency;
mod core;
mod feed;
mod rng;
mod search;
mod sharding;
mod sort;
mod store;

/// These types hold a lock that is not unwind-safe, and implement the auto traits themselves.
const _: fn() = || {
    fn unwind_safe<T: std::panic::UnwindSafe + std::panic::RefUnwindSafe>() {}
    unwind_safe::<kvs_core::Session>();
    unwind_safe::<kvs_core::engine::memory::Memory>();
    unwind_safe::<kvs_core::entity::Changes>();
    unwind_safe::<kvs_core::entity::Locks>();
    unwind_safe::<kvs_core::entity::RankCache>();
    unwind_safe::<kvs_core::entity::RemoteSubscription>();
    unwind_safe::<kvs_core::entity::Watches>();
    unwind_safe::<kvs_core::env::Pause>();
    unwind_safe::<kvs_sharding::LocalSharding>();
};
