//! The methods that all typed handles share.

/// Implements `Clone` and `with` for a handle that has an `entity` field. Deriving `Clone` would require it of the type
/// parameters. The listed fields are cloned, and the others are copied.
macro_rules! handle {
    ($handle:ident<$($param:ident $(: ?$sized:ident)?),+> { $($field:ident),+ }) => {
        impl<$($param $(: ?$sized)?),+> Clone for $handle<$($param),+> {
            fn clone(&self) -> Self {
                Self { $($field: self.$field.clone(),)+ ..*self }
            }
        }

        impl<$($param $(: ?$sized)?),+> $handle<$($param),+> {
            /// Returns the handle with options for its calls: a deadline, a session or a command id.
            ///
            /// A command with an id is applied once, however often it is retried. Use such a handle for that one command
            /// only.
            #[must_use]
            pub fn with(self, options: kvs_core::CallOptions) -> Self {
                Self { entity: self.entity.with(options), ..self }
            }
        }
    };
}

pub(super) use handle;
