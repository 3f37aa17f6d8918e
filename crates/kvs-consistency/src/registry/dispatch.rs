//! The macro that generates [`Command`](super::Command) and its dispatch from the registry's list.
//!
//! Each generated method is one `match` that calls the data type's [`Operation`](kvs_core::entity::operation::Operation)
//! directly, so a command costs no dynamic dispatch and no allocation.

/// Generates the enum, [`DataType::ALL`](super::DataType::ALL), and the methods that forward to a data type.
macro_rules! registry {
    ($(
        $(#[$doc:meta])*
        $variant:ident $(($payload:ty))? $({ $($fields:tt)* })?
        $(: $operation:ty { $($property:ident: $value:expr),* $(,)? })?,
    )*) => {
        /// A command or query on an entity.
        #[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
        #[non_exhaustive]
        pub enum Command {
            $($(#[$doc])* $variant $(($payload))? $({ $($fields)* })? $(($operation))?,)*
            /// Another command, with the type of its values. It has no number: the type precedes the encoded command.
            #[serde(skip)]
            Typed(Box<typed::Typed>),
        }

        $($(impl Registered for $operation {
            const DATA_TYPE: DataType = DataType { $($property: $value,)* ..DataType::of::<Self>() };

            fn into_command(self) -> Command {
                Command::$variant(self)
            }
        })?)*

        impl DataType {
            /// All registered types.
            pub(crate) const ALL: &'static [Self] = &[$($(<$operation>::DATA_TYPE,)?)*];
        }

        // Each of these forwards to the `Operation` method with the matching name.
        impl Command {
            /// Returns the data type that this command belongs to, or `None` for a type-independent command.
            pub(crate) fn data_type(&self) -> Option<&'static DataType> {
                match self.untyped() {
                    $($(Self::$variant(_) => Some(&<$operation>::DATA_TYPE),)?)*
                    _ => None,
                }
            }

            pub(crate) fn operation_access(&self) -> Option<kvs_core::entity::operation::Access> {
                match self.untyped() {
                    $($(Self::$variant(command) => Some(<$operation as Operation>::access(command)),)?)*
                    _ => None,
                }
            }


            pub(crate) fn check_operation(&self) -> kvs_core::Result<()> {
                match self.untyped() {
                    $($(Self::$variant(command) => <$operation as Operation>::check(command),)?)*
                    _ => Ok(()),
                }
            }

            pub(crate) fn value_use(&self) -> Option<kvs_core::entity::typed::ValueUse> {
                match self.untyped() {
                    $($(Self::$variant(command) => <$operation>::value_use(command),)?)*
                    _ => None,
                }
            }

            pub(crate) fn movement(&self) -> Option<kvs_core::entity::operation::Movement> {
                match self.untyped() {
                    $($(Self::$variant(command) => <$operation>::movement(command),)?)*
                    _ => None,
                }
            }

            pub(crate) fn leaves_garbage(&self) -> bool {
                match self.untyped() {
                    $($(Self::$variant(command) => <$operation>::leaves_garbage(command),)?)*
                    Self::Key(_) | Self::Whole(_) | Self::Build(_) => !self.is_query(),
                    _ => false,
                }
            }

            pub(crate) fn is_header_only(&self) -> bool {
                match self.untyped() {
                    $($(Self::$variant(command) => <$operation>::is_header_only(command),)?)*
                    _ => false,
                }
            }

            pub(crate) fn needs_rows(&self, header: &[u8]) -> bool {
                match self.untyped() {
                    $($(Self::$variant(command) => <$operation>::needs_rows(command, header),)?)*
                    _ => false,
                }
            }

            pub(crate) fn apply_operation_to_header(
                &self,
                name: &[u8],
                header: Option<&[u8]>,
                env: &kvs_core::env::Env,
            ) -> Result<(kvs_core::entity::operation::Output, kvs_core::Batch), Failure> {
                match self.untyped() {
                    $($(Self::$variant(command) => {
                        Ok(<$operation>::apply_to_header(command, name, header, env)?)
                    })?)*
                    _ => Err(Failure::invalid_command("it needs more than the entity's header")),
                }
            }

            pub(crate) async fn apply_operation(
                self,
                context: Context<'_>,
            ) -> Result<kvs_core::entity::operation::Output, Failure> {
                match self {
                    $($(Self::$variant(command) => {
                        Ok(<$operation as Operation>::apply(command, context).await?)
                    })?)*
                    _ => Err(Failure::invalid_command("it doesn't operate on one entity's rows")),
                }
            }
        }
    };
}

pub(super) use registry;
