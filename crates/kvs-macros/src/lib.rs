//! Macros that shorten the build. They don't change what a program does.
//!
//! - [`macro@boxed`] compiles an async function once.
//! - [`SendSync`] proves once that a struct is `Send` and `Sync`.

mod boxed;
mod send_sync;

use proc_macro::TokenStream;
use syn::Error;

/// Runs the body of an `async fn` as a boxed future, which costs one allocation per call. The signature doesn't change.
///
/// Rust compiles the body of an `async fn`, and everything that it awaits, in each crate that awaits it. Behind a boxed
/// future, the body is compiled only in its own crate. `Box::pin(f()).await` in the caller doesn't achieve that, because
/// it keeps the future's type.
///
/// Put it on large functions that other crates await. The future must be `Send`, unless you write `#[boxed(local)]`.
///
/// ```
/// use kvs_macros::boxed;
///
/// struct Table(Vec<String>);
///
/// impl Table {
///     #[boxed]
///     pub async fn rank(&self, team: &str) -> Option<usize> {
///         self.0.iter().position(|name| name == team).map(|index| index + 1)
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread")] async fn main() {
/// let table = Table(vec!["Leicester City".into(), "Arsenal".into()]);
/// let rank = table.rank("Arsenal");
/// let _: &(dyn Send + Sync) = &rank;
/// assert_eq!(rank.await, Some(2));
/// # }
/// ```
///
/// A generic function is compiled in its callers' crates anyway, so it is refused:
///
/// ```compile_fail
/// #[kvs_macros::boxed]
/// async fn ignore(_value: impl Send) {}
/// ```
#[proc_macro_attribute]
pub fn boxed(option: TokenStream, function: TokenStream) -> TokenStream {
    let expanded =
        syn::parse(function).and_then(|function| boxed::expand(&option.to_string(), function));
    expanded.unwrap_or_else(Error::into_compile_error).into()
}

/// Implements `Send` and `Sync` for a struct, and fails to compile unless all its fields have both.
///
/// The compiler would infer the same. But it walks all nested types again for each function with a `where` clause, such as
/// a method under `#[async_trait]`, and that takes over a second for a whole node. Derive this for a struct that contains
/// many other types, and that many futures hold.
///
/// ```
/// #[derive(kvs_macros::SendSync)]
/// struct Node {
///     peers: std::sync::Mutex<Vec<String>>,
/// }
///
/// let node = Node { peers: Default::default() };
/// std::thread::spawn(move || drop(node)).join().unwrap();
/// ```
///
/// A field that isn't `Sync` is refused, and so is one that isn't `Send`:
///
/// ```compile_fail,E0277
/// #[derive(kvs_macros::SendSync)]
/// struct Counter(std::cell::Cell<u64>);
/// ```
///
/// ```compile_fail,E0277
/// #[derive(kvs_macros::SendSync)]
/// struct Locked(std::sync::MutexGuard<'static, u64>);
/// ```
#[proc_macro_derive(SendSync)]
pub fn send_sync(item: TokenStream) -> TokenStream {
    syn::parse(item).and_then(send_sync::expand).unwrap_or_else(Error::into_compile_error).into()
}
