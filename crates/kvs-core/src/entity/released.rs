//! Keeps the released methods of [`EntityStore`] working, now that they belong to [capabilities](super::capability).
//!
//! | | a store with the capability | any other store |
//! |---|---|---|
//! | `store.catalog().names(…)` | calls `Catalog::names` | calls the deprecated `EntityStore::names` |
//! | the deprecated `store.names(…)` | calls `Catalog::names` | runs the store's override, or else the fallback |

use super::store::EntityStore;

/// A [capability](super::capability) of an [`EntityStore`]. It dereferences to the store's implementation of `C`, or to
/// the fallback that `C` describes.
pub struct CapabilityRef<'a, C: ?Sized> {
    pub(super) implemented: Option<&'a C>,
    pub(super) released: Released<'a>,
}

/// Implements every capability by calling the released methods, so that their overrides take effect.
pub(super) struct Released<'a> {
    pub(super) store: &'a dyn EntityStore,
}

/// Defines [`EntityStore`], followed by one `impl Capability: caller's accessor, store's accessor` block per capability.
/// A row is `fn released_name as new_name(…) -> … { fallback }`, and async rows come first.
macro_rules! with_released_methods {
    (
        $(#[$($attribute:tt)*])*
        pub trait EntityStore: Send + Sync + 'static { $($item:tt)* }

        $(impl $capability:ident: $get:ident, $provide:ident {
            $(async fn $async_old:ident as $async_new:ident(&$async_self:ident $(, $async_arg:ident: $async_type:ty)*)
                -> $async_output:ty { $($async_fallback:tt)* })*
            $(fn $old:ident as $new:ident(&$this:ident $(, $arg:ident: $ty:ty)*) -> $output:ty { $($fallback:tt)* })*
        })*
    ) => {
        $(#[$($attribute)*])*
        #[allow(deprecated, reason = "overrides of the released methods must take effect")]
        #[async_trait]
        pub trait EntityStore: Send + Sync + 'static {
            $($item)*
            $(
                $(#[doc(hidden)]
                #[deprecated(since = "0.1.2", note = "use the capability traits in `entity::capability`")]
                async fn $async_old(&$async_self $(, $async_arg: $async_type)*) -> $async_output {
                    if let Some(implemented) = $async_self.$provide() {
                        return implemented.$async_new($($async_arg),*).await;
                    }
                    $($async_fallback)*
                })*
                $(#[doc(hidden)]
                #[deprecated(since = "0.1.2", note = "use the capability traits in `entity::capability`")]
                fn $old(&$this $(, $arg: $ty)*) -> $output {
                    if let Some(implemented) = $this.$provide() {
                        return implemented.$new($($arg),*);
                    }
                    $($fallback)*
                })*
            )*
        }

        impl dyn EntityStore {
            $(#[doc = concat!("Returns the store's [`", stringify!($capability), "`], or a fallback if it has none.")]
            #[inline]
            pub fn $get<'a>(&'a self) -> CapabilityRef<'a, dyn $capability + 'a> {
                CapabilityRef { implemented: self.$provide(), released: Released { store: self } }
            })*
        }

        $(
            impl<'a> std::ops::Deref for CapabilityRef<'a, dyn $capability + 'a> {
                type Target = dyn $capability + 'a;

                #[inline]
                fn deref(&self) -> &Self::Target {
                    match self.implemented {
                        Some(implemented) => implemented,
                        None => &self.released,
                    }
                }
            }

            #[allow(deprecated, reason = "overrides of the released methods must take effect")]
            #[async_trait]
            impl $capability for Released<'_> {
                $(async fn $async_new(&$async_self $(, $async_arg: $async_type)*) -> $async_output {
                    EntityStore::$async_old($async_self.store $(, $async_arg)*).await
                })*
                $(fn $new(&$this $(, $arg: $ty)*) -> $output {
                    EntityStore::$old($this.store $(, $arg)*)
                })*
            }
        )*
    };
}

pub(super) use with_released_methods;
