//! The public API of `kvs-collections`.

mod root {
    use kvs_collections::{Integers, RegisterError};
}

mod hash {
    use kvs_collections::hash::{HashCleared, HashCommand, HashPage};
}

mod register {
    use kvs_collections::register::{Condition, RegisterChange, RegisterCommand};
}
